//! The client of the Transit API of Vault and OpenBao, which wraps data keys.
//!
//! It uses only `encrypt`, which creates a key that does not exist, and `decrypt`. It never deletes a key. A key's name
//! is its path on the server, `MOUNT/keys/NAME`, so old data keys stay usable when the configured mount or prefix changes.

use hikyaku_tasks::blocking;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::BoxFuture;
use hikyaku_cluster::{KeyBytes, KeyError, KeyService};
use hikyaku_metadata::TenantId;
use hikyaku_net::tls::{client_config, system_roots};
use hikyaku_text::{read_pem, read_text};
use reqwest::header::{CONTENT_TYPE, HeaderValue};
use reqwest::redirect::Policy;
use reqwest::{Client, StatusCode};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout_at};
use zeroize::Zeroizing;

use crate::config::TransitConfig;

/// The timeout of one operation, including its retries. A client's request may be waiting for it.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The pauses before the retries, in ms. Together they outlast the default interval of a rate limit, one second.
const RETRY_PAUSES_MS: [u64; 3] = [100, 300, 900];

/// The longest response: a hundred times that of a wrapped key.
const RESPONSE_BYTES_MAX: usize = 64 << 10;

/// Why the Transit client cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum TransitError {
    /// A file cannot be read, or holds something else.
    #[error("cannot read the Transit {what} from {}: {reason}", path.display())]
    File {
        /// What it should hold.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// Why.
        reason: String,
    },
    /// The HTTP client cannot be built.
    #[error("cannot create the Transit client: {0}")]
    Client(String),
}

/// A connection pool to one server.
pub(crate) struct Transit {
    client: Client,
    address: String,
    token_file: PathBuf,
    /// `MOUNT/keys/PREFIX`.
    name_prefix: String,
    namespace: Option<String>,
}

impl Transit {
    /// `None` if no server is configured. It does not connect, so a node starts during an outage.
    pub(crate) fn open(config: &TransitConfig) -> Result<Option<Self>, TransitError> {
        let (Some(address), Some(token_file)) = (&config.address, &config.token_file) else {
            return Ok(None);
        };
        read_token(token_file)?;
        let tls = client_config(roots(config.ca_file.as_deref())?);
        // A redirect or a proxy would get the token.
        let client = Client::builder()
            .tls_backend_preconfigured(tls)
            .redirect(Policy::none())
            .no_proxy()
            // The library divides this among the server's addresses. It also covers the lookup and the TLS handshake.
            .connect_timeout(TIMEOUT)
            .timeout(TIMEOUT);
        Ok(Some(Self {
            client: client
                .build()
                .map_err(|error| TransitError::Client(root_cause(&error)))?,
            address: address.0.clone(),
            token_file: token_file.clone(),
            name_prefix: format!(
                "{}/keys/{}",
                config.mount.trim_matches('/'),
                config.key_prefix
            ),
            namespace: config.namespace.clone(),
        }))
    }

    /// Runs `encrypt` or `decrypt` with a key, and returns this field of the result.
    async fn call(
        &self,
        operation: &str,
        name: &str,
        input: Value,
        field: &str,
    ) -> Result<Zeroizing<String>, KeyError> {
        let unreachable = |cause: &str| {
            KeyError::Unreachable(format!(
                "cannot use Transit key {name} at {}: {cause}",
                self.address
            ))
        };
        let (mount, key) = name
            .rsplit_once("/keys/")
            .ok_or_else(|| unreachable("the name is invalid"))?;
        let (status, body) = self
            .post_with_retries(&format!("{mount}/{operation}/{key}"), &input)
            .await
            .map_err(|it| unreachable(&it))?;
        let mut output: Value = serde_json::from_slice(&body).unwrap_or_default();
        if let Some(Value::String(text)) = output
            .pointer_mut(&format!("/data/{field}"))
            .filter(|_| status.is_success())
        {
            return Ok(Zeroizing::new(std::mem::take(text)));
        }
        let reason = output["errors"][0]
            .as_str()
            .unwrap_or("no Transit response");
        let reason = reason.split_whitespace().collect::<Vec<_>>().join(" ");
        // A proxy has its own 400 and 404.
        let is_from_server = output["errors"].is_array() || output["request_id"].is_string();
        if is_from_server && means_missing_key(status, &reason) {
            return Err(KeyError::Missing(format!(
                "Transit key {name} cannot {operation}: {reason}"
            )));
        }
        let reason = match status.is_redirection() {
            true => "redirects are not followed; use the address of the active server",
            false => &reason,
        };
        Err(unreachable(&format!(
            "status {}: {reason}",
            status.as_u16()
        )))
    }

