//! The inputs of routes: how each is parsed, and how the OpenAPI document describes it.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tonic::Status;
use utoipa::{IntoParams, ToSchema};

use super::output::Schemas;
use crate::operations::request::{deserialize_json, invalid, not_parsed, parse_json};

/// The decoded parameters of a query string.
pub(super) type Parameters = Vec<(String, String)>;

/// What a route takes besides its path.
pub(super) trait Input: Sized {
    /// Parses it. `body` is empty unless [`Input::body_schema`] has a value.
    fn parse(query: &Parameters, body: &[u8]) -> Result<Self, Status>;

    /// Its OpenAPI parameter objects.
    fn parameters() -> Vec<Value> {
        Vec::new()
    }

    /// The schema of its body, if it has one.
    fn body_schema(_: &mut Schemas) -> Option<Value> {
        None
    }
}

/// A JSON object in the body.
pub(super) struct Json<T>(pub(super) T);

/// The parameters of the query string.
pub(super) struct Query<T>(pub(super) T);

impl Input for () {
    fn parse(query: &Parameters, _: &[u8]) -> Result<Self, Status> {
        match query.first() {
            Some((name, _)) => Err(invalid(name, "this route has no query parameters")),
            None => Ok(()),
        }
    }
}

impl<T: DeserializeOwned + Serialize + ToSchema> Input for Json<T> {
    fn parse(query: &Parameters, body: &[u8]) -> Result<Self, Status> {
        <()>::parse(query, body)?;
        let Value::Object(given) = deserialize_json(body)? else {
            return Err(invalid("body", "expected a JSON object"));
        };
        let parsed: T = parse_json(body)?;
        // serde also reads a struct from an array and an enum from an object, which the schemas do not allow.
        let canonical = json!(parsed);
        for (name, value) in &given {
            if value.is_array() != canonical[name].is_array() {
                return Err(invalid(name, "must not be an array"));
            }
            if value.is_object() && canonical[name].is_string() {
                return Err(invalid(name, "expected a string"));
            }
        }
        Ok(Self(parsed))
    }

    fn body_schema(schemas: &mut Schemas) -> Option<Value> {
        Some(schemas.reference::<T>())
    }
}

impl<T: DeserializeOwned + IntoParams> Input for Query<T> {
    fn parse(query: &Parameters, _: &[u8]) -> Result<Self, Status> {
        let mut encoded = form_urlencoded::Serializer::new(String::new());
        let encoded = encoded.extend_pairs(query).finish();
        let pairs = form_urlencoded::parse(encoded.as_bytes());
        let parsed = serde_path_to_error::deserialize(serde_urlencoded::Deserializer::new(pairs));
        parsed.map(Self).map_err(|it| not_parsed("query", &it))
    }

    fn parameters() -> Vec<Value> {
        T::into_params(|| None).iter().map(|it| json!(it)).collect()
    }
}
