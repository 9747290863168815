//! `Room`: the entity that numbers the lines of a room, keeps the latest, and publishes them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use noex::prelude::*;

const LINES_MAX: usize = 100;
/// A room forgets its lines when it has had no new line and no new visitor for this long.
const IDLE_TIMEOUT: Duration = Duration::from_hours(1);

#[derive(Serialize, Deserialize)]
pub(crate) struct Room {
    lines: VecDeque<Arc<Line>>,
    next: Position,
}

#[noex::server(entity, movable, protocol = "chat.room", idle_timeout = IDLE_TIMEOUT)]
impl Room {
    fn init(_name: String) -> Self {
        Self {
            lines: VecDeque::new(),
            next: Position {
                run: rand::random(),
                number: 0,
            },
        }
    }

    #[call]
    fn say(&mut self, name: String, text: String, cx: &mut Context<Self>) {
        // Each listener gets a clone, which the `Arc` makes cheap.
        let line = Arc::new(Line {
            position: self.next,
            name,
            text,
        });
        self.next.number += 1;
        // A listener that does not get the line gets `Missed`, and asks for the latest lines.
        group(&cx.key()).publish(&line);

        if self.lines.len() == LINES_MAX {
            self.lines.pop_front();
        }
        self.lines.push_back(line);
    }

    /// Returns the kept lines that a visitor lacks, if it has those up to `shown`.
    #[call]
    fn lines_after(&self, shown: Option<Position>) -> Vec<Arc<Line>> {
        let lines = self.lines.iter();
        lines.filter(|line| line.is_after(shown)).cloned().collect()
    }
}

/// Returns the group of a room. Its lines are published there, and its people are the members.
pub(crate) fn group(room: &str) -> Group<String> {
    Group(format!("rooms/{room}"))
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Line {
    pub(crate) position: Position,
    pub(crate) name: String,
    pub(crate) text: String,
}

impl Line {
    pub(crate) fn is_after(&self, shown: Option<Position>) -> bool {
        let Some(shown) = shown else { return true };
        self.position.run != shown.run || self.position.number > shown.number
    }

    pub(crate) fn is_directly_after(&self, shown: Position) -> bool {
        self.position.run == shown.run && self.position.number == shown.number + 1
    }
}

/// The place of a line among those of its room.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Position {
    /// Changes when the room loses its state, and counts from zero again.
    run: u64,
    number: u64,
}
