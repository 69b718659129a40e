//! gRPC channels to admin ports: TLS, the token, and finding a node that responds.
//!
//! The kernel accepts connections for a frozen process, so a node counts as reachable only after it responds to a probe.

use super::DEFAULT_TENANT;
use super::address::AdminAddress;
use super::context::Context as Chosen;
use super::port::{Protocol, connection_fault, protocol};
use anyhow::{Context, anyhow, bail};
use hikyaku_net::GrpcConnector;
use hikyaku_net::tls::system_roots;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::admin_client::AdminClient;
use hikyaku_text::{read_pem, read_text};
use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint};
use tonic::{Request, Status};
use zeroize::Zeroizing;

/// How long a node may take to accept a connection.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

/// How long a node may leave a handshake or a probe without a response before it counts as down.
pub const SILENCE_LIMIT: Duration = Duration::from_secs(15);

/// How long an address is tried alone before the next one is tried in parallel.
const HEAD_START: Duration = Duration::from_millis(500);

/// How long a request may take: a little longer than a graceful shutdown.
const RESPONSE_LIMIT: Duration = Duration::from_secs(170);

/// The largest response, in bytes: a thousand messages, or ten thousand queues.
const RESPONSE_BYTES_MAX: usize = 256 << 20;

pub type Client = AdminClient<InterceptedService<Channel, Bearer>>;

/// An admin port, with the credentials for it.
#[derive(Clone)]
pub struct AdminEndpoint {
    /// `HOST:PORT`.
    pub address: String,
    uses_tls: bool,
    endpoint: Endpoint,
    /// The CA file, if it can be read again: a long command may outlast a rotation of the CA.
    ca_file: Option<PathBuf>,
    token: Bearer,
}

/// Adds the token to each request.
#[derive(Clone)]
pub struct Bearer(Option<MetadataValue<Ascii>>);

impl Interceptor for Bearer {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = &self.0 {
            request
                .metadata_mut()
                .insert("authorization", token.clone());
        }
        Ok(request)
    }
}

impl AdminEndpoint {
    /// Parses the addresses. Reads the token and the CA file once for all of them, because they may be pipes.
    pub fn all(chosen: &Chosen, addresses: &[String]) -> anyhow::Result<Vec<Self>> {
        let token = Bearer(chosen.token_file.as_deref().map(token).transpose()?);
        let tls = chosen.ca_file.as_deref().map(tls).transpose()?;
        let endpoints = addresses.iter().map(|address| {
            let address = AdminAddress::parse(address, tls.is_some())?;
            let mut endpoint = Endpoint::from_shared(address.url())?.timeout(RESPONSE_LIMIT);
            if address.uses_tls {
                endpoint = endpoint.tls_config(tls.clone().unwrap_or_else(system_tls))?;
            }
            Ok(Self {
                address: address.authority,
                uses_tls: address.uses_tls,
                endpoint,
                ca_file: chosen
                    .ca_file
                    .clone()
                    .filter(|path| address.uses_tls && path.is_file()),
                token: token.clone(),
            })
        });
        endpoints.collect()
    }

    pub fn has_token(&self) -> bool {
        self.token.0.is_some()
    }

    /// Falls back to the first contents of the CA file if it has become unusable.
    fn with_current_ca(&self) -> Endpoint {
        let current = self.ca_file.as_deref().and_then(|path| tls(path).ok());
        current
            .and_then(|tls| self.endpoint.clone().tls_config(tls).ok())
            .unwrap_or_else(|| self.endpoint.clone())
    }

    async fn connect(&self) -> anyhow::Result<Client> {
        let address = &self.address;
        let connecting = async {
            let connector = GrpcConnector(CONNECT_LIMIT);
            let channel = self
                .with_current_ca()
                .connect_with_connector(connector)
                .await;
            let channel = channel.map_err(|error| {
                anyhow!(
                    "cannot reach {address}: {}",
                    connection_fault(&error, "--ca-file")
                )
            })?;
            let client = AdminClient::with_interceptor(channel, self.token.clone());
            match probe(&client).await {
                Ok(()) => Ok(client.max_decoding_message_size(RESPONSE_BYTES_MAX)),
                Err(status) => Err(self.diagnose(&status).await),
            }
        };
        let connected = timeout(SILENCE_LIMIT, connecting).await;
        connected.map_err(|_| {
            anyhow!("cannot reach {address}: it accepts connections but does not respond")
        })?
    }

