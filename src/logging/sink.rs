//! `Sink`: where the layer puts its lines.

use std::io::{self, Write};

use noex_core::log::OUTPUT;

use super::queue::QUEUE;
use super::set_up::variable;
use crate::stderr;

/// Takes one whole line with each write.
#[derive(Clone, Copy)]
pub(super) enum Sink {
    /// Waits for room. If standard error is in non-blocking mode, queues what doesn't fit instead.
    Plain,
    /// Always waits for room.
    Blocking,
    /// Queues every line.
    Dropping,
}

impl Sink {
    pub(super) fn from_env() -> Self {
        let overflow = variable("NOEX_LOG_OVERFLOW").unwrap_or_default();
        if overflow.eq_ignore_ascii_case("block") {
            Self::Blocking
        } else if overflow.eq_ignore_ascii_case("drop") && QUEUE.start() {
            Self::Dropping
        } else {
            Self::Plain
        }
    }
}

impl Write for Sink {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let written = match self {
            // The mode may have changed, but no line may overtake the queued ones.
            Self::Plain if stderr::is_non_blocking() || QUEUE.is_busy() => {
                OUTPUT.track(|| QUEUE.write_or_push(line))
            }
            Self::Plain | Self::Blocking => OUTPUT.track(|| stderr::write_line(line)),
            Self::Dropping => {
                QUEUE.push(line);
                Ok(())
            }
        };
        if written.is_err() {
            OUTPUT.count_dropped();
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
