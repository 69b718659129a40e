//! The operations of the admin service, each declared once.
//!
//! A row of the table has the name in audit events, the RPC of `admin.proto`, its permission, its retry rule and its handler. The gRPC service is
//! generated from the table, and the console calls the same operations, so both go through [`AdminService::run`].

mod backup;
mod cluster;
pub(crate) mod request;
mod restore;
mod sqs;
mod tenants;
#[cfg(test)]
mod tests;
pub(crate) mod v1;

use hikyaku_admin_api::{Declaration, Permission, RequestKind};
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::admin_server::Admin;
use tonic::{Request, Response, Status};

use crate::caller::Caller;
use crate::operation::{Handler, Operation};
use crate::service::{AdminService, Call};

/// Implements [`Operation`] and [`Handler`] for each row, and the gRPC service for all of them.
macro_rules! operations {
    ($($name:ident: $rpc:ident($request:ident) -> $response:ident, $permission:ident, $kind:ident, $handler:path;)+) => {
        $(
            impl Operation for wire::$request {
                type Response = wire::$response;

                fn declaration(&self) -> Declaration<'_> {
                    Declaration {
                        name: stringify!($name),
                        permission: Permission::$permission,
                        kind: RequestKind::$kind,
                    }
                }
            }

            impl Handler for wire::$request {
                async fn handle(self, call: &mut Call<'_>) -> Result<wire::$response, Status> {
                    $handler(call, self).await
                }
            }
        )+

        #[test]
        fn the_audit_log_can_be_filtered_by_every_operation() {
            $(assert!(v1::audit::is_action(stringify!($name)), stringify!($name));)+
        }

        #[tonic::async_trait]
        impl Admin for AdminService {
            $(async fn $rpc(
                &self,
                request: Request<wire::$request>,
            ) -> Result<Response<wire::$response>, Status> {
                serve(self, request).await
            })+

            // It carries many operations, each with its own declaration.
            async fn sqs(
                &self,
                request: Request<wire::SqsRequest>,
            ) -> Result<Response<wire::SqsResponse>, Status> {
                serve(self, request).await
            }

            async fn call(
                &self,
                request: Request<wire::CallRequest>,
            ) -> Result<Response<wire::CallResponse>, Status> {
                let (caller, request) = (caller(&request)?, request.into_inner());
                let output = v1::call(self, caller, &request.operation, &request.input).await?;
                Ok(Response::new(wire::CallResponse { output: output.into() }))
            }
        }
    };
}

operations! {
    ClusterStatus: survey(SurveyRequest) -> Survey, ViewCluster, Repeatable, cluster::status;
    SetNodeState: set_node_state(SetNodeStateRequest) -> SetNodeStateResponse, ManageCluster, Change, cluster::set_node_state;
    SetReplication: set_replication(SetReplicationRequest) -> SetReplicationResponse, ManageCluster, Change, cluster::set_replication;
    Finalize: finalize(FinalizeRequest) -> FinalizeResponse, ManageCluster, Once, cluster::finalize;
    Bootstrap: found(FoundRequest) -> FoundResponse, ManageCluster, Once, cluster::bootstrap;
    Recover: recover(RecoverRequest) -> RecoverResponse, ManageCluster, Once, cluster::recover;
    Stop: stop(StopRequest) -> StopReport, ManageCluster, Once, cluster::stop;
    ReadSnapshot: read_snapshot(ReadSnapshotRequest) -> SnapshotPage, ManageCluster, Repeatable, backup::read_snapshot;
    ReadBodies: read_bodies(ReadBodiesRequest) -> StoredBodies, ManageCluster, Repeatable, backup::read_bodies;
    RecordBackup: record_backup(RecordBackupRequest) -> RecordBackupResponse, ManageCluster, Repeatable, backup::record;
    RestoreRecords: restore_records(RestoreRecordsRequest) -> RestoreRecordsResponse, ManageCluster, Repeatable, restore::records::restore;
    RestoreMessages: restore_messages(RestoreMessagesRequest) -> RestoreMessagesResponse, ManageCluster, Repeatable, restore::messages::restore;
    FinishRestore: finish_restore(FinishRestoreRequest) -> FinishRestoreResponse, ManageCluster, Repeatable, restore::records::finish;
    CreateTenant: create_tenant(CreateTenantRequest) -> CreateTenantResponse, ManageTenants, Change, tenants::create;
    ListTenants: list_tenants(ListTenantsRequest) -> ListTenantsResponse, ViewTenants, Repeatable, tenants::list;
    SetTenantState: set_tenant_state(SetTenantStateRequest) -> SetTenantStateResponse, ManageTenants, Change, tenants::set_state;
    CreateAccessKey: create_access_key(CreateAccessKeyRequest) -> CreateAccessKeyResponse, ManageKeys, Change, tenants::create_key;
    ListAccessKeys: list_access_keys(ListAccessKeysRequest) -> ListAccessKeysResponse, View, Repeatable, tenants::list_keys;
    ChangeAccessKey: change_access_key(ChangeAccessKeyRequest) -> ChangeAccessKeyResponse, ManageKeys, Change, tenants::change_key;
}

/// The caller that the authenticator attached to a gRPC request.
fn caller<T>(request: &Request<T>) -> Result<Caller, Status> {
    let caller = request.extensions().get::<Caller>().cloned();
    caller.ok_or_else(|| Status::unauthenticated("the request was not authenticated"))
}

async fn serve<O: Handler>(
    service: &AdminService,
    request: Request<O>,
) -> Result<Response<O::Response>, Status> {
    let response = service.run(caller(&request)?, request.into_inner()).await;
    response.map(Response::new)
}
