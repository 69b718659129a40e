//! A stream with timeouts for slow clients and a limit on what they send before they are authenticated.
//!
//! There is a timeout for the head of a request, from the start of the connection or the first byte of the head;
//! for its body, between two bytes and as a whole; for an unused connection; and for a client that does not read
//! its answer. A connection without an authenticated request may be unused only for as long as a head may take.
//! While a request is answered there is no timeout for reading, however long a poll lasts: the action has its
//! own limits.
//!
//! Timers run only while the server waits for the client.
//!
//! A client that was answered before it had sent its whole request may go on sending, and would lose the answer
//! if the connection were closed at once. Such a connection stays open: what still arrives is read and discarded,
//! for as long as a body may stall.

use std::future::{Future, poll_fn};
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, MutexGuard};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hikyaku_cluster::ReceiveGuard;
use hikyaku_tasks::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};

use crate::config::GatewayLimits;
use crate::limits::pre_auth_memory::{MemoryPermit, PreAuthMemory};

/// What the server waits for: each has its own timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wait {
    /// The head of a request that has begun, or of the connection's first.
    Head,
    /// The body of a request.
    Body,
    /// The next request.
    Idle,
    /// Nothing from the client: the request is being answered.
    Nothing,
}

/// How far a connection is, shared between its stream and the handler of its requests.
#[derive(Clone)]
pub(crate) struct Phase(Arc<Shared>);

struct Shared {
    /// The [`Wait`] in the lower bits, and above them the number of changes: the stream notices a new wait
    /// of the same kind by it.
    word: AtomicU64,
    must_finish: AtomicBool,
    /// The receives whose response is not written yet. They are undone if the connection ends first.
    unwritten: Mutex<Vec<ReceiveGuard>>,
    /// Locked by the connection's own task alone, so never contended.
    pre_auth: Mutex<PreAuthState>,
}

/// What a connection has used before its requests were authenticated.
struct PreAuthState {
    permit: MemoryPermit,
    /// Whether any request of this connection was authenticated.
    authenticated: bool,
    /// Whether the current request is authenticated; its bytes are no longer counted here.
    request_authenticated: bool,
    /// Whether the limit for unauthenticated requests was reached by this connection.
    is_out_of_memory: bool,
    /// Whether the client may still be sending a body that is not read.
    unread_body: bool,
}

const WAIT_BITS: u32 = 2;

/// How many bytes of an unread body are discarded in one read.
const DISCARD_BUFFER_BYTES: usize = 8 << 10;

impl Phase {
    /// The phase of a new connection, which waits for the head of its first request.
    pub(crate) fn new(pre_auth_memory: &PreAuthMemory) -> Self {
        Self(Arc::new(Shared {
            word: AtomicU64::new(0),
            must_finish: AtomicBool::new(false),
            unwritten: Mutex::default(),
            pre_auth: Mutex::new(PreAuthState {
                permit: pre_auth_memory.permit(),
                authenticated: false,
                request_authenticated: false,
                is_out_of_memory: false,
                unread_body: false,
            }),
        }))
    }

    /// The head of a request is complete.
    pub(crate) fn head_read(&self) {
        // A client that pipelines requests may get the previous response without a complete flush.
        self.confirm_receives();
        self.change(Wait::Body);
    }

    /// Keeps the guards of the current request's receives until its response is written.
    pub(crate) fn confirm_after_flush(&self, guards: Vec<ReceiveGuard>) {
        *self.0.unwritten.lock() = guards;
    }

    fn confirm_receives(&self) {
        let guards = std::mem::take(&mut *self.0.unwritten.lock());
        guards.into_iter().for_each(ReceiveGuard::confirm);
    }

    /// A request is complete and is being answered.
    pub(crate) fn request_read(&self) {
        self.change(Wait::Nothing);
    }

    /// The current request is authenticated: its bytes no longer count towards the limit.
    pub(crate) fn authenticated(&self) {
        let mut pre_auth = self.pre_auth();
        pre_auth.authenticated = true;
        pre_auth.request_authenticated = true;
        pre_auth.permit.release();
    }

    /// The current request is complete and counts in the memory for bodies, so it no longer counts here.
    pub(crate) fn release_pre_auth_memory(&self) {
        self.pre_auth().permit.release();
    }

    /// Whether any request of this connection was authenticated.
    pub(crate) fn is_authenticated(&self) -> bool {
        self.pre_auth().authenticated
    }

    /// Whether the connection waits for the head of a request.
    pub(crate) fn awaits_request(&self) -> bool {
        matches!(self.now().0, Wait::Head | Wait::Idle)
    }

    /// Whether that would be the connection's first request.
    pub(crate) fn awaits_first_request(&self) -> bool {
        self.0.word.load(Ordering::Relaxed) == 0
    }

    /// Whether the client has yet to send the rest of a request.
    pub(crate) fn is_reading_request(&self) -> bool {
        matches!(self.now().0, Wait::Head | Wait::Body)
    }

    /// A request is answered before its body was read. The connection closes after the answer.
    pub(crate) fn leave_body_unread(&self) {
        self.pre_auth().unread_body = true;
    }

