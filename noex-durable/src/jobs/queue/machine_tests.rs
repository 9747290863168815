//! Tests of `Queue`.

use std::time::Duration;

use bytes::Bytes;

use super::*;
use crate::backend::auxiliary::{Message, ReceiverSlot};
use crate::jobs::Controls;
use crate::jobs::orders::{Share, order_for};
use crate::jobs::rows::tests::{KEY, NODE, OPTIONS, job};
use crate::jobs::rows::{Sought, request_to_cancel, rows_of};

#[path = "residents_tests.rs"]
mod residents;

const NOW: StoredTime = StoredTime::from_millis(1_000);

const LIMITED: JobOptions = JobOptions {
    limit: Some(2),
    ..OPTIONS
};

/// The time of each job is over at `NOW`.
const IMPATIENT: JobOptions = JobOptions {
    give_up_after: Some(Duration::from_millis(500)),
    ..LIMITED
};

const SETUP: Setup = Setup {
    options: OPTIONS,
    number: 0,
    node: NODE,
    started: NOW,
    has_commits: false,
};

/// Stands in for the shell and the store. It has places, but no permits.
struct Rig {
    queue: Queue,
    now: StoredTime,
    /// What the next read of the controls finds.
    is_paused: bool,
    is_suspended: bool,
    /// The stored updates of residences. Each `Request::Update` takes the first one.
    updates: VecDeque<Message>,
    /// The residences that each `Request::Update` reports as ended.
    ended: Vec<ResidenceId>,
    /// The state in the last commit.
    state: Bytes,
    pages_read: usize,
    /// The size of the last commit.
    bytes: usize,
}

impl Rig {
    fn new(options: JobOptions) -> Self {
        Self::with(Setup { options, ..SETUP })
    }

    fn with(setup: Setup) -> Self {
        let order = order_for(&setup.options, KEY, setup.number, setup.has_commits, false);
        Self {
            queue: Queue::new(setup, order),
            now: NOW,
            is_paused: false,
            is_suspended: false,
            updates: VecDeque::new(),
            ended: Vec::new(),
            state: Bytes::new(),
            pages_read: 0,
            bytes: 0,
        }
    }

    /// Returns a queue in which job 1 runs.
    fn running(options: JobOptions) -> Self {
        let mut rig = Self::new(options);
        assert_eq!(rig.read(&rows(&[1])), "begin 1");
        rig
    }

    fn read(&mut self, stored: &[Message]) -> String {
        self.queue.handle_input(Input::WakeUp, self.now);
        self.round(stored)
    }

    fn tell(&mut self, input: Input) -> String {
        self.queue.handle_input(input, self.now);
        self.round(&[])
    }

    /// Performs a round in which the store has these rows, and returns its effects in words.
    fn round(&mut self, stored: &[Message]) -> String {
        let mut words = Vec::new();
        self.queue.handle_timeout(self.now);
        while let Some(output) = self.queue.poll_output() {
            match output {
                Output::Ask(request) => {
                    if let Request::Commit(changes, _) = &request {
                        words.extend(changes.iter().map(describe));
                    }
                    let answer = self.answer(request, stored);
                    self.queue.handle_input(Input::Answer(answer), self.now);
                }
                Output::Interrupt(id) => words.push(name("interrupt", id)),
                Output::RefuseSteps(id, _) => words.push(name("refuse steps", id)),
                Output::Spawn(_) | Output::ConfirmSteps => {}
            }
        }
        words.join(", ")
    }

    fn controls(&self) -> Input {
        let mut controls = Controls::default();
        controls.function.is_paused = self.is_paused;
        Input::Controls {
            changed: Some(controls),
            is_suspended: self.is_suspended,
        }
    }

    fn answer(&mut self, request: Request, stored: &[Message]) -> Answer {
        let within = |(lanes, _): &Sought| {
            stored
                .iter()
                .filter(|row| lanes.contains(&row.id.lane()))
                .cloned()
                .map(QueueRow::decode)
                .collect()
        };
        match request {
            Request::Left => Answer::Left {
                rows: QueueRow::decode_all(stored.into()),
                is_last: true,
                is_up: Box::new(|node| node == NODE),
            },
            Request::Update(_) => Answer::Update {
                row: self.updates.pop_front().map(QueueRow::decode),
                ended: self.ended.clone(),
                is_up: Box::new(|_| false),
            },
            Request::Pages {
                parts,
                with_controls,
            } => {
                if with_controls {
                    let controls = self.controls();
                    self.queue.handle_input(controls, self.now);
                }
                self.pages_read += parts.len();
                Answer::Pages(Page::decode(vec![stored.into(); parts.len()]))
            }
            Request::Ranges(ranges) | Request::JobsToCancel(ranges) => {
                Answer::Ranges(ranges.iter().map(within).collect())
            }
            Request::Purged(_) => Answer::Purged {
                rows: Vec::new(),
                is_last: true,
            },
            Request::Places(wanted) => Answer::Places(wanted),
            Request::Permit(..) => Answer::Permit(false),
            Request::Commit(stored, _) => {
                self.state = self.queue.residents().encode();
                self.bytes = rows_of(&stored, Vec::new(), ReceiverSlot::NAMED)
                    .load()
                    .bytes;
                Answer::Commit {
                    stored,
                    dropped: Vec::new(),
                }
            }
        }
    }
}

