//! A client of the Kubernetes API that authenticates as the pod's service account.

use bytes::Bytes;
use hikyaku_net::{Endpoint, HttpConnection};
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST, USER_AGENT};
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Full, Limited};
use serde_json::{Value, json};
use std::error::Error;
use std::path::Path;
use std::time::Duration;
use std::{env, fs};
use tokio::time::timeout;

const CREDENTIALS: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Several times the largest object that Kubernetes stores.
const RESPONSE_BYTES_MAX: usize = 8 << 20;

const JSON: &str = "application/json";

type Cause = Box<dyn Error + Send + Sync>;

/// The API server of the cluster in which this process runs.
pub struct Api {
    url: String,
}

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    /// The environment does not name an API server.
    #[error(
        "this command runs only in a pod: KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set"
    )]
    NotInPod,
    /// There was no response.
    #[error("cannot reach the Kubernetes API (check networkPolicy.apiServer): {0}")]
    Unreachable(Cause),
    /// The response was an error.
    #[error("the Kubernetes API returned {status}: {message}")]
    Rejected {
        /// The HTTP status.
        status: u16,
        /// The server's explanation.
        message: String,
    },
    /// Nothing can be created in the namespace any more.
    #[error("the namespace is being deleted")]
    NamespaceTerminating,
}

impl ApiError {
    /// Whether the service account or its permission is missing.
    pub fn is_denied(&self) -> bool {
        matches!(
            self,
            Self::Rejected {
                status: 401 | 403,
                ..
            }
        )
    }
}

impl Api {
    /// Reads the server's address from the environment of a pod.
    pub fn in_cluster() -> Result<Self, ApiError> {
        let host = env::var("KUBERNETES_SERVICE_HOST").ok();
        let port = env::var("KUBERNETES_SERVICE_PORT").ok();
        let port = port.and_then(|port| port.parse::<u16>().ok());
        let (host, port) = host.zip(port).ok_or(ApiError::NotInPod)?;
        let url = match host.contains(':') {
            true => format!("https://[{host}]:{port}"),
            false => format!("https://{host}:{port}"),
        };
        Ok(Self { url })
    }

    /// The zone label of a Kubernetes node, if it has one.
    pub async fn zone_of(&self, node: &str) -> Result<Option<String>, ApiError> {
        let node = self
            .get(&format!("/api/v1/nodes/{node}"))
            .await?
            .unwrap_or_default();
        let zone = &node["metadata"]["labels"]["topology.kubernetes.io/zone"];
        Ok(zone.as_str().map(str::to_owned))
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Option<Value>, ApiError> {
        found(self.request(Method::GET, path, JSON, None).await)
    }

    pub(crate) async fn create(&self, path: &str, object: &Value) -> Result<(), ApiError> {
        self.request(Method::POST, path, JSON, Some(object))
            .await
            .map(drop)
    }

    /// Sends a JSON merge patch.
    pub(crate) async fn patch(&self, path: &str, patch: &Value) -> Result<(), ApiError> {
        let kind = "application/merge-patch+json";
        self.request(Method::PATCH, path, kind, Some(patch))
            .await
            .map(drop)
    }

    /// Replaces the number at a JSON pointer; fails if it is not `from`.
    pub(crate) async fn compare_and_set(
        &self,
        path: &str,
        pointer: &str,
        from: u64,
        to: u64,
    ) -> Result<(), ApiError> {
        let patch = json!([
            { "op": "test", "path": pointer, "value": from },
            { "op": "replace", "path": pointer, "value": to },
        ]);
        let kind = "application/json-patch+json";
        self.request(Method::PATCH, path, kind, Some(&patch))
            .await
            .map(drop)
    }

    /// Server-side apply. Unlike a POST, it can create an object with a permission that is limited to one name.
    pub(crate) async fn apply(&self, path: &str, object: &Value) -> Result<(), ApiError> {
        let path = format!("{path}?fieldManager=hikyaku&force=true");
        let kind = "application/apply-patch+yaml";
        self.request(Method::PATCH, &path, kind, Some(object))
            .await
            .map(drop)
    }

    /// Deletes an object if it exists.
    pub(crate) async fn delete(&self, path: &str, options: Option<&Value>) -> Result<(), ApiError> {
        found(self.request(Method::DELETE, path, JSON, options).await).map(drop)
    }

    async fn request(
        &self,
        method: Method,
        path: &str,
        content_type: &str,
        body: Option<&Value>,
    ) -> Result<Value, ApiError> {
        let response = timeout(
            REQUEST_TIMEOUT,
            self.exchange(method, path, content_type, body),
        )
        .await;
        let response = response.unwrap_or_else(|_| Err("timed out".into()));
        let (status, body) = response.map_err(ApiError::Unreachable)?;
        let body = serde_json::from_slice::<Value>(&body);
        if status.is_success() {
            return body.map_err(|error| ApiError::Unreachable(error.into()));
        }
        let body = body.unwrap_or_default();
        if body["details"]["causes"][0]["reason"] == "NamespaceTerminating" {
            return Err(ApiError::NamespaceTerminating);
        }
        Err(ApiError::Rejected {
            status: status.as_u16(),
            message: body["message"].as_str().unwrap_or(path).to_owned(),
        })
    }

    async fn exchange(
        &self,
        method: Method,
        path: &str,
        content_type: &str,
        body: Option<&Value>,
    ) -> Result<(StatusCode, Bytes), Cause> {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(HOST, "kubernetes.default.svc")
            .header(USER_AGENT, "hikyaku")
            .header(AUTHORIZATION, format!("Bearer {}", token()?.trim()))
            .header(CONTENT_TYPE, content_type)
            .body(Full::<Bytes>::from(
                body.map(Value::to_string).unwrap_or_default(),
            ))?;
        let ca_file = Path::new(CREDENTIALS).join("ca.crt");
        let endpoint = Endpoint::parse(&self.url, Some(&ca_file))?;
        let mut connection = HttpConnection::open(endpoint.connect().await?).await?;
        let (head, body) = connection.send(request).await?.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect();
        let body = connection.drive(body).await?;
        Ok((head.status, body.to_bytes()))
    }
}

/// Credentials are read for each request, because the kubelet rotates them.
fn token() -> Result<String, String> {
    let path = format!("{CREDENTIALS}/token");
    fs::read_to_string(&path).map_err(|error| format!("cannot read {path}: {error}"))
}

fn found(response: Result<Value, ApiError>) -> Result<Option<Value>, ApiError> {
    match response {
        Err(ApiError::Rejected { status: 404, .. }) => Ok(None),
        response => response.map(Some),
    }
}
