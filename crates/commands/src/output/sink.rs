//! Standard output for data that is deleted once it is written.
//!
//! A successful `write` only means that the kernel has buffered the bytes. So a file is also synced, and a pipe is
//! watched until its reader has emptied it.

use super::note;
use std::fs::File;
use std::io::{self, ErrorKind, Write, stdout};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::sync::Arc;
use std::thread;
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::unix::pipe;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

/// The shortest and the longest interval between checks of a pipe. No event reports that a pipe is empty.
const POLL_MIN: Duration = Duration::from_millis(1);
const POLL_MAX: Duration = Duration::from_millis(50);

/// An unbuffered output that confirms each record.
pub struct Sink {
    file: Arc<File>,
    is_regular_file: bool,
    /// The same output if it is a pipe; only used to watch the reader.
    pipe: Option<pipe::Sender>,
    reader_timeout: Option<Duration>,
}

impl Sink {
    /// Opens standard output. If the reader of a pipe has read nothing after `reader_timeout`, all output counts as written.
    pub fn stdout(reader_timeout: Option<Duration>) -> io::Result<Self> {
        Self::new(stdout(), reader_timeout)
    }

    fn new(output: impl AsFd, reader_timeout: Option<Duration>) -> io::Result<Self> {
        let file = File::from(output.as_fd().try_clone_to_owned()?);
        let file_type = file.metadata()?.file_type();
        // The checked constructor would make the pipe non-blocking for every process that shares it.
        let watch = || pipe::Sender::from_file_unchecked(file.try_clone()?);
        Ok(Self {
            pipe: file_type.is_fifo().then(watch).transpose()?,
            is_regular_file: file_type.is_file(),
            file: Arc::new(file),
            reader_timeout,
        })
    }

    /// Writes whole lines. Fails with `BrokenPipe` if the reader exits before it has read the last one.
    pub async fn write(&mut self, record: &str) -> io::Result<()> {
        // `head` reads all that is available and discards the excess, so the last line is offered separately.
        let line_break = record.strip_suffix('\n').and_then(|it| it.rfind('\n'));
        let line_break = line_break.filter(|_| self.pipe.is_some());
        let (first_lines, last_line) = record.split_at(line_break.map_or(0, |at| at + 1));
        for part in [first_lines, last_line] {
            if !part.is_empty() {
                self.write_through(part.to_owned()).await?;
                self.wait_for_reader(part.len() as u64).await?;
            }
        }
        Ok(())
    }

    /// Fails with `BrokenPipe` if the output is a pipe without a reader.
    pub async fn check_open(&self) -> io::Result<()> {
        match &self.pipe {
            Some(pipe) if closes_within(pipe, POLL_MIN).await => Err(ErrorKind::BrokenPipe.into()),
            Some(_) | None => Ok(()),
        }
    }

    async fn write_through(&self, text: String) -> io::Result<()> {
        let (file, is_regular_file) = (Arc::clone(&self.file), self.is_regular_file);
        let write = move || {
            (&*file).write_all(text.as_bytes())?;
            match is_regular_file.then(|| file.sync_data()) {
                // Some file systems cannot sync.
                Some(Err(error))
                    if !matches!(
                        error.kind(),
                        ErrorKind::InvalidInput | ErrorKind::Unsupported
                    ) =>
                {
                    Err(error)
                }
                Some(_) | None => Ok(()),
            }
        };
        let (sender, written) = oneshot::channel();
        // Not `spawn_blocking`: after Ctrl-C the runtime would wait for a write that a stalled reader blocks.
        thread::Builder::new().spawn(move || sender.send(write()))?;
        written.await.map_err(io::Error::other)?
    }

    async fn wait_for_reader(&mut self, written_bytes: u64) -> io::Result<()> {
        let Some(pipe) = &self.pipe else {
            return Ok(());
        };
        let (started, mut interval, mut is_closed) = (Instant::now(), POLL_MIN, false);
        loop {
            let unread_bytes = rustix::io::ioctl_fionread(pipe)?;
            if unread_bytes < written_bytes {
                // A reader that has started does not wait for our exit, but may take long for each line.
                self.reader_timeout = None;
            }
            if unread_bytes == 0 {
                break;
            }
            if is_closed {
                return Err(ErrorKind::BrokenPipe.into());
            }
            if self
                .reader_timeout
                .is_some_and(|it| started.elapsed() >= it)
            {
                note(
                    "warning: the output has not been read yet; its messages are deleted because the pipe is still open",
                );
                self.pipe = None;
                break;
            }
            is_closed = closes_within(pipe, interval).await;
            interval = (interval * 2).min(POLL_MAX);
        }
        Ok(())
    }
}

async fn closes_within(pipe: &pipe::Sender, limit: Duration) -> bool {
    timeout(limit, pipe.ready(Interest::ERROR)).await.is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(crate = "seeded")]
    async fn a_parent_that_reads_only_after_our_exit_gets_the_output() {
        let (reader, writer) = io::pipe().unwrap();
        let mut sink = Sink::new(writer, Some(POLL_MIN)).unwrap();
        sink.write("one\ntwo\n").await.unwrap();
        drop(sink);
        assert_eq!(io::read_to_string(reader).unwrap(), "one\ntwo\n");
    }

    #[tokio::test(crate = "seeded")]
    async fn a_reader_that_has_started_has_no_timeout() {
        let (mut reader, mut writer) = io::pipe().unwrap();
        writer.write_all(b"one\ntwo\n").unwrap();
        io::Read::read_exact(&mut reader, &mut [0; 4]).unwrap();
        let mut sink = Sink::new(writer, Some(Duration::ZERO)).unwrap();
        let mut waiting = std::pin::pin!(sink.wait_for_reader(8));
        let is_waiting = std::future::poll_fn(|context| {
            std::task::Poll::Ready(waiting.as_mut().poll(context).is_pending())
        });
        assert!(is_waiting.await);
        io::Read::read_exact(&mut reader, &mut [0; 4]).unwrap();
        waiting.await.unwrap();
    }
}
