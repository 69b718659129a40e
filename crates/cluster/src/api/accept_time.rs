//! Accepts a step of the wall clocks on an operator's command.

use futures_util::future::join_all;
use hikyaku_proto::node as wire;

use super::status::ANSWER_LIMIT;
use crate::node::Node;

impl Node {
    /// Has the leaders on all members set their time of day to the wall clocks. Returns the members that did not respond.
    pub async fn accept_time(&self) -> Vec<u64> {
        let request = wire::WatchRequest {
            accept_time: true,
            ..wire::WatchRequest::default()
        };
        self.dissemination().answer(request.clone()).await;
        let (peers, request) = (&self.view().peers, &request);
        let calls = peers.nodes().into_iter().map(|node| async move {
            let response = peers.watch(node, request.clone(), ANSWER_LIMIT).await;
            response.is_err().then_some(node)
        });
        join_all(calls).await.into_iter().flatten().collect()
    }
}
