//! Default logging, for programs that do not set up their own. Panics are log events, too.
//!
//! Needs the feature `logging`, which is enabled by default.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::env;
use std::fmt;
use std::io::{IsTerminal, stderr};
use std::panic::PanicHookInfo;
use std::sync::{Arc, OnceLock};

use noex_core::process::current_server;
use noex_core::{LocalNode, Panic, TraceParent, current_pid};
use tracing::field::display;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::{Format, Json, Writer};
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::prelude::*;
use tracing_subscriber::registry::LookupSpan;

/// Writes log lines to standard error, unless the program has set up its own logging. Lines that
/// can't be written, for example because the disk is full, are lost.
///
/// `RUST_LOG` sets the filter, which is `info` by default. `NOEX_LOG=json` makes each line a JSON
/// object. Panics are logged too, whatever the filter is.
pub(crate) fn init(node: Arc<OnceLock<LocalNode>>) {
    let filter = env::var("RUST_LOG")
        .ok()
        .and_then(|filter| filter.parse().ok());
    let filter = filter
        .unwrap_or_else(|| Targets::new().with_default(Level::INFO))
        .with_target(TARGET, Level::ERROR)
        .with_target(TraceParent::TARGET, Level::ERROR);
    let set = tracing_subscriber::registry()
        .with(filter)
        .with(layer_of(node))
        .try_init();
    match set {
        Ok(()) => std::panic::set_hook(Box::new(log_panic)),
        Err(error) => {
            tracing::debug!(%error, "the program has set up its own logging: keeping it");
        }
    }
}

/// Returns the layer with which [`#[noex::main]`](crate::main) logs, for programs that set up
/// `tracing` themselves.
///
/// It writes to standard error: JSON if `NOEX_LOG=json` is set, and text otherwise. Each line
/// includes the current node. Lines logged by a process also include its pid and server type.
#[must_use]
pub fn layer<S: Subscriber + for<'a> LookupSpan<'a>>() -> impl Layer<S> {
    layer_of(Arc::default())
}

fn layer_of<S: Subscriber + for<'a> LookupSpan<'a>>(
    node: Arc<OnceLock<LocalNode>>,
) -> impl Layer<S> {
    let origin = Origin { default_node: node };
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(stderr)
        // Drop lines that can't be written. By default, the failure is reported on standard error,
        // which fails too and panics. A full disk or a closed pipe must not stop the node.
        .log_internal_errors(false);
    if env::var("NOEX_LOG").is_ok_and(|format| format == "json") {
        lines
            .json()
            .map_event_format(|format| JsonWithOrigin { format, origin })
            .boxed()
    } else {
        lines
            .with_ansi(stderr().is_terminal())
            .with_timer(origin)
            .boxed()
    }
}

/// Finds the node and the process that write a log line.
struct Origin {
    /// The node to name in log lines from threads without a current node, such as those that the
    /// program starts itself.
    default_node: Arc<OnceLock<LocalNode>>,
}

impl Origin {
    fn fields(&self) -> impl Iterator<Item = (&'static str, String)> {
        let node = LocalNode::current().or_else(|| self.default_node.get().cloned());
        let node = node.map(|node| ("node", node.id().to_string()));
        let pid = current_pid().map(|pid| ("pid", pid.to_string()));
        let server = current_server().map(|server| ("server", server.to_owned()));
        [node, pid, server].into_iter().flatten()
    }
}

/// Writes the node, pid and server type after the timestamp of a plain-text line.
impl FormatTime for Origin {
    fn format_time(&self, line: &mut Writer<'_>) -> fmt::Result {
        SystemTime.format_time(line)?;
        self.fields()
            .try_for_each(|(_, value)| write!(line, " {value}"))
    }
}

/// Adds the node, pid and server type to the JSON object of each line.
struct JsonWithOrigin {
    format: Format<Json>,
    origin: Origin,
}

impl<S, N> FormatEvent<S, N> for JsonWithOrigin
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        cx: &FmtContext<'_, S, N>,
        mut line: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut object = String::new();
        self.format
            .format_event(cx, Writer::new(&mut object), event)?;
        line.write_str(object.strip_suffix("}\n").ok_or(fmt::Error)?)?;
        for (name, value) in self.origin.fields() {
            write!(line, ",\"{name}\":{}", serde_json::Value::from(value))?;
        }
        line.write_str("}\n")
    }
}

/// The `tracing` target with which panics are logged.
const TARGET: &str = "noex::panic";

/// A panic hook that logs the panic, and the process if there is one. If the process has a
/// supervisor, the supervisor logs whether it restarts the process.
fn log_panic(info: &PanicHookInfo<'_>) {
    let message = info.payload_as_str().unwrap_or("no message");
    let location = info.location().map(|location| location.to_string().into());
    // Log the reason as a string field, so that its line breaks are escaped.
    let reason = Panic::new(message.into(), location).to_string();
    let backtrace = Backtrace::capture();
    let is_captured = backtrace.status() == BacktraceStatus::Captured;
    let backtrace = is_captured.then(|| match env::var("RUST_BACKTRACE").as_deref() {
        Ok("full") => backtrace.to_string(),
        _ => shorten(&backtrace.to_string()),
    });
    let backtrace = backtrace.map(display);
    let Some(pid) = current_pid() else {
        let thread = std::thread::current();
        let thread = thread.name();
        return tracing::error!(
            target: TARGET, thread, reason, backtrace,
            "task or thread panicked"
        );
    };
    let process = LocalNode::current().and_then(|node| node.process_info(pid));
    let process = process.as_ref();
    let name = process.and_then(|process| process.names.first());
    let server = process.and_then(|process| process.server);
    tracing::error!(
        target: TARGET, name = name.map(display), server, %pid, reason, backtrace,
        "process panicked"
    );
}

/// Removes the frames of the panic itself and those of the runtime, as std does for panics that it
/// prints. Returns the whole backtrace if it does not contain these frames.
fn shorten(backtrace: &str) -> String {
    let is_location = |line: &&str| line.trim_start().starts_with("at ");
    let is_runtime = |line: &str| {
        let frames = [
            "noex_core::process::panic::catch",
            "__rust_begin_short_backtrace",
        ];
        frames.iter().any(|frame| line.contains(frame))
    };
    let lines = backtrace.lines();
    let lines = lines.skip_while(|line| !line.contains("__rust_end_short_backtrace"));
    let lines = lines.skip(1).skip_while(is_location);
    let lines: Vec<&str> = lines.take_while(|line| !is_runtime(line)).collect();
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
   4: noex_core::process::panic::catch
             at ./noex-core/src/process/panic.rs:29:5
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
