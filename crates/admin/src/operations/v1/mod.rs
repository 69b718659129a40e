//! The handlers of the operations that `hikyaku_admin_api::v1` declares, and the `Call` RPC that carries them.

pub(super) mod audit;
mod cluster;
mod encryption;
mod erasure;
mod key_policy;
pub(super) mod keys;
mod limits;
mod plans;
mod queues;
pub(super) mod tenants;
mod tokens;
mod update_limits;
mod usage;

use hikyaku_admin_api::Declaration;
use hikyaku_admin_api::v1::{self, ApiOperation};
use serde::de::DeserializeOwned;
use tonic::Status;

use super::request::{invalid, not_parsed};
use crate::caller::Caller;
use crate::operation::{Handler, Operation};
use crate::service::{AdminService, Call};

/// Implements [`Operation`] and [`Handler`] for each row, and [`call`] for all of them.
macro_rules! handlers {
    ($($name:ident => $handler:path,)+) => {
        $(
            impl Operation for v1::$name {
                type Response = <Self as ApiOperation>::Response;

                fn declaration(&self) -> Declaration<'_> {
                    Self::DECLARATION
                }
            }

            impl Handler for v1::$name {
                async fn handle(self, call: &mut Call<'_>) -> Result<<Self as Operation>::Response, Status> {
                    $handler(call, self).await
                }

                fn target(&self) -> Vec<(&'static str, String)> {
                    target(&serde_json::to_value(self).unwrap_or_default())
                }
            }
        )+

        /// Runs the operation of this name with JSON input and output.
        pub(super) async fn call(
            service: &AdminService,
            caller: Caller,
            name: &str,
            input: &[u8],
        ) -> Result<Vec<u8>, Status> {
            let output = match name {
                $(stringify!($name) => {
                    let request: v1::$name = parse_json(input)?;
                    serde_json::to_vec(&Box::pin(service.run(caller, request)).await?)
                })+
                _ => return Err(Status::unimplemented(format!("unknown operation {name:?}"))),
            };
            output.map_err(|error| Status::internal(error.to_string()))
        }
    };
}

handlers! {
    CreateTenant => tenants::create,
    GetTenant => tenants::get,
    ListTenants => tenants::list,
    UpdateTenant => tenants::update,
    DeleteTenant => tenants::delete,
    GetLimits => limits::get,
    UpdateLimits => update_limits::update,

    CreateToken => tokens::create,
    ListTokens => tokens::list,
    DeleteToken => tokens::delete,
    GetIdentity => tokens::identity,

    GetCluster => cluster::get,
    ListQueues => queues::list,

    GetEncryption => encryption::get,
    EnableEncryption => encryption::enable,
    Reseal => encryption::reseal,
    RotateDataKey => encryption::rotate,

    CreateKey => keys::create,
    GetKey => keys::get,
    ListKeys => keys::list,
    UpdateKey => keys::update,
    DeleteKey => keys::delete,

    PutPlan => plans::put,
    GetPlan => plans::get,
    ListPlans => plans::list,
    DeletePlan => plans::delete,

    ListUsage => usage::list,
    ListAudit => audit::list,
}

/// The fields of a request that name a resource.
fn target(request: &serde_json::Value) -> Vec<(&'static str, String)> {
    let field = |name| Some((name, request[name].as_str()?.to_owned()));
    ["tenant", "key", "name"]
        .into_iter()
        .filter_map(field)
        .collect()
}

/// Parses JSON. An error names the field.
pub(crate) fn parse_json<T: DeserializeOwned>(input: &[u8]) -> Result<T, Status> {
    let mut deserializer = serde_json::Deserializer::from_slice(input);
    let parsed = serde_path_to_error::deserialize(&mut deserializer);
    let parsed = parsed.map_err(|error| not_parsed("body", &error))?;
    deserializer.end().map_err(|error| invalid("body", error))?;
    Ok(parsed)
}
