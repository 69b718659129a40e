//! Responds to reachability probes.

use hikyaku_proto::node as wire;
use hikyaku_proto::node::reachability_server::{Reachability, ReachabilityServer};
use hikyaku_storage::Log;
use tonic::{Request, Response, Status};

use crate::transport::identity::Sender;
use crate::transport::peers::Peers;
use crate::transport::route::Route;

/// Reports which nodes this one can connect to, and how fast its disk is.
pub struct ProbeService {
    peers: Peers,
    log: Log,
}

impl ProbeService {
    pub fn server(peers: Peers, log: Log) -> ReachabilityServer<Self> {
        ReachabilityServer::new(Self { peers, log })
    }
}

#[tonic::async_trait]
impl Reachability for ProbeService {
    async fn probe(
        &self,
        request: Request<wire::ProbeRequest>,
    ) -> Result<Response<wire::ProbeResponse>, Status> {
        let peers = &self.peers;
        let sender = request.extensions().get::<Sender>();
        let sender =
            sender.ok_or_else(|| Status::internal("the request headers were not validated"))?;
        let mut response = wire::ProbeResponse::default();
        // A process at another address may run on a copy of the volume, and has to prove itself there (`node_search`).
        let process = sender.process.as_ref();
        let has_known_address =
            process.is_none_or(|it| peers.address(sender.node).as_ref() == Some(&it.address));
        if request.get_ref().direct
            && has_known_address
            && let Ok(peer) = peers.route(sender.node)
        {
            response.uses_reverse = peer.current() == Route::Reverse;
            let mut state = peer.state();
            state.probed_by(sender.process_id());
            response.wants_reverse = state.unreachable || response.uses_reverse;
        }
        response.relays_to = peers.nodes_where(|peer| peer.state().last_hop().is_some());
        response.flush_us = self.log.flush_time().map(|time| time.as_micros() as u64);
        Ok(Response::new(response))
    }
}
