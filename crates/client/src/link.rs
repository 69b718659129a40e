//! One HTTP/1.1 connection, which is kept alive and opened again when it broke.

use std::io::ErrorKind;
use std::sync::Arc;

use bytes::Bytes;
use hikyaku_net::{Endpoint, HttpConnection};
use http::{Request, response};
use http_body_util::Full;

use crate::error::CallError;

/// An endpoint, and the connection to it.
pub(crate) struct Link {
    pub(crate) endpoint: Arc<Endpoint>,
    /// A call takes the connection, so the response to a cancelled call never reaches the next one.
    idle: Option<HttpConnection>,
}

impl Link {
    pub(crate) fn new(endpoint: Arc<Endpoint>) -> Self {
        Self {
            endpoint,
            idle: None,
        }
    }

    pub(crate) async fn exchange(
        &mut self,
        mut request: Request<Full<Bytes>>,
    ) -> Result<(response::Parts, Bytes), CallError> {
        // The server may have closed the idle connection. A new one is then the second and last attempt.
        loop {
            let (mut connection, is_new) = match self.idle.take() {
                Some(connection) => (connection, false),
                None => {
                    let stream = self.endpoint.connect().await.map_err(CallError::Connect)?;
                    (HttpConnection::open(stream).await?, true)
                }
            };
            match connection.exchange(request).await {
                Ok(response) => {
                    self.idle = Some(connection);
                    return Ok(response);
                }
                Err(error) => request = *error.unsent.ok_or(error.cause)?,
            }
            if is_new {
                return Err(CallError::Connect(ErrorKind::ConnectionReset.into()));
            }
        }
    }
}
