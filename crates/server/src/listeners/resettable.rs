//! TCP connections that can all be closed at once, from outside the tasks that use them.

use hikyaku_tasks::Mutex;
use std::io::{self, IoSlice};
use std::net::Shutdown;
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::{Arc, MutexGuard, Weak};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// A set of open connections.
pub struct Connections(Mutex<Vec<Weak<Mutex<TcpStream>>>>);

/// A connection of such a set.
pub struct Resettable(Arc<Mutex<TcpStream>>);

impl Connections {
    pub const fn new() -> Self {
        Self(Mutex::new(Vec::new()))
    }

    /// Adds a connection until the result is dropped.
    pub fn add(&self, stream: TcpStream) -> Resettable {
        let stream = Arc::new(Mutex::new(stream));
        let mut all = lock(&self.0);
        if all.len() == all.capacity() {
            all.retain(|it| it.strong_count() > 0);
        }
        all.push(Arc::downgrade(&stream));
        Resettable(stream)
    }

    /// Closes every connection in both directions, and returns their number.
    pub fn close_all(&self) -> usize {
        let close = |stream: &Arc<Mutex<TcpStream>>| {
            let socket = lock(stream).as_fd().try_clone_to_owned()?;
            std::net::TcpStream::from(socket).shutdown(Shutdown::Both)
        };
        let all = lock(&self.0);
        let open = all.iter().filter_map(Weak::upgrade);
        open.filter(|stream| close(stream).is_ok()).count()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

impl AsyncRead for Resettable {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0)).poll_read(cx, buf)
    }
}

impl AsyncWrite for Resettable {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *lock(&self.0)).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *lock(&self.0)).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0)).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0)).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    #[tokio::test(crate = "seeded")]
    async fn both_ends_of_an_open_connection_see_it_closed() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let connections = Connections::new();
        let mut near = connections.add(TcpStream::connect(listener.local_addr()?).await?);
        let (mut far, _) = listener.accept().await?;
        drop(connections.add(TcpStream::connect(listener.local_addr()?).await?));

        assert_eq!(connections.close_all(), 1);
        assert_eq!(near.read(&mut [0]).await?, 0);
        assert_eq!(far.read(&mut [0]).await?, 0);
        Ok(())
    }
}