    /// Explains a failed first request by the protocol that the port speaks.
    async fn diagnose(&self, status: &Status) -> anyhow::Error {
        let address = &self.address;
        match protocol(address).await {
            Protocol::Http => {
                anyhow!("{address} is the SQS port (listen); use the admin port (admin.listen)")
            }
            Protocol::Tls if !self.uses_tls => {
                anyhow!("{address} requires TLS; pass its CA certificate with --ca-file")
            }
            Protocol::Tls | Protocol::Other => anyhow!(
                "cannot reach {address}: {}",
                connection_fault(status, "--ca-file")
            ),
        }
    }
}

/// Connects to the first endpoint that responds, beginning at the index `first` and wrapping around. Returns its index.
pub async fn connect_any(
    endpoints: &[AdminEndpoint],
    first: usize,
) -> anyhow::Result<(usize, Client)> {
    let mut untried = (0..endpoints.len()).map(|offset| (first + offset) % endpoints.len());
    let mut attempts = JoinSet::new();
    let mut failures = Vec::new();
    loop {
        if let Some(index) = untried.next() {
            let endpoint = endpoints[index].clone();
            attempts.spawn(async move { endpoint.connect().await.map(|client| (index, client)) });
        }
        match timeout(HEAD_START, attempts.join_next()).await {
            Ok(Some(attempt)) => match attempt? {
                Ok(connected) => return Ok(connected),
                Err(error) => failures.push(error.to_string()),
            },
            Ok(None) => bail!("{}", failures.join("; ")),
            Err(_) => {}
        }
    }
}

/// Waits for any response from the node. Every release rejects this incomplete request without contacting other nodes.
pub async fn probe(client: &Client) -> Result<(), Status> {
    let request = wire::SqsRequest {
        tenant: DEFAULT_TENANT.to_owned(),
        action: "GetQueueUrl".to_owned(),
        input: "{}".into(),
    };
    match client.clone().sqs(request).await {
        Err(status) if is_transport_error(&status) => Err(status),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Whether the status describes a failed connection. One that the server sent has no source.
pub fn is_transport_error(status: &Status) -> bool {
    status.source().is_some()
}

/// Trusts the CAs of the operating system.
fn system_tls() -> ClientTlsConfig {
    ClientTlsConfig::new().trust_anchors(system_roots().roots)
}

fn token(path: &Path) -> anyhow::Result<MetadataValue<Ascii>> {
    let read = || format!("cannot read the admin token from {}", path.display());
    let text = read_text(path).with_context(read)?;
    let head = Zeroizing::new(format!("Bearer {}", text.trim()));
    let value = MetadataValue::try_from(head.as_str());
    let mut value = value.map_err(|_| {
        anyhow!(
            "{} must contain only the token, on one line",
            path.display()
        )
    })?;
    value.set_sensitive(true);
    Ok(value)
}

fn tls(path: &Path) -> anyhow::Result<ClientTlsConfig> {
    let read = || format!("cannot read CA certificates from {}", path.display());
    let authorities = read_pem(path).with_context(read)?;
    Ok(ClientTlsConfig::new().ca_certificate(Certificate::from_pem(&*authorities)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::crypto::aws_lc_rs;
    use rustls::{ServerConfig, ServerConnection};
    use std::fs;
    use std::net::TcpListener;
    use std::sync::Arc;

    #[tokio::test(crate = "seeded")]
    async fn a_new_connection_trusts_the_current_contents_of_the_ca_file() {
        let issue = || rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let (old, new) = (issue(), issue());
        let ca_file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&ca_file, old.cert.pem()).unwrap();
        let chosen = Chosen {
            ca_file: Some(ca_file.path().to_owned()),
            ..Chosen::default()
        };
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let endpoints = AdminEndpoint::all(&chosen, &[address]).unwrap();

        fs::write(&ca_file, new.cert.pem()).unwrap();
        let key = new.signing_key.serialize_der().try_into().unwrap();
        let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![new.cert.der().clone()], key)
            .unwrap();
        let handshake = tokio::task::spawn_blocking(move || {
            let mut server = ServerConnection::new(Arc::new(config)).unwrap();
            server.complete_io(&mut listener.accept().unwrap().0).ok();
            !server.is_handshaking()
        });
        let (completed, _) = tokio::join!(handshake, endpoints[0].connect());
        assert!(completed.unwrap());
    }
}
