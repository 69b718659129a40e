//! The status of the cluster.

use hikyaku_admin_api::v1;
use hikyaku_proto::admin as wire;
use tonic::Status;

use crate::operations::cluster;
use crate::service::Call;
use crate::status::{self, names};

pub(crate) async fn get(call: &Call<'_>, _: v1::GetCluster) -> Result<v1::Cluster, Status> {
    let survey = cluster::status(call, wire::SurveyRequest {}).await?;
    let problems = status::problems(&survey);
    let members = survey.nodes.iter().filter(|it| status::is_member(it));
    Ok(v1::Cluster {
        id: names::cluster_id(&survey.cluster_id),
        healthy: problems.is_empty(),
        problems,
        bottlenecks: status::bottlenecks(&survey),
        fault_tolerance: status::may_fail(&survey) as u64,
        replication: survey.replication,
        format_level: survey.format.map(|it| it.level),
        finalize_pending: survey.format.map(|it| it.level < it.supported),
        encrypts: survey.encrypts,
        nodes: members.map(node).collect(),
    })
}

fn node(node: &wire::Node) -> v1::ClusterNode {
    let known = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    v1::ClusterNode {
        id: names::id(node.node),
        address: node.address.clone(),
        zone: known(&node.zone),
        state: names::state(node.state()).to_owned(),
        reachable: node.answers,
        release: known(&node.release),
        replicas: node.replicas,
        leaders: node.leads,
        free_bytes: node.space.map(|it| it.free_bytes),
        cpu_percent: node.cpu_percent,
    }
}
