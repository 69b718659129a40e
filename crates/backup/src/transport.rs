//! The HTTP client of an S3 location: time limits, retries, and notes about them.
//!
//! It replaces the retries of `object_store`, which are silent, can end within seconds, and do not cover the body of a listing.
//! Every request of this crate is idempotent, and every response is small enough for memory. A retry keeps its signature,
//! which S3 accepts for 15 minutes.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::TryStreamExt;
use futures_util::future::BoxFuture;
use http::{Response, StatusCode};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
use object_store::{Certificate, ClientOptions};
use tokio::time::{Instant, sleep, timeout};

/// How long a request to the store or the cluster is retried: a long command should outlast the restart of a server.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// The pause before a retry doubles between these.
const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The least time between two notes: concurrent requests fail together.
const NOTE_INTERVAL: Duration = Duration::from_secs(15);

/// The limits of an attempt. A short one notices a lost request early; after a timeout, the link may just be slow.
const FAST: Limit = Limit {
    silence_seconds: 15,
    upload_bytes_per_second: 256 << 10,
};
const SLOW: Limit = Limit {
    silence_seconds: 60,
    upload_bytes_per_second: 20 << 10,
};

/// Errors of S3 and STS that have a status of 4xx although a retry can succeed.
const TRANSIENT_CODES: [&str; 7] = [
    "RequestTimeout",
    "IncompleteBody",
    "OperationAborted",
    "Throttling",
    "ThrottlingException",
    "KMS.ThrottlingException",
    "IDPCommunicationError",
];

/// Makes the clients for S3 and for the services that issue its credentials.
#[derive(Debug)]
pub(crate) struct RetryingConnector {
    pub note: fn(&str),
    /// CAs to trust besides the system's.
    pub authorities: Vec<Certificate>,
}

#[derive(Debug)]
struct RetryingClient {
    client: HttpClient,
    note: fn(&str),
    noted_at: Mutex<Option<Instant>>,
    /// Whether a response has needed more than [`FAST`] allows.
    is_slow: AtomicBool,
}

#[derive(Clone, Copy)]
struct Limit {
    silence_seconds: u64,
    upload_bytes_per_second: u64,
}

enum Failure {
    Transient(String),
    TimedOut,
    Permanent(String),
}

impl HttpConnector for RetryingConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let authorities = self.authorities.iter().cloned();
        let options = authorities.fold(options.clone(), ClientOptions::with_root_certificate);
        let client = ReqwestConnector::default().connect(&options)?;
        Ok(HttpClient::new(RetryingClient::new(client, self.note)))
    }
}

impl HttpService for RetryingClient {
    fn call<'a, 'future>(
        &'a self,
        request: HttpRequest,
    ) -> BoxFuture<'future, Result<HttpResponse, HttpError>>
    where
        'a: 'future,
        Self: 'future,
    {
        Box::pin(async move {
            match self.send(request).await {
                Ok(response) => Ok(response.map(Into::into)),
                Err(cause) => Err(HttpError::new_boxed(HttpErrorKind::Unknown, cause.into())),
            }
        })
    }
}

impl RetryingClient {
    fn new(client: HttpClient, note: fn(&str)) -> Self {
        Self {
            client,
            note,
            noted_at: Mutex::new(None),
            is_slow: AtomicBool::new(false),
        }
    }

    /// Patience begins with the first failure, so that even the longest attempt is repeated.
    async fn send(&self, request: HttpRequest) -> Result<Response<Bytes>, String> {
        let mut limit = match self.is_slow.load(Ordering::Relaxed) {
            true => SLOW,
            false => FAST,
        };
        let (mut failing_since, mut pause) = (None, PAUSE_MIN);
        loop {
            let cause = match self.attempt(request.clone(), limit).await {
                Ok(response) => return Ok(response),
                Err(Failure::Permanent(cause)) => return Err(cause),
                Err(Failure::Transient(cause)) => cause,
                Err(Failure::TimedOut) => {
                    limit = SLOW;
                    "timed out".to_owned()
                }
            };
            let failing_for = failing_since.get_or_insert_with(Instant::now).elapsed();
            if failing_for >= PATIENCE {
                return Err(format!(
                    "{cause}; gave up after {} s",
                    failing_for.as_secs()
                ));
            }
            self.note_retry(&request, &cause, PATIENCE.as_secs() - failing_for.as_secs());
            sleep(pause.mul_f64(0.5 + fastrand::f64() / 2.0)).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    }

    async fn attempt(
        &self,
        request: HttpRequest,
        limit: Limit,
    ) -> Result<Response<Bytes>, Failure> {
        let (started, upload_bytes) = (Instant::now(), request.body().content_length());
        let response = limit
            .wait(upload_bytes, self.client.execute(request))
            .await?;
        if response.status().is_success() && started.elapsed() > FAST.duration(upload_bytes) {
            self.is_slow.store(true, Ordering::Relaxed);
        }
        let (head, body) = response.into_parts();
        let (mut chunks, mut body) = (body.bytes_stream(), BytesMut::new());
        while let Some(chunk) = limit.wait(0, chunks.try_next()).await? {
            body.extend_from_slice(&chunk);
        }
        match Failure::of_response(head.status, &body) {
            Some(failure) => Err(failure),
            None => Ok(Response::from_parts(head, body.freeze())),
        }
    }

    /// Names only the host: the query of a request for credentials holds a token.
    fn note_retry(&self, request: &HttpRequest, cause: &str, remaining_seconds: u64) {
        let mut noted_at = self.noted_at.lock().unwrap_or_else(PoisonError::into_inner);
        if noted_at.is_none_or(|at| at.elapsed() >= NOTE_INTERVAL) {
            *noted_at = Some(Instant::now());
            let (method, host) = (request.method(), request.uri().host().unwrap_or_default());
            (self.note)(&format!(
                "cannot access the backup location: {method} to {host}: {cause}; retrying for up to {remaining_seconds} s"
            ));
        }
    }
}

impl Limit {
    fn duration(self, upload_bytes: usize) -> Duration {
        Duration::from_secs(
            self.silence_seconds + upload_bytes as u64 / self.upload_bytes_per_second,
        )
    }

