//! Dining philosophers: 20 philosophers eat 10,000 times each, and share a fork with each
//! neighbour.
//!
//! A philosopher asks an arbitrator for both forks, and asks again at once if that is denied. After
//! a meal it returns the forks in a message of its own. The number of denials depends on the
//! scheduler, so it is reported beside the time.

use crate::reporter::Reports;
use crate::{Reporter, Savina};

const SEATS: usize = 20;

pub struct Philosopher {
    pub seat: usize,
    meals: u64,
    meals_max: u64,
    reporter: Reporter,
}

impl Philosopher {
    /// Returns whether the philosopher wants another meal.
    pub fn eat(&mut self) -> bool {
        self.meals += 1;
        if self.meals == self.meals_max {
            self.reporter.report(self.meals);
        }
        self.meals < self.meals_max
    }
}

/// The state of the arbitrator.
pub struct Table {
    /// The seat that has each fork.
    forks: [Option<usize>; SEATS],
    meals_left: u64,
    denials: u64,
    reporter: Reporter,
}

impl Table {
    /// Returns whether the philosopher gets the forks.
    pub fn take_forks(&mut self, seat: usize) -> bool {
        let forks = forks_of(seat);
        if forks.iter().any(|&fork| self.forks[fork].is_some()) {
            self.denials += 1;
            return false;
        }
        for fork in forks {
            self.forks[fork] = Some(seat);
        }
        true
    }

    pub fn return_forks(&mut self, seat: usize) {
        for fork in forks_of(seat) {
            assert_eq!(self.forks[fork].take(), Some(seat), "a meal has two forks");
        }
        self.meals_left -= 1;
        if self.meals_left == 0 {
            self.reporter.report(self.denials);
        }
    }
}

fn forks_of(seat: usize) -> [usize; 2] {
    [seat, (seat + 1) % SEATS]
}

/// Returns the number of denials.
pub(crate) async fn run<P: Savina>() -> u64 {
    let meals_max = harness::scaled(10_000);
    let mut reports = Reports::new();
    let philosophers = (0..SEATS).map(|seat| Philosopher {
        seat,
        meals: 0,
        meals_max,
        reporter: reports.reporter(),
    });
    let philosophers = philosophers.collect();
    let table = Table {
        forks: [None; SEATS],
        meals_left: meals_max * SEATS as u64,
        denials: 0,
        reporter: reports.reporter(),
    };
    let _actors = P::philosophers(philosophers, table).await;
    let results = reports.all().await;
    assert_eq!(results[..SEATS], [meals_max; SEATS]);
    results[SEATS]
}