fn describe(change: &Change) -> String {
    match &change.effect {
        Effect::Begin(job) => name("begin", job.id),
        Effect::Advance(job) => name("advance", job.id),
        Effect::Stay => "stay".into(),
        Effect::Keep { job, reason } => match reason {
            Reason::Failure => name("fail", job.id),
            Reason::Crash => name("crash", job.id),
            Reason::Trial => name("trial", job.id),
            Reason::None => name("keep", job.id),
        },
        Effect::Refuse(id) => name("refuse", *id),
        Effect::Finish(job, _) => name("finish", job.id),
        Effect::Abandon { job, .. } => name("abandon", job.id),
        Effect::Forward(..) => "forward".into(),
        Effect::Put(_) => "put".into(),
        Effect::Park(_) => "park".into(),
        Effect::Remove => "remove".into(),
    }
}

fn name(verb: &str, id: JobId) -> String {
    format!("{verb} {}", id.to_bytes()[0])
}

fn rows(numbers: &[u8]) -> Vec<Message> {
    numbers.iter().map(|number| job(*number).encode()).collect()
}

fn cancel(number: u8) -> Message {
    Message::sent(job(number).owner, request_to_cancel(job(number).id), NOW)
}

fn done(number: u8) -> Input {
    Input::Ended(job(number).id, Outcome::Done(None))
}

fn failed(number: u8) -> Input {
    Input::Ended(job(number).id, Outcome::Failed("down".into()))
}

fn step(number: u8, attempt: u32, name: &str) -> Input {
    let id = job(number).id;
    let step = (name.into(), Bytes::from_static(&[0; 16]));
    Input::Step(NewStep { id, attempt, step }, NOW)
}

/// The least that an order must do.
struct NewestFirst(Vec<StoredJob>);

impl Order for NewestFirst {
    fn handle_page(&mut self, page: Page) {
        self.0 = page.jobs;
    }

    fn waiting(&self) -> usize {
        self.0.len()
    }

    fn pop(&mut self, _share: Share) -> Option<StoredJob> {
        self.0.pop()
    }
}

#[test]
fn limits_and_cancelling_work_with_any_order() {
    let mut rig = Rig::new(LIMITED);
    rig.queue.order = Box::new(NewestFirst(Vec::new()));
    let page = [rows(&[1, 2, 3, 4]), vec![cancel(2)]].concat();
    assert_eq!(rig.read(&page), "abandon 2, begin 3, begin 4, remove");
    assert_eq!(rig.tell(done(4)), "finish 4, begin 1");
}

#[test]
fn the_oldest_jobs_begin_and_the_next_one_waits_for_a_place() {
    let mut rig = Rig::new(LIMITED);
    assert_eq!(rig.read(&rows(&[3, 1, 2])), "begin 1, begin 2");
    assert_eq!(rig.tell(done(2)), "finish 2, begin 3");
    assert_eq!(rig.pages_read, 1);
}

#[test]
fn an_old_page_is_read_again_instead_of_being_used() {
    let mut rig = Rig::new(LIMITED);
    rig.read(&rows(&[1, 2, 3]));
    rig.now = NOW + Duration::from_secs(1);
    assert_eq!(rig.tell(done(2)), "finish 2");
    assert_eq!(rig.pages_read, 2);
}

#[test]
fn a_queue_reads_when_a_failed_job_is_due() {
    let mut rig = Rig::running(OPTIONS);
    assert_eq!(rig.tell(failed(1)), "fail 1");
    rig.round(&[]);
    assert_eq!(rig.pages_read, 1);

    rig.now = rig.queue.poll_timeout().unwrap();
    rig.round(&[]);
    assert_eq!(rig.pages_read, 2);
}

#[test]
fn a_queue_that_stops_begins_no_job_and_counts_no_failure() {
    let mut rig = Rig::new(LIMITED);
    rig.read(&rows(&[1, 2, 3]));
    rig.tell(Input::Stop);
    assert_eq!(rig.tell(failed(1)), "keep 1");
}

