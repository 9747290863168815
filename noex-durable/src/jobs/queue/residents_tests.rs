//! Tests of a `Queue` that has moved without its attempts.

use super::*;
use crate::backend::Version;
use crate::jobs::queue::RESIDENTS_INTERVAL;
use crate::jobs::rows::{Resident, StoredSteps};

const RESIDENCE: ResidenceId = ResidenceId::new(NODE, Version::FIRST);

const SOLO: JobOptions = JobOptions {
    limit: Some(1),
    ..OPTIONS
};

impl Rig {
    /// Returns the queue after a move, in which job 1 has stayed behind.
    fn moved(options: JobOptions) -> Self {
        let mut old = Self::running(options);
        old.tell(Input::Leave(RESIDENCE));
        let (next, effects) = old.next(&[old.running_row()]);
        assert_eq!(effects, "");
        next
    }

    /// Returns the next queue, and the effects of its takeover of the rows that are `left`.
    fn next(&self, left: &[Message]) -> (Self, String) {
        let mut next = Self::with(Setup {
            has_commits: true,
            ..self.queue.setup
        });
        next.state = self.state.clone();
        next.queue.handle_input(Input::Residents(self.list()), NOW);
        let effects = next.round(left);
        (next, effects)
    }

    fn running_row(&self) -> Message {
        self.queue.running_job(job(1).id).unwrap().encode()
    }

    fn list(&self) -> Vec<Resident> {
        Resident::decode_all(Some(&self.state))
    }

    /// Performs the round that reads an update for this attempt of job 1.
    fn update(&mut self, attempt: u32, news: News) -> String {
        let update = Update {
            residence: RESIDENCE,
            time: NOW,
            entries: vec![UpdateEntry {
                job: job(1).id,
                attempt,
                news,
            }],
        };
        self.updates.push_back(update.encode(0));
        self.now = self.now + RESIDENTS_INTERVAL;
        self.round(&[])
    }
}

fn new_step(name: &str) -> News {
    News::Step {
        name: name.into(),
        value: Bytes::new(),
        began: NOW,
    }
}

#[test]
fn a_resident_keeps_its_place_through_two_moves_until_its_own_end_is_read() {
    let first = Rig::moved(SOLO);
    let (mut rig, _) = first.next(&[first.running_row()]);
    assert_eq!(rig.read(&rows(&[2])), "");
    assert_eq!(rig.update(7, News::Done(None)), "");
    assert_eq!(rig.update(1, News::Done(None)), "finish 1, begin 2");
    assert_eq!(rig.state[..], [0xc0]);
}

#[test]
fn a_free_claim_counts_only_after_the_last_update() {
    let mut rig = Rig::moved(SOLO);
    rig.ended.push(RESIDENCE);
    assert_eq!(rig.update(1, new_step("a")), "advance 1");
    assert_eq!(rig.round(&[]), "crash 1");
    assert_eq!(rig.list(), []);
}

#[test]
fn contract_c94_lost_residents_with_large_arguments_are_written_one_at_a_time() {
    let mut old = Rig::new(OPTIONS);
    let mut left = Vec::new();
    for number in 1..=3 {
        let mut large = job(number);
        large.data.stored = vec![0; 1 << 20].into();
        assert_eq!(old.read(&[large.encode()]), format!("begin {number}"));
        left.push(old.queue.running_job(large.id).unwrap().encode());
    }
    old.tell(Input::Leave(RESIDENCE));

    let (mut rig, _) = old.next(&left);
    rig.ended.push(RESIDENCE);
    for number in 1..=3 {
        assert_eq!(rig.round(&[]), format!("crash {number}"));
    }
    assert_eq!(rig.list(), []);
}

#[test]
fn a_failure_of_a_parked_resident_does_not_make_it_give_up() {
    let mut rig = Rig::moved(JobOptions {
        attempts: Some(1),
        give_up_after: Some(Duration::from_hours(1)),
        ..SOLO
    });
    assert_eq!(rig.tell(Input::TakenAway(job(1).id)), "interrupt 1");
    let failed = Outcome::Failed("down".into());
    assert_eq!(rig.update(1, failed.into_news()), "keep 1");
}

#[test]
fn no_younger_job_takes_the_place_of_an_interrupted_resident() {
    let mut rig = Rig::moved(SOLO);
    assert_eq!(rig.read(&rows(&[2])), "");
    assert_eq!(rig.update(1, News::Interrupted), "keep 1");
    let again = job(1).begun_at(200).interrupted().encode();
    assert_eq!(rig.round(&[again, job(2).encode()]), "begin 1");
}

#[test]
fn the_next_queue_continues_a_series() {
    let mut rig = Rig::moved(SOLO);
    for number in 0..20 {
        rig.update(1, new_step(&number.to_string()));
    }
    let (mut next, _) = rig.next(&[rig.running_row()]);
    assert_eq!(next.list()[0].series_rows, 4);
    next.update(1, new_step("20"));
    assert_eq!(next.list()[0].series_rows, 5);
}

#[test]
fn a_queue_leaves_no_attempt_that_has_not_read_its_series() {
    let mut long = job(1).begun_at(200).interrupted();
    long.data.steps = StoredSteps::InSeries(1);
    let mut rig = Rig::new(SOLO);
    assert_eq!(rig.read(&[long.encode()]), "begin 1");
    assert!(!rig.queue.can_leave());
}

#[test]
fn a_parked_resident_is_marked_and_still_stores_its_steps() {
    let mut rig = Rig::moved(SOLO);
    assert_eq!(rig.tell(Input::TakenAway(job(1).id)), "interrupt 1");
    assert!(rig.list()[0].is_interrupted);
    assert_eq!(rig.update(1, new_step("a")), "advance 1");
}

#[test]
fn no_job_begins_beside_a_resident_without_a_row() {
    let (mut rig, effects) = Rig::moved(LIMITED).next(&[]);
    assert_eq!(effects, "interrupt 1");
    assert_eq!(rig.read(&rows(&[2])), "");
    assert_eq!(rig.update(1, News::Interrupted), "begin 2");
}

#[test]
fn a_resident_does_not_count_for_the_limit_of_the_next_node() {
    let mut rig = Rig::moved(JobOptions {
        limit_per_node: Some(1),
        ..OPTIONS
    });
    assert_eq!(rig.read(&rows(&[2, 3])), "begin 2");
}

#[test]
fn the_list_and_the_updates_have_fixed_forms() {
    let list = b"\x91\x83\xa3job\xd9\x2001010101010101010101010101010101\xa7attempt\x01\xa9residence\x92\x07\x02";
    let resident = &Resident::decode_all(Some(list))[0];
    assert_eq!((resident.attempt, resident.is_interrupted), (1, false));

    let mut row = Update {
        residence: resident.residence,
        time: StoredTime::from_millis(5),
        entries: Vec::new(),
    }
    .encode(3);
    assert_eq!(
        row.data,
        &b"\x83\xa9residence\x92\x07\x02\xa4time\x05\xa7entries\x90"[..]
    );
    row.data = "?".into();
    assert!(matches!(QueueRow::decode(row), QueueRow::Unknown(_)));
}
