//! Big: each of 120 members sends 5,000 pings to random members, itself included. It sends the
//! next one when it has the pong, and answers the pings of the others meanwhile.
//!
//! Every member gets the list of all members before the first one begins.

use crate::random::Random;
use crate::reporter::Reports;
use crate::{Reporter, Savina};

const MEMBERS: usize = 120;

pub struct Member {
    /// The position in the list of members.
    pub id: usize,
    random: Random,
    pinged: Option<usize>,
    pongs: u64,
    pongs_max: u64,
    reporter: Reporter,
}

impl Member {
    /// Returns the member that gets the next ping.
    pub fn choose(&mut self) -> usize {
        *self.pinged.insert(self.random.below(MEMBERS))
    }

    /// Returns the member that gets the next ping, unless this was the last pong.
    pub fn handle_pong(&mut self, from: usize) -> Option<usize> {
        assert_eq!(self.pinged.take(), Some(from), "a pong answers a ping");
        self.pongs += 1;
        if self.pongs < self.pongs_max {
            return Some(self.choose());
        }
        self.reporter.report(self.pongs);
        None
    }
}

pub(crate) async fn run<P: Savina>() {
    let pongs_max = harness::scaled(5_000);
    let mut reports = Reports::new();
    let members = (0..MEMBERS).map(|id| Member {
        id,
        random: Random(id as u64),
        pinged: None,
        pongs: 0,
        pongs_max,
        reporter: reports.reporter(),
    });
    let members = members.collect();
    let _actors = P::big(members).await;
    assert_eq!(reports.all().await, [pongs_max; MEMBERS]);
}
