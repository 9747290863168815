//! Logs panics.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::env;
use std::panic::{PanicHookInfo, set_hook, take_hook};

use noex_core::log::has_subscriber_panicked;
use noex_core::process::{current_key, is_panic_quiet, note_panic};
use noex_core::{LocalNode, Panic, current_pid, report};
use tracing::Level;

/// The `tracing` target with which panics are logged.
pub(super) const TARGET: &str = "noex::panic";

/// Replaces the panic hook with one that logs each panic as an error event. The event's target is
/// `noex::panic`.
///
/// [`#[noex::main]`](crate::main) calls this function. If no subscriber accepts the event, the
/// previous hook runs instead, so that no panic goes unreported. If the subscriber itself panics
/// while handling one of noex's events or spans, the previous hook handles all later panics. This
/// is necessary because a panic inside a panic hook aborts the program.
pub fn log_panics() {
    let previous = take_hook();
    set_hook(Box::new(move |info| {
        if is_panic_quiet() {
            return;
        }
        note_panic(info);
        if has_subscriber_panicked() {
            // The event is still counted, but does not reach the subscriber.
            log_panic(info);
            previous(info);
        } else if tracing::enabled!(target: TARGET, Level::ERROR) {
            log_panic(info);
        } else {
            previous(info);
        }
        if cfg!(panic = "abort") {
            super::flush();
        }
    }));
}

/// Logs the panic, and the process if there is one. If the process has a supervisor, the supervisor
/// logs whether it restarts the process.
fn log_panic(info: &PanicHookInfo<'_>) {
    let message = info.payload_as_str().unwrap_or("no message");
    let location = info.location().map(|location| location.to_string().into());
    let reason = Panic::new(message.into(), location).to_string();

    let backtrace = Backtrace::capture();
    let backtrace = if backtrace.status() != BacktraceStatus::Captured {
        None
    } else if env::var("RUST_BACKTRACE").as_deref() == Ok("full") {
        Some(backtrace.to_string())
    } else {
        Some(shorten(&backtrace.to_string()))
    };

    let Some(pid) = current_pid() else {
        let thread = std::thread::current();
        let thread = thread.name();
        return report!(
            target: TARGET, error, EventKind::Panicked, thread, reason, backtrace,
            "task or thread panicked"
        );
    };

    let process = LocalNode::current().and_then(|node| node.process_info(pid));
    let process = process.as_ref();
    let name = process.and_then(|process| process.names.first());
    let server = process.and_then(|process| process.server);
    let key = current_key().map(|key| format!("{key:?}"));
    report!(
        target: TARGET, error, EventKind::Panicked, name?, server, key?, %pid, reason, backtrace,
        "process panicked"
    );
}

/// Removes the frames of the panic itself and those of the runtime, as std does for panics that it
/// prints. Returns the whole backtrace if it does not contain these frames.
fn shorten(backtrace: &str) -> String {
    let is_location = |line: &&str| line.trim_start().starts_with("at ");
    let is_runtime = |line: &str| {
        let frames = ["noex_core::panic::catch", "__rust_begin_short_backtrace"];
        frames.iter().any(|frame| line.contains(frame))
    };
    let lines: Vec<&str> = backtrace
        .lines()
        .skip_while(|line| !line.contains("__rust_end_short_backtrace"))
        .skip(1)
        .skip_while(is_location)
        .take_while(|line| !is_runtime(line))
        .collect();
    match lines.is_empty() {
        true => backtrace.to_owned(),
        false => lines.join("\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_backtrace_contains_the_frames_of_the_program() {
        let backtrace = "   0: noex::logging::log_panic
             at ./src/logging.rs:57:21
   1: std::sys::backtrace::__rust_end_short_backtrace
             at ./std/src/sys/backtrace.rs:182:18
   2: core::panicking::panic_fmt
   3: shop::Warehouse::order
             at ./src/main.rs:15:9
   4: noex_core::panic::catch
             at ./noex-core/src/panic.rs:29:5
   5: start_thread";
        let expected = "   2: core::panicking::panic_fmt
   3: shop::Warehouse::order
             at ./src/main.rs:15:9";
        assert_eq!(shorten(backtrace), expected);
    }

    #[test]
    fn a_backtrace_without_symbols_is_not_shortened() {
        assert_eq!(shorten("   0: <unknown>"), "   0: <unknown>");
    }
}