    /// Both operations can be repeated safely. Returns the last result that arrived in time.
    async fn post_with_retries(
        &self,
        path: &str,
        input: &Value,
    ) -> Result<(StatusCode, KeyBytes), String> {
        let deadline = Instant::now() + TIMEOUT;
        let mut result = self.post(path, input).await;
        for pause_ms in RETRY_PAUSES_MS {
            if result
                .as_ref()
                .is_ok_and(|(status, _)| !is_transient(*status))
            {
                break;
            }
            let retry = async {
                sleep(Duration::from_millis(pause_ms)).await;
                self.post(path, input).await
            };
            match timeout_at(deadline, retry).await {
                Ok(next) => result = next,
                Err(_) => break,
            }
        }
        result
    }

    async fn post(&self, path: &str, input: &Value) -> Result<(StatusCode, KeyBytes), String> {
        let token_file = self.token_file.clone();
        let token = blocking(move || read_token(&token_file))
            .await
            .map_err(|it| it.to_string())?;
        let request = self.client.post(format!("{}/v1/{path}", self.address));
        let mut request = request
            .header("x-vault-token", token)
            .header("x-vault-request", "true")
            .header(CONTENT_TYPE, "application/json");
        if let Some(namespace) = &self.namespace {
            request = request.header("x-vault-namespace", namespace);
        }
        let mut response = request
            .body(input.to_string())
            .send()
            .await
            .map_err(|it| root_cause(&it))?;
        let mut body = KeyBytes::default();
        while let Some(chunk) = response.chunk().await.map_err(|it| root_cause(&it))? {
            body.extend_from_slice(&chunk);
            if body.len() > RESPONSE_BYTES_MAX {
                return Err("the response is too large".to_owned());
            }
        }
        Ok((response.status(), body))
    }
}

impl KeyService for Transit {
    fn key_name(&self, tenant: TenantId) -> String {
        format!("{}{tenant}", self.name_prefix)
    }

    fn wrap<'a>(
        &'a self,
        name: &'a str,
        plaintext: &'a [u8],
    ) -> BoxFuture<'a, Result<Vec<u8>, KeyError>> {
        Box::pin(async move {
            let input = json!({ "plaintext": STANDARD.encode(plaintext) });
            Ok(self
                .call("encrypt", name, input, "ciphertext")
                .await?
                .as_bytes()
                .to_vec())
        })
    }

    fn unwrap<'a>(
        &'a self,
        name: &'a str,
        wrapped: &'a [u8],
    ) -> BoxFuture<'a, Result<KeyBytes, KeyError>> {
        Box::pin(async move {
            let input = json!({ "ciphertext": String::from_utf8_lossy(wrapped) });
            let text = self.call("decrypt", name, input, "plaintext").await?;
            let invalid =
                |_| KeyError::Unreachable(format!("Transit key {name} returned invalid Base64"));
            STANDARD
                .decode(text.as_bytes())
                .map(Zeroizing::new)
                .map_err(invalid)
        })
    }
}

/// Whether an error of the server means that the key is gone or is another one. That stops sends, and lets an operator
/// abandon data keys, so an outage must not pass for it.
fn means_missing_key(status: StatusCode, reason: &str) -> bool {
    match status {
        // The key is deleted or re-created, or the version is retired. A failed lookup of the token has this status too.
        StatusCode::BAD_REQUEST => !reason.contains("token"),
        // The secrets engine is disabled, moved or replaced.
        StatusCode::NOT_FOUND => true,
        // An RSA key is re-created.
        StatusCode::INTERNAL_SERVER_ERROR => reason.contains("rsa: decryption error"),
        _ => false,
    }
}

/// Whether a retry may succeed: after a failover, a standby's redirect or replication lag, or a rate limit.
fn is_transient(status: StatusCode) -> bool {
    status.is_server_error()
        || matches!(
            status,
            StatusCode::TEMPORARY_REDIRECT
                | StatusCode::PRECONDITION_FAILED
                | StatusCode::TOO_MANY_REQUESTS
        )
}

