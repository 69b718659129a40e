//! Serves plain streams, beside HTTP/2 on the same port.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::stream::BoxStream;
use futures_util::{FutureExt, SinkExt, StreamExt, TryStreamExt};
use hikyaku_proto::node as wire;
use hikyaku_tasks::when_woken;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::codec::Framed;
use tonic::metadata::{AsciiMetadataKey, MetadataMap};
use tonic::transport::server::Connected;
use tonic::{Request, Status};

use super::frames::FrameCodec;
use super::{GREETING, OPENING_BYTES_MAX, into_tunnel, lost};
use crate::transport::admission::check_process;
use crate::transport::identity::Sender;
use crate::transport::inbound_streams::InboundStream;
use crate::transport::net::BoxedStream;
use crate::transport::peers::Peers;
use crate::transport::reachability::tunnel::Tunnel;
use crate::transport::request_stream::IDLE_PROBE_INTERVAL;

/// How long a new connection may take to say what it is.
const OPENING_LIMIT: Duration = Duration::from_secs(10);

/// A stream without a message for so long is closed: its other end lost its power.
const SILENCE_LIMIT: Duration = IDLE_PROBE_INTERVAL.saturating_mul(6);

/// The requests of one stream.
pub type RequestMessages = BoxStream<'static, Result<wire::Requests, Status>>;

/// The answers to them.
pub type AnswerMessages = BoxStream<'static, Result<wire::Answers, Status>>;

/// Answers plain streams.
#[derive(Clone)]
pub struct PlainServer {
    /// Checks who opens a stream.
    pub peers: Peers,
    pub answers: Arc<dyn Fn(RequestMessages) -> AnswerMessages + Send + Sync>,
    /// Ends all streams once it is true, or gone.
    pub stop: watch::Receiver<bool>,
}

impl PlainServer {
    /// Serves the connections that open with the greeting. The stream that this gives has the others, on which HTTP/2
    /// is spoken, and has to be polled.
    #[allow(clippy::disallowed_methods, reason = "a panic closes one connection")]
    pub fn http_connections(
        self,
        incoming: BoxStream<'static, io::Result<BoxedStream>>,
    ) -> BoxStream<'static, io::Result<BoxedStream>> {
        let state = (self, incoming, JoinSet::new());
        let connections = futures_util::stream::unfold(state, |mut state| async move {
            let (server, incoming, open) = &mut state;
            loop {
                tokio::select! {
                    accepted = incoming.next() => match accepted {
                        Some(Ok(stream)) => drop(open.spawn(server.clone().serve(stream))),
                        Some(Err(error)) => return Some((Err(error), state)),
                        None => {
                            // No more connections are accepted, but open streams go on, as those over HTTP/2 do.
                            open.detach_all();
                            return None;
                        }
                    },
                    Some(ended) = open.join_next() => {
                        if let Ok(Some(http)) = ended {
                            return Some((Ok(http), state));
                        }
                    }
                }
            }
        });
        connections.boxed()
    }

    /// Serves a plain stream or a tunnel until it ends; gives back a connection on which HTTP/2 is spoken.
    async fn serve(mut self, stream: BoxedStream) -> Option<BoxedStream> {
        let begun = tokio::time::timeout(OPENING_LIMIT, self.begin(stream)).await;
        let answering = match begun {
            Ok(Ok(Begun::Plain(stream, counted))) => answer(stream, &*self.answers)
                .map(|()| drop(counted))
                .left_future(),
            Ok(Ok(Begun::Tunnel(tunnel, stream))) => tunnel.serve(stream).right_future(),
            Ok(Ok(Begun::Http(stream))) => return Some(stream),
            Ok(Err(error)) => {
                tracing::debug!(%error, "a peer connection closed before its stream was established");
                return None;
            }
            Err(_) => return None,
        };
        tokio::select! {
            () = answering => {}
            // An error means that the node is gone, which is a stop as well.
            _ = when_woken(self.stop.wait_for(|stop| *stop)) => {}
        }
        None
    }

    async fn begin(&self, mut stream: BoxedStream) -> io::Result<Begun> {
        let mut greeting = [0; GREETING.len()];
        stream.read_exact(&mut greeting).await?;
        if greeting != GREETING {
            stream.put_back(&greeting);
            return Ok(Begun::Http(stream));
        }
        stream.write_all(&GREETING).await?;
        let far_end = stream.connect_info();
        let mut stream = Framed::new(
            stream,
            FrameCodec::<wire::StreamOpening>::up_to(OPENING_BYTES_MAX),
        );
        let opening = stream.next().await;
        let opening = opening.ok_or(io::ErrorKind::UnexpectedEof)??;
        let mut request = Request::new(());
        *request.metadata_mut() = head_of(opening.head);
        request.extensions_mut().insert(far_end);
        let mut sender = None;
        let admitted = async {
            let request = self.peers.admit(request)?;
            check_process(&self.peers, request.extensions()).await?;
            sender = request.extensions().get::<Sender>().map(|it| it.node);
            Tunnel::accept(&self.peers, &request).await
        };
        let admitted = admitted.await;
        let refusal = admitted.as_ref().err();
        let refusal = refusal.map_or_else(String::new, |status| status.message().to_owned());
        stream.send(wire::StreamOpened { refusal }).await?;
        if let Some(tunnel) = admitted.map_err(|_| io::ErrorKind::PermissionDenied)? {
            return Ok(Begun::Tunnel(tunnel, into_tunnel(stream)));
        }
        let stream = stream
            .map_codec(|_| FrameCodec::up_to(self.peers.message_bytes_max()).reporting_progress());
        let counted = sender.map(|node| {
            self.peers.latency(node).record_sign_of_life();
            self.peers.inbound_streams().open(node)
        });
        Ok(Begun::Plain(stream, counted))
    }
}

type RequestFrames = Framed<BoxedStream, FrameCodec<wire::Requests>>;

enum Begun {
    Plain(RequestFrames, Option<InboundStream>),
    Tunnel(Tunnel, BoxedStream),
    Http(BoxedStream),
}

/// The valid fields of an opening, as gRPC metadata.
pub fn head_of(fields: Vec<wire::HeadField>) -> MetadataMap {
    let mut head = MetadataMap::new();
    for field in fields {
        if let (Ok(name), Ok(value)) = (
            AsciiMetadataKey::from_bytes(field.name.as_bytes()),
            field.value.parse(),
        ) {
            head.insert(name, value);
        }
    }
    head
}

async fn answer(
    stream: RequestFrames,
    answers: &(dyn Fn(RequestMessages) -> AnswerMessages + Send + Sync),
) {
    let (outbound, inbound) = stream.split::<wire::Answers>();
    let heard = Arc::new(AtomicBool::new(true));
    let hears = Arc::clone(&heard);
    let requests = inbound
        .map_err(lost)
        .inspect(move |_| hears.store(true, Ordering::Relaxed));
    // Who closes the connection waits for no answer any more.
    let closed = futures_util::stream::iter([Err(Status::cancelled("closed by the peer"))]);
    let answers = answers(requests.chain(closed).boxed());
    let answering = answers.forward(outbound.sink_map_err(lost));
    let silence = async {
        while heard.swap(false, Ordering::Relaxed) {
            tokio::time::sleep(SILENCE_LIMIT).await;
        }
    };
    tokio::select! {
        // The peer tells the loss of a stream in its log.
        _ = pin!(answering) => {}
        () = when_woken(silence) => tracing::info!("closing the stream of an unresponsive peer"),
    }
}
