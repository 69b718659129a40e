//! A network in memory: pipes between the nodes of one process. Addresses can be cut off.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, StreamExt};
use hikyaku_raft::{BoxedStream, Net};
use tokio::sync::{mpsc, watch};

const PIPE_BYTES: usize = 64 << 10;

/// All listeners by address, and the addresses that cannot be reached.
#[derive(Clone, Default)]
pub struct Wires {
    hub: Arc<Mutex<Hub>>,
    /// The node or router that connects, if links are to be blocked.
    user: Option<u64>,
}

#[derive(Default)]
struct Hub {
    listeners: BTreeMap<String, mpsc::Sender<BoxedStream>>,
    cut: BTreeSet<String>,
    blocked: watch::Sender<BTreeSet<(u64, String)>>,
}

impl Wires {
    fn hub(&self) -> MutexGuard<'_, Hub> {
        self.hub.lock().expect("no panic happens under this lock")
    }

    /// The same network, for one node or router.
    pub fn used_by(&self, node: u64) -> Self {
        Self {
            user: Some(node),
            ..self.clone()
        }
    }

    /// Connections that `from` has opened or opens to `address` fall silent.
    pub fn block(&self, from: u64, address: &str) {
        let link = (from, address.to_owned());
        self.hub().blocked.send_if_modified(|it| it.insert(link));
    }

    /// New connections work again.
    pub fn unblock_all(&self) {
        self.hub().blocked.send_modify(BTreeSet::clear);
    }

    /// New connections to `address` fail. Open ones go on.
    pub fn unplug(&self, address: &str) {
        let mut hub = self.hub();
        hub.listeners.remove(address);
        hub.cut.insert(address.to_owned());
    }

    /// `address` can be reached again.
    pub fn plug(&self, address: &str) {
        self.hub().cut.remove(address);
    }
}

impl Net for Wires {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxedStream>> {
        let hub = self.hub();
        let listener = hub
            .listeners
            .get(&address)
            .filter(|_| !hub.cut.contains(&address))
            .cloned();
        let (user, mut blocked) = (self.user, hub.blocked.subscribe());
        Box::pin(async move {
            let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
            let (mut near, far) = tokio::io::duplex(PIPE_BYTES);
            let listener = listener.ok_or_else(refused)?;
            listener
                .send(BoxedStream::new(far))
                .await
                .map_err(|_| refused())?;
            let Some(user) = user else {
                return Ok(BoxedStream::new(near));
            };
            let link = (user, address);
            let (outer, mut inner) = tokio::io::duplex(PIPE_BYTES);
            tokio::spawn(async move {
                tokio::select! {
                    biased;
                    _ = blocked.wait_for(|it| it.contains(&link)) => {}
                    _ = tokio::io::copy_bidirectional(&mut inner, &mut near) => return,
                }
                std::future::pending().await
            });
            Ok(BoxedStream::new(outer))
        })
    }

    /// Reverse connections need [`Wires::used_by`], so that in other tests an unplugged node stays unreachable.
    fn secure_inbound(&self, stream: BoxedStream) -> BoxFuture<'static, io::Result<BoxedStream>> {
        let accepted = self.user.map(|_| stream);
        Box::pin(async { accepted.ok_or_else(|| io::ErrorKind::ConnectionRefused.into()) })
    }

    fn listen(
        &self,
        address: String,
    ) -> BoxFuture<'static, io::Result<BoxStream<'static, io::Result<BoxedStream>>>> {
        let (sender, receiver) = mpsc::channel(16);
        self.hub().listeners.insert(address, sender);
        let incoming = futures_util::stream::unfold(receiver, |mut receiver| async move {
            let stream = receiver.recv().await?;
            Some((Ok(stream), receiver))
        });
        Box::pin(async move { Ok(incoming.boxed()) })
    }
}
