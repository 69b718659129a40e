//! The outputs of routes: the status of each, and how the OpenAPI document describes it.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use hikyaku_admin_api::v1::{self, Page};
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::{PartialSchema, ToSchema};

/// The named schemas of the OpenAPI document.
#[derive(Default, Serialize)]
pub(super) struct Schemas(BTreeMap<String, Value>);

impl Schemas {
    /// Adds a type with those that it contains, and returns a reference to it.
    pub(super) fn reference<T: ToSchema>(&mut self) -> Value {
        let mut contained = Vec::new();
        T::schemas(&mut contained);
        for (name, schema) in contained {
            self.0.insert(name, json!(schema));
        }
        self.add(T::name().into_owned(), json!(T::schema()))
    }

    fn add(&mut self, name: String, schema: Value) -> Value {
        let reference = json!({ "$ref": format!("#/components/schemas/{name}") });
        self.0.insert(name, schema);
        reference
    }
}

/// The response of an operation.
pub(super) trait Output: Serialize {
    /// Its possible statuses with their meanings, the usual one first.
    const STATUSES: &[(StatusCode, &str)] = &[OK];

    /// Whether its handlers report a version.
    const HAS_ENTITY_TAG: bool = false;

    fn status(&self) -> StatusCode {
        Self::STATUSES[0].0
    }

    /// The schema of its body, if it has one.
    fn body_schema(schemas: &mut Schemas) -> Option<Value>;
}

const OK: (StatusCode, &str) = (StatusCode::OK, "Success.");
const CREATED: (StatusCode, &str) = (StatusCode::CREATED, "Created.");
const EXISTED: (StatusCode, &str) = (StatusCode::OK, "An earlier request created it.");

/// Implements [`Output`] for the responses in the table of operations.
macro_rules! outputs {
    (
        rpc $rpc:tt
        api $api:tt
        responses { $($name:ident: $status:ident $(unless $existed:ident)?, $version:ident, $redact:path;)+ }
    ) => {
        $(impl Output for v1::$name {
            const STATUSES: &[(StatusCode, &str)] = &[$status $(, outputs!($existed))?];
            const HAS_ENTITY_TAG: bool = outputs!($version);

            $(fn status(&self) -> StatusCode {
                if self.$existed { EXISTED.0 } else { $status.0 }
            })?

            fn body_schema(schemas: &mut Schemas) -> Option<Value> {
                Some(schemas.reference::<Self>())
            }
        })+
    };
    (existed) => { EXISTED };
    (versioned) => { true };
    (unversioned) => { false };
}

hikyaku_admin_api::admin_operations!(outputs);

impl Output for () {
    const STATUSES: &[(StatusCode, &str)] = &[(StatusCode::NO_CONTENT, "Success.")];

    fn body_schema(_: &mut Schemas) -> Option<Value> {
        None
    }
}

impl<T: Serialize + ToSchema> Output for Page<T>
where
    Self: PartialSchema,
{
    fn body_schema(schemas: &mut Schemas) -> Option<Value> {
        let mut page = json!(Self::schema());
        page["properties"]["items"]["items"] = schemas.reference::<T>();
        Some(schemas.add(format!("{}Page", T::name()), page))
    }
}

/// A response whose body is this value as JSON.
pub(super) fn json_response(value: &impl Serialize) -> Response {
    let body = serde_json::to_vec(value).expect("the keys of the API's maps are strings");
    ([(CONTENT_TYPE, "application/json")], body).into_response()
}
