//! Chameneos: 100 creatures visit a mall, which arranges 200,000 meetings of two of them.
//!
//! The mall sends the second visitor and its colour to the first one. That one takes the complement
//! of the two colours, and sends it to the second one. Then both visit the mall again. After the
//! last meeting, the mall tells each visitor to leave.

use serde::{Deserialize, Serialize};

use crate::reporter::Reports;
use crate::{Reporter, Savina};

const CREATURES: usize = 100;

#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum Colour {
    Red,
    Yellow,
    Blue,
}

impl Colour {
    fn complement(self, other: Self) -> Self {
        match (self, other) {
            (Self::Red, Self::Red) | (Self::Yellow, Self::Yellow) | (Self::Blue, Self::Blue) => {
                self
            }
            (Self::Yellow, Self::Blue) | (Self::Blue, Self::Yellow) => Self::Red,
            (Self::Red, Self::Blue) | (Self::Blue, Self::Red) => Self::Yellow,
            (Self::Red, Self::Yellow) | (Self::Yellow, Self::Red) => Self::Blue,
        }
    }
}

pub struct Creature {
    pub colour: Colour,
    meetings: u64,
    reporter: Reporter,
}

impl Creature {
    /// Returns the new colour of both creatures.
    pub fn meet(&mut self, other: Colour) -> Colour {
        self.change(self.colour.complement(other));
        self.colour
    }

    pub fn change(&mut self, colour: Colour) {
        self.colour = colour;
        self.meetings += 1;
    }

    pub fn leave(&self) {
        self.reporter.report(self.meetings);
    }
}

/// `R` is a reference to a creature.
pub struct Mall<R> {
    meetings_left: u64,
    waiting: Option<R>,
}

pub enum Visit<R> {
    Wait,
    Meet { first: R, second: R },
    Leave(R),
}

impl<R> Mall<R> {
    pub fn new(meetings: u64) -> Self {
        Self {
            meetings_left: meetings,
            waiting: None,
        }
    }

    pub fn handle_visit(&mut self, visitor: R) -> Visit<R> {
        if self.meetings_left == 0 {
            return Visit::Leave(visitor);
        }
        let Some(first) = self.waiting.take() else {
            self.waiting = Some(visitor);
            return Visit::Wait;
        };
        self.meetings_left -= 1;
        Visit::Meet {
            first,
            second: visitor,
        }
    }
}

pub(crate) async fn run<P: Savina>() {
    let meetings = harness::scaled(200_000);
    let mut reports = Reports::new();
    let creatures = (0..CREATURES).map(|index| Creature {
        colour: [Colour::Red, Colour::Yellow, Colour::Blue][index % 3],
        meetings: 0,
        reporter: reports.reporter(),
    });
    let creatures = creatures.collect();
    let _actors = P::chameneos(creatures, meetings).await;
    assert_eq!(reports.all().await.iter().sum::<u64>(), 2 * meetings);
}