#[test]
fn only_the_running_attempt_stores_steps() {
    let mut rig = Rig::running(OPTIONS);
    assert_eq!(rig.tell(step(1, 0, "a")), "refuse steps 1");
    assert_eq!(rig.tell(step(2, 1, "a")), "refuse steps 2");
    assert_eq!(rig.tell(step(1, 1, "a")), "advance 1");
}

#[test]
fn a_job_that_is_cancelled_in_the_same_page_does_not_begin() {
    let page = [rows(&[1, 2]), vec![cancel(1)]].concat();
    assert_eq!(Rig::new(OPTIONS).read(&page), "abandon 1, begin 2, remove");
}

#[test]
fn a_request_interrupts_only_an_abortable_job_and_then_stays_stored() {
    let stored = [cancel(1), job(1).begun_at(1_000).encode()];
    for (is_abortable, effect) in [(false, "refuse 1"), (true, "interrupt 1")] {
        let mut rig = Rig::running(JobOptions {
            is_abortable,
            ..OPTIONS
        });
        assert_eq!(rig.read(&stored), effect);
    }
}

#[test]
fn an_attempt_whose_row_is_taken_away_keeps_its_place_and_stores_nothing() {
    let mut rig = Rig::running(LIMITED);
    assert_eq!(rig.tell(Input::TakenAway(job(1).id)), "interrupt 1");
    assert_eq!(rig.read(&rows(&[1, 2, 3])), "begin 2");
    assert_eq!(rig.tell(step(1, 1, "a")), "refuse steps 1");
    assert_eq!(rig.tell(done(1)), "begin 3");
}

#[test]
fn under_a_limit_the_other_queues_forward_jobs_and_requests() {
    let mut rig = Rig::with(Setup {
        options: LIMITED,
        number: 3,
        ..SETUP
    });
    assert_eq!(rig.read(&[job(1).encode(), cancel(2)]), "forward, forward");
}

#[test]
fn a_damaged_row_is_parked_and_its_neighbour_begins() {
    let mut page = rows(&[1, 2]);
    page[0].data = "?".into();
    assert_eq!(Rig::new(OPTIONS).read(&page), "park, begin 2");
}

#[test]
fn a_suspect_without_a_permit_waits_in_the_store() {
    let suspect = (0..3).fold(job(1), |job, _| job.begun_at(1_000).after_crash());
    let mut rig = Rig::new(OPTIONS);
    assert_eq!(
        rig.read(&[suspect.encode(), job(2).encode()]),
        "keep 1, begin 2"
    );
    assert!(rig.queue.poll_timeout().unwrap() > NOW);
}

#[test]
fn an_attempt_whose_node_still_runs_has_not_crashed() {
    let mut rig = Rig::with(Setup {
        has_commits: true,
        ..SETUP
    });
    let crashed = job(2).begun(&OPTIONS, Creation::from_bits(1), NOW);
    let left = [job(1).begun_at(200).encode(), crashed.encode()];
    assert_eq!(rig.round(&left), "keep 1, crash 2");
}

#[test]
fn with_one_place_retries_and_new_jobs_alternate() {
    let limit = Some(1);
    let mut rig = Rig::new(JobOptions { limit, ..OPTIONS });
    let retry = |number| job(number).begun_at(200).again_at(NextAttempt::at(NOW));
    let retries = [retry(1).encode(), retry(2).encode()];
    let mut effects = rig.read(&[&retries[..], &rows(&[3, 4])].concat());

    for number in [1, 3, 2, 4] {
        assert!(effects.ends_with(&format!("begin {number}")));
        effects = rig.tell(done(number));
    }
}

#[test]
fn the_bytes_for_a_step_depend_neither_on_the_earlier_steps_nor_on_the_arguments() {
    let mut long_list = job(1);
    long_list.data.stored = vec![0; 100_000].into();
    let mut rig = Rig::new(OPTIONS);
    rig.read(&[long_list.encode()]);

    let mut sizes = Vec::new();
    for number in 0..2_000 {
        rig.tell(step(1, 1, &format!("{number:05}")));
        sizes.push(rig.bytes);
    }
    assert_eq!(sizes[17..], [52; 2_000 - 17]);
}

#[test]
fn a_pause_ends_a_job_that_is_owed_an_attempt_but_a_suspension_only_delays_it() {
    let stored = [job(1).begun_at(200).interrupted().encode()];
    for (is_paused, effect) in [(false, "begin 1"), (true, "abandon 1")] {
        let mut rig = Rig::new(IMPATIENT);
        rig.is_suspended = true;
        assert_eq!(rig.read(&stored), "");

        rig.is_suspended = false;
        rig.is_paused = is_paused;
        rig.now = NOW + Duration::from_secs(1);
        assert_eq!(rig.read(&stored), effect);
    }
}