    async fn wait<T>(
        self,
        upload_bytes: usize,
        step: impl Future<Output = Result<T, HttpError>>,
    ) -> Result<T, Failure> {
        match timeout(self.duration(upload_bytes), step).await {
            Ok(result) => result.map_err(|error| Failure::of_connection(&error)),
            Err(_) => Err(Failure::TimedOut),
        }
    }
}

impl Failure {
    fn of_connection(mut error: &dyn std::error::Error) -> Self {
        while let Some(source) = error.source() {
            error = source;
        }
        let cause = error.to_string();
        match cause.contains("invalid peer certificate") {
            true => Self::Permanent(format!(
                "{cause}; check the endpoint, and AWS_CA_BUNDLE or SSL_CERT_FILE"
            )),
            false => Self::Transient(cause),
        }
    }

    /// `None` for a response that is left to `object_store`.
    fn of_response(status: StatusCode, body: &[u8]) -> Option<Self> {
        if status.is_success() {
            return None;
        }
        let body = String::from_utf8_lossy(body);
        let has_code = |code: &str| body.contains(&format!("<Code>{code}</Code>"));
        if matches!(status.as_u16(), 408 | 429 | 500 | 502..=504 | 520..=599) {
            return Some(Self::Transient(status.to_string()));
        }
        if let Some(code) = TRANSIENT_CODES.into_iter().find(|code| has_code(code)) {
            return Some(Self::Transient(code.to_owned()));
        }
        let explained = [
            // `object_store` takes every 404 for a missing object, which a restore may skip.
            ("NoSuchBucket", "the bucket does not exist"),
            ("PermanentRedirect", "set AWS_REGION to the bucket's region"),
            (
                "RequestTimeTooSkewed",
                "this machine's clock differs from the store's",
            ),
        ];
        let (code, advice) = explained.into_iter().find(|(code, _)| has_code(code))?;
        Some(Self::Permanent(format!("{code}: {advice}")))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use super::*;

    const HOUR_SECONDS: u64 = 3_600;

    /// The delay in seconds, the status and the error code of each response. The last one repeats.
    #[derive(Debug)]
    struct Script(Vec<(u64, u16, &'static str)>, AtomicUsize);

    impl HttpService for Script {
        fn call<'a, 'future>(
            &'a self,
            _: HttpRequest,
        ) -> BoxFuture<'future, Result<HttpResponse, HttpError>>
        where
            'a: 'future,
            Self: 'future,
        {
            let position = self.1.fetch_add(1, Ordering::Relaxed).min(self.0.len() - 1);
            let (seconds, status, code) = self.0[position];
            Box::pin(async move {
                sleep(Duration::from_secs(seconds)).await;
                let body = format!("<Error><Code>{code}</Code></Error>");
                Ok(Response::builder()
                    .status(status)
                    .body(body.into())
                    .unwrap())
            })
        }
    }

    fn client(responses: &[(u64, u16, &'static str)]) -> RetryingClient {
        let script = Script(responses.to_vec(), AtomicUsize::new(0));
        RetryingClient::new(HttpClient::new(script), |_| ())
    }

    /// The status, and the simulated seconds that it took.
    async fn put_pack(client: &RetryingClient) -> (Result<u16, String>, u64) {
        let started = Instant::now();
        let response = client
            .send(HttpRequest::new(vec![0_u8; 4 << 20].into()))
            .await;
        (
            response.map(|response| response.status().as_u16()),
            started.elapsed().as_secs(),
        )
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn an_outage_is_retried_for_two_minutes() {
        let (result, seconds) = put_pack(&client(&[(0, 503, "SlowDown")])).await;
        assert!(
            result
                .unwrap_err()
                .contains("503 Service Unavailable; gave up")
        );
        assert!((120..=125).contains(&seconds), "{seconds}");
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_request_without_a_response_is_repeated_but_not_for_ever() {
        let lost = (HOUR_SECONDS, 200, "");
        assert_eq!(
            put_pack(&client(&[lost, (0, 200, "")])).await,
            (Ok(200), 31)
        );
        let (result, _) = put_pack(&client(&[lost])).await;
        assert!(result.unwrap_err().contains("timed out"));
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_slow_link_loses_only_its_first_upload() {
        let client = client(&[(200, 200, "")]);
        assert_eq!(put_pack(&client).await, (Ok(200), 231));
        assert_eq!(put_pack(&client).await, (Ok(200), 200));
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn only_transient_errors_are_retried() {
        for (status, code, expected) in [
            (500, "InternalError", Some(200)),
            (429, "", Some(200)),
            (400, "RequestTimeout", Some(200)),
            (409, "OperationAborted", Some(200)),
            (403, "AccessDenied", Some(403)),
            (404, "NoSuchKey", Some(404)),
            (501, "NotImplemented", Some(501)),
            (404, "NoSuchBucket", None),
            (403, "RequestTimeTooSkewed", None),
        ] {
            let (result, _) = put_pack(&client(&[(0, status, code), (0, 200, "")])).await;
            assert_eq!(result.ok(), expected, "{status} {code}");
        }
    }
}
