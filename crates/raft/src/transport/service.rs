//! The gRPC face of this node towards its peers.

use futures_util::Stream;
use futures_util::stream::{BoxStream, StreamExt};
use hikyaku_proto::node as wire;
use hikyaku_proto::node::peer_server::{Peer, PeerServer};
use hikyaku_storage::GroupId;
use tokio::sync::watch;
use tonic::{Request, Response, Status, Streaming};

use super::stream_server::RequestServer;
use crate::group::repair;
use crate::old_copy;
use crate::recovery;
use crate::snapshot::receive::receive;

/// Takes the streams of all peers.
pub struct PeerService {
    server: RequestServer,
    stop: watch::Receiver<bool>,
}

impl PeerService {
    /// Streams end when `stop` says so, or is gone.
    pub fn server(
        server: RequestServer,
        stop: watch::Receiver<bool>,
        message_bytes_max: usize,
    ) -> PeerServer<Self> {
        PeerServer::new(Self { server, stop })
            .max_decoding_message_size(message_bytes_max)
            .max_encoding_message_size(message_bytes_max)
    }

    fn until_stop<T: Send + 'static>(
        &self,
        stream: impl Stream<Item = Result<T, Status>> + Send + 'static,
    ) -> Response<Streamed<T>> {
        let mut stop = self.stop.clone();
        let stopped = async move {
            // An error means that the node is gone, which is a stop as well.
            stop.wait_for(|stop| *stop).await.ok();
        };
        Response::new(stream.take_until(Box::pin(stopped)).boxed())
    }
}

type Streamed<T> = BoxStream<'static, Result<T, Status>>;

#[tonic::async_trait]
impl Peer for PeerService {
    type ControlStream = Streamed<wire::Answers>;
    type AppendStream = Streamed<wire::Answers>;
    type ForwardStream = Streamed<wire::Answers>;
    type SnapshotStream = Streamed<wire::SnapshotProgress>;

    async fn control(
        &self,
        request: Request<Streaming<wire::Requests>>,
    ) -> Result<Response<Self::ControlStream>, Status> {
        let answers = self.server.clone().answers(request.into_inner().boxed());
        Ok(self.until_stop(answers))
    }

    async fn append(
        &self,
        request: Request<Streaming<wire::Requests>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let answers = self.server.clone().answers(request.into_inner().boxed());
        Ok(self.until_stop(answers))
    }

    async fn forward(
        &self,
        request: Request<Streaming<wire::Requests>>,
    ) -> Result<Response<Self::ForwardStream>, Status> {
        let answers = self.server.clone().answers(request.into_inner().boxed());
        Ok(self.until_stop(answers))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<wire::SnapshotChunk>>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        if self.server.log.watchdog().is_hung() {
            return Err(Status::aborted("the disk hangs"));
        }
        let directory = self.server.directory.clone();
        let progress = receive(directory, request.into_inner());
        Ok(self.until_stop(progress))
    }

    async fn bodies(
        &self,
        request: Request<wire::BodiesRequest>,
    ) -> Result<Response<wire::BodiesResponse>, Status> {
        let directory = &self.server.directory;
        let answer = repair::answer(directory, request.into_inner(), self.server.batch_bytes).await;
        Ok(Response::new(answer))
    }

    async fn progress(
        &self,
        request: Request<wire::ProgressRequest>,
    ) -> Result<Response<wire::ProgressResponse>, Status> {
        let RequestServer {
            directory,
            remembered,
            log,
            ..
        } = &self.server;
        let request = request.get_ref();
        let answer = wire::ProgressResponse {
            candidates: old_copy::candidates::local_candidates(directory, remembered, log, request),
            ..old_copy::exchange::answer(directory, remembered, request)
        };
        Ok(Response::new(answer))
    }

    async fn survivors(
        &self,
        request: Request<wire::SurvivorsRequest>,
    ) -> Result<Response<wire::SurvivorsResponse>, Status> {
        let RequestServer {
            directory,
            remembered,
            log,
            ..
        } = &self.server;
        recovery::hold(directory, remembered, &request.get_ref().held_groups);
        let survivors = recovery::survivors(directory, remembered, log);
        let opening = || Status::aborted("the node is still opening its replicas");
        survivors.map(Response::new).ok_or_else(opening)
    }

    async fn intact_entries(
        &self,
        request: Request<wire::IntactEntriesRequest>,
    ) -> Result<Response<wire::IntactEntriesResponse>, Status> {
        let request = request.into_inner();
        let log = self.server.log.group(GroupId(request.group));
        let response =
            recovery::intact_entries::respond(log, request, self.server.batch_bytes).await;
        response
            .map(Response::new)
            .map_err(|error| Status::aborted(error.to_string()))
    }

    async fn continue_alone(
        &self,
        request: Request<wire::ContinueAloneRequest>,
    ) -> Result<Response<wire::ContinueAloneResponse>, Status> {
        let directory = &self.server.directory;
        let remembered = &self.server.remembered;
        let answer = recovery::continue_alone(directory, remembered, request.into_inner());
        Ok(Response::new(answer.await))
    }
}
