//! Lets `q` quit a command that refreshes the screen. The terminal settings are restored on every exit and on Ctrl-Z.

use rustix::process::{Signal, getpgrp, getpid, kill_process};
use rustix::termios::{
    LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetpgrp, tcsetattr,
};
use std::io::{self, stdin};
use std::process;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

/// The interval between checks for a key. A blocking read could not be cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Shells report a process that a signal terminated as this plus the signal's number.
const EXIT_SIGNAL_BASE: i32 = 128;

/// Turns off line buffering and echo until it is dropped.
struct CbreakMode {
    original: Termios,
}

impl CbreakMode {
    fn enter() -> io::Result<Self> {
        let original = tcgetattr(stdin())?;
        let mut settings = original.clone();
        settings.local_modes -= LocalModes::ICANON | LocalModes::ECHO;
        settings.special_codes[SpecialCodeIndex::VMIN] = 1;
        tcsetattr(stdin(), OptionalActions::Now, &settings)?;
        Ok(Self { original })
    }
}

impl Drop for CbreakMode {
    fn drop(&mut self) {
        // This fails only if the terminal is gone.
        let _ = tcsetattr(stdin(), OptionalActions::Now, &self.original);
    }
}

/// Returns when `q` is pressed, and exits the process on a terminating signal. Standard input must be a terminal.
pub async fn wait_for_quit() -> io::Result<()> {
    let listen = |it: Signal| signal(SignalKind::from_raw(it.as_raw()));
    let (mut interrupt, mut terminate) = (listen(Signal::INT)?, listen(Signal::TERM)?);
    let (mut hangup, mut quit) = (listen(Signal::HUP)?, listen(Signal::QUIT)?);
    let mut suspend = listen(Signal::TSTP)?;
    let mut mode = None;
    let received = loop {
        // A background job is stopped if it touches the terminal.
        let is_background = tcgetpgrp(stdin()).is_ok_and(|group| group != getpgrp());
        if !is_background {
            if mode.is_none() {
                mode = Some(CbreakMode::enter()?);
            }
            if is_quit_pressed()? {
                return Ok(());
            }
        }
        tokio::select! {
            _ = interrupt.recv() => break Signal::INT,
            _ = terminate.recv() => break Signal::TERM,
            _ = hangup.recv() => break Signal::HUP,
            _ = quit.recv() => break Signal::QUIT,
            _ = suspend.recv() => {
                mode = None;
                kill_process(getpid(), Signal::STOP)?;
            }
            () = sleep(POLL_INTERVAL) => {}
        }
    };
    drop(mode);
    process::exit(EXIT_SIGNAL_BASE + received.as_raw())
}

fn is_quit_pressed() -> io::Result<bool> {
    for _ in 0..rustix::io::ioctl_fionread(stdin())? {
        let mut key = [0];
        rustix::io::read(stdin(), &mut key)?;
        if key.eq_ignore_ascii_case(b"q") {
            return Ok(true);
        }
    }
    Ok(false)
}