    /// Whether a request was answered before its body was read.
    pub(crate) fn has_unread_body(&self) -> bool {
        self.pre_auth().unread_body
    }

    /// Makes the current request run to its end, even if the client disconnects.
    pub(crate) fn require_finish(&self) {
        self.0.must_finish.store(true, Ordering::Relaxed);
    }

    /// Whether a request is in progress that has to run to its end.
    pub(crate) fn must_finish(&self) -> bool {
        self.0.must_finish.load(Ordering::Relaxed)
    }

    /// An answer is complete.
    pub(crate) fn answered(&self) {
        self.0.must_finish.store(false, Ordering::Relaxed);
        let mut pre_auth = self.pre_auth();
        pre_auth.request_authenticated = false;
        // The read buffer of a connection that was never authenticated still counts.
        if pre_auth.authenticated {
            pre_auth.permit.release();
        }
        drop(pre_auth);
        self.change(Wait::Idle);
    }

    /// Whether the connection ends because unauthenticated requests take too much memory.
    pub(crate) fn is_out_of_memory(&self) -> bool {
        self.pre_auth().is_out_of_memory
    }

    /// Counts bytes of a request that is not authenticated yet.
    fn count(&self, bytes: usize) -> io::Result<()> {
        let mut pre_auth = self.pre_auth();
        if pre_auth.request_authenticated {
            return Ok(());
        }
        let counted = pre_auth.permit.count(bytes);
        pre_auth.is_out_of_memory |= counted.is_err();
        counted.map_err(io::Error::other)
    }

    fn pre_auth(&self) -> MutexGuard<'_, PreAuthState> {
        self.0.pre_auth.lock()
    }

    // Only the connection's task changes the phase, so load and store need not be atomic together.
    fn change(&self, wait: Wait) {
        let changes = (self.0.word.load(Ordering::Relaxed) >> WAIT_BITS) + 1;
        let number = match wait {
            Wait::Head => 0,
            Wait::Body => 1,
            Wait::Idle => 2,
            Wait::Nothing => 3,
        };
        let word = changes << WAIT_BITS | number;
        self.0.word.store(word, Ordering::Relaxed);
    }

    /// The current wait, and a number that is different for each wait.
    fn now(&self) -> (Wait, u64) {
        let word = self.0.word.load(Ordering::Relaxed);
        let wait = match word & ((1 << WAIT_BITS) - 1) {
            0 => Wait::Head,
            1 => Wait::Body,
            2 => Wait::Idle,
            _ => Wait::Nothing,
        };
        (wait, word)
    }
}

/// How long each wait may last.
struct Timeouts {
    head: Duration,
    body_stall: Duration,
    request: Duration,
    idle: Duration,
    write: Duration,
}

/// A client's stream with timeouts.
pub(crate) struct TimeoutStream<Io> {
    io: Io,
    phase: Phase,
    timeouts: Timeouts,
    /// When the current request began.
    begun: Instant,
    /// The first byte of the connection, until it is read again.
    first: Option<u8>,
    reading: Timer,
    /// The number of the wait that `reading` was set for.
    timed_wait: Option<u64>,
    writing: Timer,
    /// Whether `writing` was set since the client last read something.
    write_timed: bool,
    /// Whether the sending side is closed.
    shut: bool,
}

impl<Io> TimeoutStream<Io> {
    /// Wraps a new connection.
    pub(crate) fn new(io: Io, phase: Phase, limits: &GatewayLimits) -> Self {
        Self {
            io,
            phase,
            timeouts: Timeouts {
                head: limits.header_timeout,
                body_stall: limits.body_stall_timeout,
                request: limits.read_timeout,
                idle: limits.idle_timeout,
                write: limits.write_timeout,
            },
            begun: Instant::now(),
            first: None,
            reading: Timer::default(),
            timed_wait: None,
            writing: Timer::default(),
            write_timed: false,
            shut: false,
        }
    }

    /// Notes that bytes arrived, and counts them.
    fn received(&mut self, bytes: usize) -> io::Result<()> {
        if bytes == 0 {
            return Ok(()); // The client closed its sending side.
        }
        match self.phase.now().0 {
            Wait::Idle => {
                self.begun = Instant::now();
                self.phase.change(Wait::Head);
            }
            // The stall timeout starts again.
            Wait::Body => self.timed_wait = None,
            Wait::Head | Wait::Nothing => {}
        }
        self.phase.count(bytes)
    }

    /// Whether the timeout of the current wait has passed.
    fn read_timed_out(&mut self, cx: &mut Context<'_>) -> bool {
        let (wait, number) = self.phase.now();
        if wait == Wait::Nothing {
            if self.timed_wait.take().is_some() {
                // The timer of the body would wake a long poll for nothing. Unlike a removal, a later deadline takes no lock.
                self.reading.set(self.begun + self.timeouts.idle);
            }
            return false;
        }
        if self.timed_wait != Some(number) {
            self.timed_wait = Some(number);
            let deadline = self.deadline(wait);
            self.reading.set(deadline);
        }
        self.reading.poll_elapsed(cx).is_ready()
    }

