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
use noex_core::setting::{self, clean};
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
    let written = variable("RUST_LOG").unwrap_or_default();
    let filter = parse_filter(&written);
    let is_valid = filter.is_some();
    let filter = filter
        .unwrap_or_else(default_filter)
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
            return;
        }
    }
    if !is_valid {
        tracing::warn!(
            value = written,
            "RUST_LOG is not a filter such as `info,noex_cluster=debug`: using `info`"
        );
    }
    let format = variable("NOEX_LOG").map(|it| it.to_lowercase());
    if let Some(value) = format.filter(|it| it != "json" && it != "text") {
        tracing::warn!(
            value,
            "NOEX_LOG is neither `json` nor `text`: using `text`; RUST_LOG sets the level"
        );
    }
}

/// Returns the cleaned value of a variable.
fn variable(name: &str) -> Option<String> {
    // A value that is not UTF-8 is reported like any other value that is not valid.
    let value = setting::variable(name).unwrap_or_else(|_| Some("\u{fffd}".into()))?;
    Some(clean(&value).to_owned())
}

fn default_filter() -> Targets {
    Targets::new().with_default(Level::INFO)
}

/// Parses the value of `RUST_LOG`.
///
/// `Targets` takes every unknown word for the name of a module, and an empty directive for the
/// level `error`. Without cleaning, a stray blank or comma would hide all lines.
fn parse_filter(text: &str) -> Option<Targets> {
    fn level(word: &str) -> &str {
        let is_warning = word.eq_ignore_ascii_case("warning");
        if is_warning { "warn" } else { word }
    }
    let directives = text.split([',', ';', '\n']).map(clean);
    let directives = directives.filter(|it| !it.is_empty()).map(|directive| {
        // In `info shop=debug`, the comma is missing.
        let (first, rest) = directive.split_once(' ').unwrap_or_default();
        if first.parse::<Level>().is_ok() && !rest.starts_with('=') || directive == "\u{fffd}" {
            return None;
        }
        Some(match directive.split_once('=') {
            Some((target, word)) => format!("{}={}", clean(target), level(clean(word))),
            None => level(directive).to_owned(),
        })
    });
    match directives.collect::<Option<Vec<_>>>()?.as_slice() {
        [] => Some(default_filter()),
        directives => directives.join(",").parse().ok(),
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
    if variable("NOEX_LOG").is_some_and(|format| format.eq_ignore_ascii_case("json")) {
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
    fn a_filter_is_read_as_people_type_it() {
        for (typed, meant) in [
            ("", "info"),
            (",", "info"),
            ("WARNING", "warn"),
            ("info,", "info"),
            ("info, shop = debug", "info,shop=debug"),
            ("'info';shop=\"Warning\"", "info,shop=warn"),
            ("shop", "shop=trace"),
        ] {
            let shown = |filter: Targets| filter.to_string();
            assert_eq!(
                parse_filter(typed).map(shown),
                Some(shown(meant.parse().unwrap()))
            );
        }
        for typed in ["shop=loud", "info shop=debug", "debug # for now"] {
            assert!(parse_filter(typed).is_none(), "{typed}");
        }
    }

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