#[test]
fn only_current_controls_end_a_job_that_an_operator_has_retried() {
    let retried = job(1).begun_at(200).again_at(NextAttempt::EARLIEST);
    let stored = [retried.encode()];
    for (stays_paused, effect) in [(false, "begin 1"), (true, "abandon 1")] {
        // Even in a pause, this queue reads a page after each wake-up.
        let mut rig = Rig::new(JobOptions {
            is_abortable: true,
            ..IMPATIENT
        });
        rig.is_paused = true;
        rig.read(&[]);

        rig.is_paused = stays_paused;
        rig.now = NOW + Duration::from_millis(100);
        assert_eq!(rig.read(&stored), "");

        // The next page comes with the controls, although they are not a second old.
        rig.now = NOW + Duration::from_millis(200);
        assert_eq!(rig.read(&stored), effect);
    }
}

#[test]
fn contract_c103_overdue_trials_do_not_begin_together() {
    let parked = |number| JobRow {
        failures: 20,
        error: Some("down".into()),
        has_trials: true,
        ..job(number).begun_at(400).again_at(NextAttempt::at(NOW))
    };
    let stored = Vec::from_iter((0..200).map(|number| parked(number).encode()));
    let counts = |lateness| {
        let mut rig = Rig::new(JobOptions {
            limit: Some(500),
            ..OPTIONS
        });
        rig.now = NOW + lateness;
        let effects = rig.read(&stored);
        ["begin", "keep"].map(|verb| effects.matches(verb).count())
    };
    assert_eq!(counts(Duration::from_secs(1)), [200, 0]);
    assert_eq!(counts(Duration::from_hours(1)), [100, 100]);
}

#[test]
fn a_queue_looks_beyond_a_full_page_only_once_a_job_can_begin() {
    let retry = |number| job(number).begun_at(400).again_at(NextAttempt::at(NOW));
    let full_page = Vec::from_iter((0..=u8::MAX).map(|number| retry(number).encode()));
    let mut rig = Rig::new(LIMITED);
    rig.is_paused = true;
    assert_eq!(rig.read(&full_page), "");
    assert_eq!(rig.pages_read, 1);

    rig.is_paused = false;
    assert_eq!(rig.tell(rig.controls()), "begin 0, begin 1");
    assert_eq!(rig.pages_read, 2);
}

#[test]
fn a_paused_queue_looks_beyond_a_full_page_if_its_jobs_can_expire() {
    let retry = |number| job(number).begun_at(400).again_at(NextAttempt::at(NOW));
    let full_page = Vec::from_iter((0..=u8::MAX).map(|number| retry(number).encode()));
    let mut rig = Rig::new(JobOptions {
        give_up_after: Some(Duration::from_hours(1)),
        ..LIMITED
    });
    rig.is_paused = true;
    assert_eq!(rig.read(&full_page), "");
    assert_eq!(rig.pages_read, 2);
}

#[test]
fn a_job_that_is_handed_over_needs_a_read_only_if_it_may_be_outdated_or_cancelled() {
    for (since, now, is_woken, effect, reads) in [
        (1_001, 1_002, false, "begin 2", 0),
        (1_000, 1_002, false, "", 1),
        (1_001, 2_000, false, "", 1),
        (1_001, 1_002, true, "", 1),
    ] {
        let mut rig = Rig::running(OPTIONS);
        let mut row = job(2).stored();
        row.since = StoredTime::from_millis(since);
        rig.now = StoredTime::from_millis(now);
        if is_woken {
            rig.queue.handle_input(Input::WakeUp, rig.now);
        }
        assert_eq!(rig.tell(Input::Arrived(row)), effect);
        assert_eq!(rig.pages_read, 1 + reads);
    }
}

#[test]
fn a_job_that_a_page_had_is_not_handed_over_after_the_clock_has_gone_back() {
    let mut row = job(1).stored();
    row.since = NOW + Duration::from_millis(5);
    let mut rig = Rig::new(OPTIONS);
    assert_eq!(rig.read(&[row.clone().into()]), "begin 1");
    assert_eq!(rig.tell(Input::Arrived(row)), "");
    assert_eq!(rig.pages_read, 2);
}

#[test]
fn a_wake_up_in_a_pause_causes_a_read_before_a_known_job_begins() {
    let mut rig = Rig::new(OPTIONS);
    rig.read(&[]);
    rig.now = NOW + Duration::from_millis(500);
    rig.read(&[]);
    rig.is_paused = true;
    rig.tell(rig.controls());

    rig.now = NOW + Duration::from_millis(600);
    let mut row = job(1).stored();
    row.since = rig.now;
    assert_eq!(rig.tell(Input::Arrived(row)), "");

    // The controls are stale, and the page is not.
    rig.now = NOW + Duration::from_secs(1);
    rig.is_paused = false;
    assert_eq!(rig.read(&[]), "");
}