/// White space around a token is not part of it.
fn read_token(path: &Path) -> Result<HeaderValue, TransitError> {
    let failed = |reason| TransitError::File {
        what: "token",
        path: path.to_owned(),
        reason,
    };
    let text = read_text(path).map_err(|it| failed(it.to_string()))?;
    let token = HeaderValue::from_str(text.trim())
        .ok()
        .filter(|it| !it.is_empty());
    let mut token = token.ok_or_else(|| failed("expected one line".to_owned()))?;
    token.set_sensitive(true);
    Ok(token)
}

fn roots(ca_file: Option<&Path>) -> Result<RootCertStore, TransitError> {
    let Some(path) = ca_file else {
        return Ok(system_roots());
    };
    let failed = |reason| TransitError::File {
        what: "CA certificates",
        path: path.to_owned(),
        reason,
    };
    let pem = read_pem(path).map_err(|it| failed(it.to_string()))?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&pem).flatten());
    match roots.is_empty() {
        true => Err(failed("it has no certificate in PEM".to_owned())),
        false => Ok(roots),
    }
}

/// The innermost error, such as a refused connection. The outer ones only repeat the URL.
fn root_cause(error: &(dyn Error + 'static)) -> String {
    let chain = std::iter::successors(Some(error), |it| (*it).source());
    chain.last().unwrap_or(error).to_string()
}

#[cfg(test)]
mod tests {
    use hikyaku_cluster::{KeyBytes, KeyError, KeyService};
    use serde_json::{Value, json};
    use tempfile::NamedTempFile;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;
    use tokio::time::Instant;

    use super::{TIMEOUT, Transit};
    use crate::config::{EncryptionConfig, TransitAddress};

    async fn server_and_client(scheme: &str) -> (TcpListener, Transit, NamedTempFile) {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("{scheme}://{}", server.local_addr().unwrap());
        let token = NamedTempFile::new().unwrap();
        std::fs::write(token.path(), "token").unwrap();
        let mut config = EncryptionConfig::default().transit;
        config.address = Some(TransitAddress(url));
        config.token_file = Some(token.path().to_owned());
        (server, Transit::open(&config).unwrap().unwrap(), token)
    }

    /// Unwraps a key at a server that sends these responses in turn. Status 0 closes the connection instead.
    async fn unwrap_with(responses: &[(u16, Value)]) -> Result<KeyBytes, KeyError> {
        let (server, transit, _token) = server_and_client("http").await;
        let serve = async {
            for (status, body) in responses.iter().cycle().take(10) {
                let mut stream = BufReader::new(server.accept().await.unwrap().0);
                stream.read_until(b'}', &mut Vec::new()).await.unwrap();
                if *status != 0 {
                    let response =
                        format!("HTTP/1.1 {status} X\r\nconnection: close\r\n\r\n{body}");
                    stream.write_all(response.as_bytes()).await.unwrap();
                }
            }
        };
        tokio::select! {
            result = transit.unwrap("transit/keys/a", b"wrapped") => result,
            () = serve => panic!("too many retries"),
        }
    }

    #[tokio::test(crate = "seeded")]
    async fn a_lost_key_is_told_from_an_outage() {
        let error = |text: &str| json!({ "errors": [text] });
        let cases = [
            (400, error("encryption key not found"), true),
            (404, error("no handler for route"), true),
            (404, json!({ "request_id": "1", "warnings": [] }), true),
            (500, error("crypto/rsa: decryption error"), true),
            (200, json!({}), false),
            (307, Value::Null, false),
            (400, error("error performing token check"), false),
            (403, error("permission denied"), false),
            (404, json!({ "message": "a proxy has no route" }), false),
            (500, error("internal error"), false),
            (503, error("Vault is sealed"), false),
        ];
        let checks = cases.map(|(status, body, is_lost)| async move {
            let error = unwrap_with(&[(status, body)]).await.unwrap_err();
            assert_eq!(matches!(error, KeyError::Missing(_)), is_lost, "{error}");
        });
        futures_util::future::join_all(checks).await;
    }

    #[tokio::test(crate = "seeded")]
    async fn a_transient_failure_is_retried() {
        for status in [0, 307, 412, 429, 500, 503] {
            let success = (200, json!({ "data": { "plaintext": "YQ==" } }));
            let key = unwrap_with(&[(status, Value::Null), success]).await;
            assert_eq!(*key.unwrap(), b"a");
        }
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_slow_handshake_gets_the_whole_timeout() {
        let (_silent, transit, _token) = server_and_client("https").await;
        let began = Instant::now();
        assert!(transit.post("path", &Value::Null).await.is_err());
        assert!(began.elapsed() >= TIMEOUT);
    }
}
