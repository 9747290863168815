//! Shutdown signals.

use std::sync::OnceLock;
use std::time::Duration;

#[cfg(unix)]
use tokio::signal::unix::{Signal, SignalKind, signal};
#[cfg(windows)]
use tokio::signal::windows;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::shutdown_request::requested_of_node;

/// Becomes `true` when the program has to stop, if it runs under
/// [`#[noex::main]`](macro@crate::main). Created when it is first used.
static STOPPING: OnceLock<watch::Sender<bool>> = OnceLock::new();

fn stopping() -> &'static watch::Sender<bool> {
    STOPPING.get_or_init(|| watch::Sender::new(false))
}

/// Waits until the program is asked to shut down. This happens on SIGTERM or SIGINT, when
/// [`request_shutdown`](crate::request_shutdown) is called, or when a supervisor that has no parent
/// gives up restarting its children.
///
/// On Windows, the signals are Ctrl+C, Ctrl+Break, closing the console, and system shutdown. In the
/// last two cases, Windows itself terminates the program within about 5 s.
///
/// Under [`#[noex::main]`](macro@crate::main), the body of `main` has 5 s to return once the
/// shutdown begins, provided that some task has called this function at least once. Set
/// `NOEX_STOP_TIMEOUT` to allow more time.
///
/// Without `#[noex::main]`, this function only completes after `request_shutdown` is called on the
/// same node. With or without the macro, it also completes if the node has
/// [failed](crate::Node::failure).
///
/// # Cancel safety
/// This function is cancel safe. A signal that has already arrived is remembered even if you drop
/// the future.
///
/// # Examples
/// See [`request_shutdown`](crate::request_shutdown).
pub async fn shutdown_signal() {
    let mut stop = stopping().subscribe();
    let is_stopping = async { stop.wait_for(|is_stopping| *is_stopping).await.is_ok() };
    tokio::select! {
        // A random order would keep a seed from repeating its test.
        biased;
        // The sender is never dropped.
        true = is_stopping => {}
        () = requested_of_node() => {}
    }
}

/// Completes all calls of [`shutdown_signal`]. Returns `true` if the program has ever called it,
/// even if no call is waiting now.
pub(crate) fn request_stop() -> bool {
    let is_used = STOPPING.get().is_some();
    stopping().send_replace(true);
    is_used
}

/// A signal is ignored if it arrives within this time after the previous signal.
const REPEAT_WINDOW: Duration = Duration::from_millis(100);

/// The signals that end a program on this system.
#[cfg(unix)]
struct SystemSignals {
    terminate: Signal,
    interrupt: Signal,
}

#[cfg(unix)]
impl SystemSignals {
    fn listen() -> std::io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
        })
    }

    async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }
}

/// The console events that end a program.
///
/// After `close` and `shutdown`, Windows ends the process as soon as the handler of the event
/// returns. The handler of tokio does not return while there is a listener, so the node can use all
/// the time that Windows allows. The log-off event is left out, because a service gets it when any
/// user logs off.
#[cfg(windows)]
struct SystemSignals {
    ctrl_break: windows::CtrlBreak,
    ctrl_c: windows::CtrlC,
    close: windows::CtrlClose,
    shutdown: windows::CtrlShutdown,
}

#[cfg(windows)]
impl SystemSignals {
    fn listen() -> std::io::Result<Self> {
        Ok(Self {
            ctrl_break: windows::ctrl_break()?,
            ctrl_c: windows::ctrl_c()?,
            close: windows::ctrl_close()?,
            shutdown: windows::ctrl_shutdown()?,
        })
    }

    async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.ctrl_break.recv() => "Ctrl+Break",
            _ = self.ctrl_c.recv() => "Ctrl+C",
            _ = self.close.recv() => "console closed",
            _ = self.shutdown.recv() => "system shutdown",
        }
    }
}

/// A listener for the signals that end a program: SIGTERM and SIGINT, or their counterparts on
/// Windows.
pub(crate) struct StopSignals {
    system: SystemSignals,
    /// When the last signal arrived.
    last: Option<Instant>,
}

impl StopSignals {
    pub(crate) fn listen() -> std::io::Result<Self> {
        Ok(Self {
            system: SystemSignals::listen()?,
            last: None,
        })
    }

    /// Waits for the next signal and returns its name. Tools such as `timeout` send a signal to the
    /// process and to its group, so repetitions within [`REPEAT_WINDOW`] count as one signal.
    pub(crate) async fn next(&mut self) -> &'static str {
        loop {
            let signal = self.system.next().await;
            let now = Instant::now();
            let last = self.last.replace(now);
            if last.is_none_or(|last| now - last >= REPEAT_WINDOW) {
                return signal;
            }
        }
    }
}
