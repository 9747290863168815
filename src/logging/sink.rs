//! `Sink`: where the layer puts its lines.

use std::io::{self, Write};

use noex_core::log::OUTPUT;

use super::queue::Queue;
use super::set_up::variable;
use crate::stderr;

/// Takes one whole line with each write.
#[derive(Clone, Copy)]
pub(super) enum Sink {
    Blocking,
    Dropping(&'static Queue),
}

impl Sink {
    pub(super) fn from_env() -> Self {
        if variable("NOEX_LOG_OVERFLOW").is_some_and(|value| value.eq_ignore_ascii_case("drop"))
            && let Some(queue) = Queue::start()
        {
            Self::Dropping(queue)
        } else {
            Self::Blocking
        }
    }
}

impl Write for Sink {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        match self {
            Self::Dropping(queue) => queue.push(line),
            Self::Blocking => {
                if OUTPUT.track(|| stderr::write_line(line)).is_err() {
                    OUTPUT.count_dropped();
                }
            }
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
