//! Pure: formats numbers, durations and problems as text.

use crate::moment::{Format, Level, Moment, Problem};

pub(crate) fn summary(moment: &Moment) -> String {
    let count = |state| {
        moment
            .nodes
            .iter()
            .filter(|node| node.state == state)
            .count()
    };
    let up = count("up");
    let all = moment.nodes.len() - count("left");
    let figures = &moment.figures;
    format!(
        "{up} of {all} nodes up · {} processes · {:.0} messages/s · {:.1} failed calls/s",
        figures.processes, figures.message_rate, figures.failure_rate
    )
}

/// Formats a problem as one line. Warnings and failures have different symbols, so that they can be
/// told apart without colour.
pub(crate) fn problem(problem: &Problem) -> String {
    let mark = match problem.level {
        Level::Warning => '▲',
        Level::Failure => '■',
    };
    let node = match &problem.node {
        Some(node) => format!(" ({node})"),
        None => String::new(),
    };
    format!("{mark} {}{node}: {}", problem.title, problem.text).replace('\n', " ")
}

pub(crate) fn formats(formats: &[Format]) -> String {
    let mut texts = Vec::new();
    for Format {
        kind,
        format,
        writes,
    } in formats
    {
        if writes == format {
            texts.push(format!("{kind} {format}"));
        } else {
            texts.push(format!("{kind} {format} (writes {writes})"));
        }
    }
    texts.join(", ")
}

pub(crate) fn bytes(bytes: u64) -> String {
    match bytes {
        0..10_000 => format!("{bytes} B"),
        10_000..10_000_000 => format!("{} kB", bytes / 1_000),
        _ => format!("{} MB", bytes / 1_000_000),
    }
}

pub(crate) fn span(millis: u64) -> String {
    match millis / 1_000 {
        seconds @ 0..120 => format!("{seconds} s"),
        seconds @ 120..7_200 => format!("{} min", seconds / 60),
        seconds @ 7_200..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} d", seconds / 86_400),
    }
}
