//! The table of admin operations. Declarations, dispatch, routes, audit targets, redaction and the audit log's filter are
//! generated from it. Only `hikyaku-admin` expands the protobuf types and the functions, whose paths start at its
//! `operations` module.
//!
//! Every operation has a name, a response, a [`Permission`](crate::Permission), a [`RequestKind`](crate::RequestKind), an
//! audit target and a handler. The target is the fields of the request that identify it, or else `cluster`. It can be
//! empty only if the operation is not audited.
//!
//! An audited operation of the HTTP API also says how it responds when its idempotency key is repeated: by running a read
//! with some of its fields, or with a function. Its route follows in braces, with one of these inputs:
//!
//! | input | the request type |
//! |---|---|
//! | `(tenant, name; changes: Body)` | is generated, with the parameters of the path and perhaps the body |
//! | `Query`, `Json` | is the whole query or body |
//! | `{ closure }` | is built from the parameters of the path and the query or body |

/// Passes the table to the macro `$generate`.
#[macro_export]
macro_rules! admin_operations {
    ($generate:ident) => { $generate! {
        // Operations with an RPC of their own in `admin.proto`. They have no HTTP route, and their redaction precedes the handler.
        rpc {
            ClusterStatus: survey(SurveyRequest) -> Survey, ViewCluster, Repeatable, [], unredacted, cluster::status;
            SetNodeState: set_node_state(SetNodeStateRequest) -> SetNodeStateResponse, ManageCluster, Change, cluster, unredacted, cluster::set_node_state;
            SetReplication: set_replication(SetReplicationRequest) -> SetReplicationResponse, ManageCluster, Change, cluster, unredacted, cluster::set_replication;
            Finalize: finalize(FinalizeRequest) -> FinalizeResponse, ManageCluster, Once, cluster, unredacted, cluster::finalize;
            AcceptTime: accept_time(AcceptTimeRequest) -> AcceptTimeResponse, ManageCluster, Change, cluster, unredacted, cluster::accept_time;
            SetBlocked: set_blocked(SetBlockedRequest) -> SetBlockedResponse, ManageCluster, Repeatable, cluster, unredacted, cluster::set_blocked;
            Bootstrap: found(FoundRequest) -> FoundResponse, ManageCluster, Once, cluster, unredacted, cluster::bootstrap;
            Recover: recover(RecoverRequest) -> RecoverResponse, ManageCluster, Once, cluster, unredacted, cluster::recover;
            Stop: stop(StopRequest) -> StopReport, ManageCluster, Once, cluster, unredacted, cluster::stop;
            ReadSnapshot: read_snapshot(ReadSnapshotRequest) -> SnapshotPage, ManageCluster, Repeatable, cluster, unredacted, backup::read_snapshot;
            ReadBodies: read_bodies(ReadBodiesRequest) -> StoredBodies, ManageCluster, Repeatable, cluster, unredacted, backup::read_bodies;
            RecordBackup: record_backup(RecordBackupRequest) -> RecordBackupResponse, ManageCluster, Repeatable, cluster, unredacted, backup::record;
            RestoreRecords: restore_records(RestoreRecordsRequest) -> RestoreRecordsResponse, ManageCluster, Repeatable, cluster, unredacted, restore::records::restore;
            RestoreMessages: restore_messages(RestoreMessagesRequest) -> RestoreMessagesResponse, ManageCluster, Repeatable, cluster, unredacted, restore::messages::restore;
            FinishRestore: finish_restore(FinishRestoreRequest) -> FinishRestoreResponse, ManageCluster, Repeatable, cluster, unredacted, restore::records::finish;
            CreateTenant: create_tenant(CreateTenantRequest) -> CreateTenantResponse, ManageTenants, Change, [name], unredacted, tenants::create;
            ListTenants: list_tenants(ListTenantsRequest) -> ListTenantsResponse, ViewTenants, Repeatable, [], unredacted, tenants::list;
            SetTenantState: set_tenant_state(SetTenantStateRequest) -> SetTenantStateResponse, ManageTenants, Change, [tenant], unredacted, tenants::set_state;
            CreateAccessKey: create_access_key(CreateAccessKeyRequest) -> CreateAccessKeyResponse, ManageKeys, Change, [tenant], unredacted, tenants::create_key;
            ListAccessKeys: list_access_keys(ListAccessKeysRequest) -> ListAccessKeysResponse, View, Repeatable, [], unredacted, tenants::list_keys;
            ChangeAccessKey: change_access_key(ChangeAccessKeyRequest) -> ChangeAccessKeyResponse, ManageKeys, Change, [key], unredacted, tenants::change_key;
        }
        // Operations of the HTTP API, which the `Call` RPC carries too.
        api {
            GetIdentity -> v1::Identity, ViewTenants, Repeatable, [], v1::tokens::identity
                { GET "/v1/identity" () "Read the caller's token and role" }
            GetCluster -> v1::Cluster, ViewCluster, Repeatable, [], v1::cluster::get
                { GET "/v1/cluster" () "Read the status of the cluster" }

            ListTenants -> Page<v1::Tenant>, ViewTenants, Repeatable, [], v1::tenants::list
                { GET "/v1/tenants" Query "List tenants" }
            CreateTenant -> v1::CreatedTenant, ManageTenants, Change, [name], v1::tenants::create, repeat(v1::tenants::created_earlier)
                { POST "/v1/tenants" Json "Create a tenant" }
            GetTenant -> v1::Tenant, ViewTenants, Repeatable, [], v1::tenants::get
                { GET "/v1/tenants/{tenant}" (tenant) "Read a tenant" }
            UpdateTenant -> v1::Tenant, ManageTenants, Change, [tenant], v1::tenants::update, repeat(GetTenant { tenant })
                { PATCH "/v1/tenants/{tenant}" (tenant; changes: TenantChanges) "Change, suspend or resume a tenant",
                  with_round_trip(RoundTrip::TENANT, |[tenant, _]| v1::GetTenant { tenant }) }
            // Its usage and audit records stay.
            DeleteTenant -> v1::Tenant, ManageTenants, Change, [tenant], v1::tenants::delete, repeat(GetTenant { tenant })
                { DELETE "/v1/tenants/{tenant}" (tenant) "Delete a tenant with its keys, tokens and queues" }
            // Removes them from its record, and from its usage and audit records as they are read.
            EraseLabels -> v1::Tenant, ManageTenants, Change, [tenant], v1::tenants::erase_labels, repeat(GetTenant { tenant })
                { DELETE "/v1/tenants/{tenant}/labels" (tenant) "Erase the labels of a deleted tenant" }
            GetLimits -> v1::TenantLimits, ViewTenants, Repeatable, [], v1::limits::get
                { GET "/v1/tenants/{tenant}/limits" (tenant) "Read a tenant's limits and its use of them" }
            UpdateLimits -> v1::TenantLimits, ManageTenants, Change, [tenant], v1::update_limits::update, repeat(GetLimits { tenant })
                { PATCH "/v1/tenants/{tenant}/limits" (tenant; limits: LimitsPatch) "Change a tenant's own limits",
                  with_round_trip(RoundTrip::LIMITS, |[tenant, _]| v1::GetLimits { tenant }) }

            ListKeys -> Page<v1::AccessKey>, View, Repeatable, [], v1::keys::list
                { GET "/v1/keys" Query "List access keys" }
            CreateKey -> v1::CreatedKey, ManageKeys, Change, [tenant], v1::keys::create, repeat(v1::keys::created_earlier)
                { POST "/v1/tenants/{tenant}/keys" (tenant; key: NewKey) "Create an access key" }
            GetKey -> v1::AccessKey, View, Repeatable, [], v1::keys::get
                { GET "/v1/keys/{key}" (key) "Read an access key" }
            UpdateKey -> v1::AccessKey, ManageKeys, Change, [key], v1::keys::update, repeat(GetKey { key })
                { PATCH "/v1/keys/{key}" (key; changes: KeyChanges) "Change, disable or enable an access key",
                  with_round_trip(RoundTrip::KEY, |[key, _]| v1::GetKey { key }) }
            DeleteKey -> (), ManageKeys, Change, [key], v1::keys::delete, repeat(deleted)
                { DELETE "/v1/keys/{key}" (key) "Delete an access key" }

            ListIssuers -> Page<v1::Issuer>, View, Repeatable, [], v1::issuers::list
                { GET "/v1/issuers" Query "List issuers" }
            GetIssuer -> v1::Issuer, View, Repeatable, [], v1::issuers::get
                { GET "/v1/issuers/{name}" (name) "Read an issuer" }
            PutIssuer -> v1::Issuer, ManageCluster, Change, [name], v1::issuers::put, repeat(GetIssuer { name })
                { PUT "/v1/issuers/{name}" { |[name, _], Json(issuer)| v1::PutIssuer { name, issuer, replace: true } }
                  "Create or replace an issuer" }
            UpdateIssuer -> v1::Issuer, ManageCluster, Change, [name], v1::issuers::update, repeat(GetIssuer { name })
                { PATCH "/v1/issuers/{name}" (name; changes: IssuerChanges) "Change an issuer",
                  with_round_trip(RoundTrip::ISSUER, |[name, _]| v1::GetIssuer { name }) }
            // The roles that name it stay.
            DeleteIssuer -> (), ManageCluster, Change, [name], v1::issuers::delete, repeat(deleted)
                { DELETE "/v1/issuers/{name}" (name) "Delete an issuer and end its sessions" }

            ListIamRoles -> Page<v1::IamRole>, View, Repeatable, [], v1::iam_roles::list
                { GET "/v1/iam-roles" Query "List IAM roles" }
            GetIamRole -> v1::IamRole, View, Repeatable, [], v1::iam_roles::get
                { GET "/v1/tenants/{tenant}/iam-roles/{name}" (tenant, name) "Read an IAM role" }
            PutIamRole -> v1::IamRole, ManageKeys, Change, [tenant, name], v1::iam_roles::put, repeat(GetIamRole { tenant, name })
                { PUT "/v1/tenants/{tenant}/iam-roles/{name}"
                  { |[tenant, name], Json(role)| v1::PutIamRole { tenant, name, role, replace: true } } "Create or replace an IAM role" }
            UpdateIamRole -> v1::IamRole, ManageKeys, Change, [tenant, name], v1::iam_roles::update, repeat(GetIamRole { tenant, name })
                { PATCH "/v1/tenants/{tenant}/iam-roles/{name}" (tenant, name; changes: IamRoleChanges) "Change an IAM role",
                  with_round_trip(RoundTrip::IAM_ROLE, |[tenant, name]| v1::GetIamRole { tenant, name }) }
            DeleteIamRole -> (), ManageKeys, Change, [tenant, name], v1::iam_roles::delete, repeat(deleted)
                { DELETE "/v1/tenants/{tenant}/iam-roles/{name}" (tenant, name) "Delete an IAM role and end its sessions" }
            RevokeIamRole -> v1::IamRole, ManageKeys, Change, [tenant, name], v1::iam_roles::revoke, repeat(GetIamRole { tenant, name })
                { POST "/v1/tenants/{tenant}/iam-roles/{name}/revoke"
                  { |[tenant, name], Json(Empty {})| v1::RevokeIamRole { tenant, name } } "End the sessions of an IAM role" }
            CheckIamRole -> v1::TokenCheck, View, Repeatable, [], v1::token_check::check
                { POST "/v1/tenants/{tenant}/iam-roles/{name}/check"
                  { |[tenant, name], Json(check)| v1::CheckIamRole { tenant, name, check } } "Explain whether a token can assume an IAM role" }

            GetEncryption -> v1::Encryption, ViewCluster, Repeatable, [], v1::encryption::get
                { GET "/v1/encryption" () "Read the state of encryption at rest" }
            EnableEncryption -> v1::Encryption, ManageCluster, Change, cluster, v1::encryption::enable, repeat(run_again)
                { POST "/v1/encryption/enable" Json "Enable encryption at rest" }
            Reseal -> v1::Resealed, ManageCluster, Change, cluster, v1::encryption::reseal, repeat(run_again)
                { POST "/v1/encryption/reseal" Json "Wrap data keys and secrets with the current keys" }
            // The older keys still decrypt.
            RotateDataKey -> v1::DataKey, ManageCluster, Change, [tenant], v1::encryption::rotate, repeat(v1::encryption::rotated_earlier)
                { POST "/v1/tenants/{tenant}/data-keys" (tenant; rotation: Rotation) "Rotate a tenant's data key" }

            ListPlans -> Page<v1::Plan>, ViewPlans, Repeatable, [], v1::plans::list
                { GET "/v1/plans" Query "List plans" }
            GetPlan -> v1::Plan, ViewPlans, Repeatable, [], v1::plans::get
                { GET "/v1/plans/{name}" (name) "Read a plan" }
            PutPlan -> v1::Plan, ManageTenants, Change, [name], v1::plans::put, repeat(GetPlan { name })
                { PUT "/v1/plans/{name}" (name; plan: PlanDefinition) "Create or replace a plan" }
            UpdatePlan -> v1::UpdatedPlan, ManageTenants, Change, [name], v1::plans::update, repeat(v1::plans::updated_earlier)
                { PATCH "/v1/plans/{name}" (name; changes: PlanChanges) "Create a plan, or change some of its limits" }
            DeletePlan -> (), ManageTenants, Change, [name], v1::plans::delete, repeat(deleted)
                { DELETE "/v1/plans/{name}" (name) "Delete a plan that no tenant has" }

            ListTokens -> Page<v1::Token>, ViewCluster, Repeatable, [], v1::tokens::list
                { GET "/v1/tokens" Query "List named tokens" }
            CreateToken -> v1::CreatedToken, ManageCluster, Change, [tenant, name], v1::tokens::create, repeat(v1::tokens::created_earlier)
                { POST "/v1/tokens" Json "Create a named token" }
            DeleteToken -> (), ManageCluster, Change, [name], v1::tokens::delete, repeat(deleted)
                { DELETE "/v1/tokens/{name}" (name) "Delete a named token" }

            ListQueues -> Page<v1::Queue>, View, Repeatable, [], v1::lists::queues
                { GET "/v1/queues" Query "List queues with their statistics" }
            ListAllAdvice -> Page<v1::AdvisedQueue>, View, Repeatable, [], v1::lists::advice
                { GET "/v1/advice" Query "List the queues that have advice" }
            ListAllTopics -> Page<v1::Topic>, View, Repeatable, [], v1::lists::topics
                { GET "/v1/topics" Query "List topics" }
            ListAllBuses -> Page<v1::Bus>, View, Repeatable, [], v1::lists::buses
                { GET "/v1/buses" Query "List event buses" }
            ListAllSchedules -> Page<v1::Schedule>, View, Repeatable, [], v1::schedules::list
                { GET "/v1/schedules" Query "List schedules" }
            ListUsage -> Page<v1::UsageRecord>, ReadUsage, Repeatable, [], v1::usage::list
                { GET "/v1/usage" Query "List usage records", with_export(USAGE_CSV) }
            ListAudit -> Page<v1::AuditRecord>, ReadAudit, Repeatable, [], v1::audit::list
                { GET "/v1/audit" Query "List audit records", with_export(AUDIT_LINES) }
        }
        // The types that those return, alone or in a page: the HTTP status, whether it has an entity tag, and the function
        // that removes what the caller must not see.
        responses {
            AccessKey: OK, versioned, unredacted;
            AdvisedQueue: OK, unversioned, unredacted;
            AuditRecord: OK, unversioned, redacted_by_handler;
            Bus: OK, unversioned, unredacted;
            Cluster: OK, unversioned, unredacted;
            CreatedKey: CREATED unless existed, versioned, unredacted;
            CreatedTenant: CREATED unless existed, versioned, unredacted;
            CreatedToken: CREATED, versioned, unredacted;
            DataKey: CREATED, unversioned, unredacted;
            Encryption: OK, unversioned, unredacted;
            IamRole: OK, versioned, unredacted;
            Identity: OK, unversioned, unredacted;
            Issuer: OK, versioned, v1::issuers::redact;
            Plan: OK, versioned, unredacted;
            Queue: OK, unversioned, unredacted;
            Resealed: OK, unversioned, unredacted;
            Schedule: OK, unversioned, unredacted;
            Tenant: OK, versioned, unredacted;
            TenantLimits: OK, versioned, unredacted;
            Token: OK, unversioned, unredacted;
            TokenCheck: OK, unversioned, unredacted;
            Topic: OK, unversioned, unredacted;
            UpdatedPlan: OK, versioned, unredacted;
            UsageRecord: OK, unversioned, redacted_by_handler;
        }
    } };
}
