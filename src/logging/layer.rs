//! The layer that writes log lines as text or as JSON.

use std::fmt::{self, Write};
use std::io::{IsTerminal, stderr};

use noex_core::current_pid;
use noex_core::log::{self, Escaped, is_unsafe};
use noex_core::process::{current_key, current_server};
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::field::{RecordFields, VisitOutput};
use tracing_subscriber::fmt::format::{DefaultVisitor, Format, Json, Writer};
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use super::set_up::variable;
use super::sink::Sink;

/// Returns the logging layer that [`#[noex::main]`](crate::main) uses, for programs that set up
/// `tracing` themselves.
///
/// The layer writes to standard error. The output is JSON if `NOEX_LOG=json` is set, and plain text
/// otherwise. Each line includes the current node. Lines logged by a process also include its pid
/// and server type, and lines logged by an entity include the entity's key. Line breaks, terminal
/// escape sequences and characters that change the text direction are escaped in all messages and
/// fields.
///
/// Logging blocks while the standard error buffer is full. If standard error is in non-blocking
/// mode, lines that don't fit are queued for a separate thread instead, unless
/// `NOEX_LOG_OVERFLOW=block` is set. If `NOEX_LOG_OVERFLOW=drop` is set, that thread writes all
/// lines. In both cases, any line that doesn't fit in the queue is dropped and counted; see also
/// [`flush`](super::flush).
///
/// Each event is written on a single line. The exception is a backtrace, which follows the event on
/// separate lines, each prefixed with `|`. If an entity starts a task, the lines logged by that
/// task don't include the entity's key.
///
/// In text output, the time, node, pid, server type and key come before the level. In JSON output,
/// the trace fields are `span.trace_id` and `span.baggage`. Inside one of your own spans, the trace
/// fields are in the `spans` list instead.
#[must_use]
pub fn layer<S: Subscriber + for<'a> LookupSpan<'a>>() -> impl Layer<S> {
    let sink = Sink::from_env();
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(move || sink)
        // Drop lines that can't be written. By default, the failure is reported on standard error,
        // which fails too and panics. A full disk or a closed pipe must not stop the node.
        .log_internal_errors(false);
    if variable("NOEX_LOG").is_some_and(|format| format.eq_ignore_ascii_case("json")) {
        lines.json().map_event_format(JsonWithOrigin).boxed()
    } else {
        lines
            .with_ansi(stderr().is_terminal() && enable_colours())
            .with_timer(TimeAndOrigin)
            .fmt_fields(EscapedFields)
            .boxed()
    }
}

/// Returns `true` if the terminal interprets escape sequences. A console of Windows prints them as
/// text, unless it is asked to interpret them.
#[cfg(windows)]
fn enable_colours() -> bool {
    winapi_util::console::Console::stderr()
        .and_then(|mut console| console.set_virtual_terminal_processing(true))
        .is_ok()
}

#[cfg(not(windows))]
const fn enable_colours() -> bool {
    true
}

/// Returns the node and the process that write a log line.
fn origin() -> impl Iterator<Item = (&'static str, String)> {
    let node = log::node().map(|node| ("node", node.id().to_string()));
    let pid = current_pid().map(|pid| ("pid", pid.to_string()));
    let server = current_server().map(|server| ("server", server.to_owned()));
    let key = current_key().map(|key| ("key", log::clip(format!("{key:?}"))));
    [node, pid, server, key].into_iter().flatten()
}

/// Writes the origin after the timestamp of a plain-text line.
struct TimeAndOrigin;

impl FormatTime for TimeAndOrigin {
    fn format_time(&self, line: &mut Writer<'_>) -> fmt::Result {
        SystemTime.format_time(line)?;
        origin().try_for_each(|(name, value)| {
            let label = if name == "key" { "key=" } else { "" };
            write!(line, " {label}{}", Escaped(value))
        })
    }
}

/// Writes the message and the fields of an event or a span as text.
struct EscapedFields;

impl<'w> FormatFields<'w> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut line: Writer<'w>, fields: R) -> fmt::Result {
        let mut escaped = Escaped(line.by_ref());
        let mut visitor = WithBacktrace {
            others: DefaultVisitor::new(Writer::new(&mut escaped), true),
            backtrace: String::new(),
        };
        fields.record(&mut visitor);
        let WithBacktrace { others, backtrace } = visitor;
        others.finish()?;
        // The margin shows that these lines belong to the previous one.
        let mut frames = backtrace.lines();
        frames.try_for_each(|frame| write!(line, "\n    | {}", Escaped(frame)))
    }
}

/// Takes the field `backtrace` out of the others, because it is only readable on several lines.
struct WithBacktrace<'a> {
    others: DefaultVisitor<'a>,
    backtrace: String,
}

impl Visit for WithBacktrace<'_> {
    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() == "backtrace" {
            true => value.clone_into(&mut self.backtrace),
            false => self.others.record_str(field, value),
        }
    }

    fn record_error(&mut self, field: &Field, value: &(dyn std::error::Error + 'static)) {
        self.others.record_error(field, value);
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.others.record_debug(field, value);
    }
}

/// Adds the origin to the JSON object of each line.
struct JsonWithOrigin(Format<Json>);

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
        self.0.format_event(cx, Writer::new(&mut object), event)?;
        object.truncate(object.strip_suffix("}\n").ok_or(fmt::Error)?.len());
        for (name, value) in origin() {
            write!(object, ",\"{name}\":{}", serde_json::Value::from(value))?;
        }
        // JSON allows most unsafe characters in its strings, but they still act on a terminal.
        object
            .chars()
            .try_for_each(|letter| match is_unsafe(letter) {
                true => write!(line, "\\u{:04x}", u32::from(letter)),
                false => line.write_char(letter),
            })?;
        line.write_str("}\n")
    }
}