    /// The deadline of a wait that begins now.
    fn deadline(&self, wait: Wait) -> Instant {
        let now = Instant::now();
        match wait {
            Wait::Head => self.begun + self.timeouts.head,
            Wait::Body => {
                let whole = self.begun + self.timeouts.request;
                whole.min(now + self.timeouts.body_stall)
            }
            Wait::Idle if self.phase.pre_auth().authenticated => now + self.timeouts.idle,
            Wait::Idle => now + self.timeouts.head,
            Wait::Nothing => unreachable!("nothing is waited for"),
        }
    }

    fn write_outcome<T>(
        &mut self,
        cx: &mut Context<'_>,
        outcome: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if outcome.is_ready() {
            self.write_timed = false;
            return outcome;
        }
        if !self.write_timed {
            self.write_timed = true;
            self.writing.set(Instant::now() + self.timeouts.write);
        }
        match self.writing.poll_elapsed(cx) {
            Poll::Ready(()) => Poll::Ready(Err(io::ErrorKind::TimedOut.into())),
            Poll::Pending => Poll::Pending,
        }
    }
}

impl<Io: AsyncRead + Unpin> TimeoutStream<Io> {
    /// Waits for the connection's first byte and keeps it for the next read: a connection without one needs no
    /// buffer. False if the client closes the connection or sends nothing in time.
    pub(crate) async fn wait_for_first_byte(&mut self) -> bool {
        let mut byte = [0];
        let read = poll_fn(|cx| {
            let mut buffer = ReadBuf::new(&mut byte);
            let read = ready!(Pin::new(&mut *self).poll_read(cx, &mut buffer));
            Poll::Ready(read.is_ok() && !buffer.filled().is_empty())
        });
        let has_byte = read.await;
        self.first = has_byte.then_some(byte[0]);
        has_byte
    }
}

impl<Io: AsyncRead + Unpin> AsyncRead for TimeoutStream<Io> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // The first byte comes together with those behind it, because hyper would double its buffer for a second read.
        let first = self.first.take();
        if let Some(byte) = first {
            buffer.put_slice(&[byte]);
        }
        let before = buffer.filled().len();
        match Pin::new(&mut self.io).poll_read(cx, buffer) {
            Poll::Ready(Ok(())) => Poll::Ready(self.received(buffer.filled().len() - before)),
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Pending if first.is_some() => Poll::Ready(Ok(())),
            Poll::Pending if self.read_timed_out(cx) => {
                Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
            }
            Poll::Pending => Poll::Pending,
        }
    }
}

impl<Io: AsyncRead + AsyncWrite + Unpin> TimeoutStream<Io> {
    /// Reads and discards the rest of a body until the client closes the connection or the time is over.
    fn poll_discard(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let mut bytes = [0; DISCARD_BUFFER_BYTES];
        loop {
            let mut buffer = ReadBuf::new(&mut bytes);
            match Pin::new(&mut self.io).poll_read(cx, &mut buffer) {
                Poll::Ready(Ok(())) if !buffer.filled().is_empty() => {}
                Poll::Ready(_) => return Poll::Ready(()),
                Poll::Pending => return self.reading.poll_elapsed(cx),
            }
            if self.reading.poll_elapsed(cx).is_ready() {
                return Poll::Ready(());
            }
        }
    }
}

impl<Io: AsyncRead + AsyncWrite + Unpin> AsyncWrite for TimeoutStream<Io> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.io).poll_write(cx, bytes);
        self.write_outcome(cx, outcome)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.io).poll_write_vectored(cx, parts);
        self.write_outcome(cx, outcome)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.io).poll_flush(cx);
        // hyper flushes the stream only after it has written its whole buffer.
        if matches!(outcome, Poll::Ready(Ok(()))) && self.phase.now().0 != Wait::Nothing {
            self.phase.confirm_receives();
        }
        if outcome.is_ready() {
            // hyper began to read the next request while this one was answered, and does not poll the read
            // again before bytes arrive. So the idle timeout is started here; the read reports it when it
            // has passed.
            let _ = self.read_timed_out(cx);
        }
        self.write_outcome(cx, outcome)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.shut {
            let outcome = Pin::new(&mut self.io).poll_shutdown(cx);
            ready!(self.write_outcome(cx, outcome))?;
            self.shut = true;
            let deadline = Instant::now() + self.timeouts.body_stall;
            self.reading.set(deadline);
        }
        if self.phase.has_unread_body() {
            ready!(self.poll_discard(cx));
        }
        Poll::Ready(Ok(()))
    }
}

/// A timer that is created on first use and then reused.
#[derive(Default)]
struct Timer(Option<Pin<Box<Sleep>>>);

impl Timer {
    fn set(&mut self, deadline: Instant) {
        match &mut self.0 {
            Some(sleep) => sleep.as_mut().reset(deadline),
            None => self.0 = Some(Box::pin(tokio::time::sleep_until(deadline))),
        }
    }

    fn poll_elapsed(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match &mut self.0 {
            Some(sleep) => sleep.as_mut().poll(cx),
            None => Poll::Pending,
        }
    }
}

#[cfg(test)]
mod tests;
