//! Tests of `Queue`.

use super::*;
use crate::backend::auxiliary::ReceiverSlot;
use crate::jobs::request_to_cancel;
use crate::jobs::rows::rows_of;
use crate::jobs::rows::tests::{NODE, OPTIONS, job};

const NOW: StoredTime = StoredTime::from_millis(1_000);

const LIMITED: JobOptions = JobOptions {
    limit: Some(2),
    ..OPTIONS
};

/// Gives the queue a page, and lets its jobs begin.
fn read(queue: &mut Queue, rows: &[Message]) -> Vec<JobId> {
    queue.handle_read_begun(NOW);
    let errands = queue.handle_page(rows.to_vec(), NOW);
    for cancellation in errands.cancellations {
        let row = rows
            .iter()
            .find(|row| cancellation.places.contains(&row.id));
        queue.handle_found(cancellation, row.cloned(), NOW);
    }
    begin(queue);
    errands.aborted
}

fn begin(queue: &mut Queue) {
    let count = queue.places_wanted(NOW);
    queue.begin_jobs(count, NOW, |_, _| true);
}

fn rows(numbers: &[u8]) -> Vec<Message> {
    numbers.iter().map(|number| job(*number).encode()).collect()
}

fn cancel(number: u8) -> Message {
    Message::new(job(number).owner, request_to_cancel(job(number).id), NOW)
}

/// Returns a queue in which job 1 runs.
fn running(options: JobOptions) -> Queue {
    let mut queue = Queue::new(options, 0, NODE, NOW);
    read(&mut queue, &rows(&[1]));
    assert_eq!(commit(&mut queue), "begin 1");
    queue
}

/// Takes the next commit, in words.
fn commit(queue: &mut Queue) -> String {
    let name = |verb: &str, id: JobId| format!("{verb} {}", id.to_bytes()[0]);
    let words = queue
        .take_changes()
        .into_iter()
        .map(|change| match change.effect {
            Effect::Begin(job) => name("begin", job.id),
            Effect::Advance(job) => name("advance", job.id),
            Effect::Stay => "stay".into(),
            Effect::Keep { job, reason } => match reason {
                Reason::Failure => name("fail", job.id),
                Reason::Crash => name("crash", job.id),
                Reason::None => name("keep", job.id),
            },
            Effect::Refuse(id) => name("refuse", id),
            Effect::Finish(job, _) => name("finish", job.id),
            Effect::Abandon(job, _) => name("abandon", job.id),
            Effect::Forward(..) => "forward".into(),
            Effect::Put(_) => "put".into(),
            Effect::Park(_) => "park".into(),
            Effect::Remove => "remove".into(),
        });
    Vec::from_iter(words).join(", ")
}

#[test]
fn the_oldest_jobs_begin_and_the_next_one_waits_for_a_place() {
    let mut queue = Queue::new(LIMITED, 0, NODE, NOW);
    read(&mut queue, &rows(&[3, 1, 2]));
    assert_eq!(commit(&mut queue), "begin 1, begin 2");

    queue.handle_ended(job(2).id, Outcome::Done(None), NOW);
    begin(&mut queue);
    assert_eq!(commit(&mut queue), "finish 2, begin 3");
}

#[test]
fn an_old_page_is_read_again_instead_of_being_used() {
    let mut queue = Queue::new(LIMITED, 0, NODE, NOW);
    read(&mut queue, &rows(&[1, 2, 3]));
    commit(&mut queue);
    assert!(!queue.poll_read(NOW));
    assert!(queue.poll_read(NOW + PAGE_TIME));

    queue.handle_ended(job(2).id, Outcome::Done(None), NOW + PAGE_TIME);
    queue.begin_jobs(usize::MAX, NOW + PAGE_TIME, |_, _| true);
    assert_eq!(commit(&mut queue), "finish 2");
}

#[test]
fn a_queue_reads_when_a_failed_job_is_due() {
    let mut queue = running(OPTIONS);
    queue.handle_ended(job(1).id, Outcome::Failed("down".into()), NOW);
    assert_eq!(commit(&mut queue), "fail 1");

    let due = queue.poll_timeout().unwrap();
    assert!(!queue.poll_read(NOW));
    assert!(queue.poll_read(due));
}

#[test]
fn a_queue_that_stops_begins_no_job_and_counts_no_failure() {
    let mut queue = running(OPTIONS);
    queue.handle_stop();
    read(&mut queue, &rows(&[2]));
    queue.handle_ended(job(1).id, Outcome::Failed("down".into()), NOW);
    assert_eq!(commit(&mut queue), "keep 1");
}

#[test]
fn only_the_running_attempt_stores_steps() {
    let mut queue = running(OPTIONS);
    let mut step = |number, attempt| {
        queue.handle_step(
            job(number).id,
            attempt,
            ("a".into(), Bytes::new()),
            (NOW, NOW),
        )
    };
    assert_eq!([step(1, 0), step(2, 1), step(1, 1)], [false, false, true]);
    assert_eq!(commit(&mut queue), "advance 1");
}

#[test]
fn a_job_that_is_cancelled_in_the_same_page_does_not_begin() {
    let mut queue = Queue::new(OPTIONS, 0, NODE, NOW);
    read(&mut queue, &[rows(&[1, 2]), vec![cancel(1)]].concat());
    assert_eq!(commit(&mut queue), "abandon 1, begin 2, remove");
}

#[test]
fn a_request_interrupts_only_an_abortable_job_and_then_stays_stored() {
    let mut queue = running(OPTIONS);
    let stored = job(1).begun_at(1_000).encode();
    assert_eq!(read(&mut queue, &[cancel(1), stored]), []);
    assert_eq!(commit(&mut queue), "refuse 1");

    let mut queue = running(JobOptions {
        is_abortable: true,
        ..OPTIONS
    });
    assert_eq!(read(&mut queue, &[cancel(1)]), [job(1).id]);
    assert_eq!(commit(&mut queue), "");
}

#[test]
fn an_attempt_whose_row_is_taken_away_keeps_its_place_and_stores_nothing() {
    let mut queue = running(LIMITED);
    queue.handle_taken_away(job(1).id);
    read(&mut queue, &rows(&[1, 2, 3]));
    assert_eq!(commit(&mut queue), "begin 2");

    queue.handle_ended(job(1).id, Outcome::Done(None), NOW);
    assert_eq!(commit(&mut queue), "");
}

#[test]
fn under_a_limit_the_other_queues_forward_jobs_and_requests() {
    let mut queue = Queue::new(LIMITED, 3, NODE, NOW);
    read(&mut queue, &[job(1).encode(), cancel(2)]);
    assert_eq!(commit(&mut queue), "forward, forward");
}

#[test]
fn a_damaged_row_is_parked_and_its_neighbour_begins() {
    let mut page = rows(&[1, 2]);
    page[0].data = "?".into();
    let mut queue = Queue::new(OPTIONS, 0, NODE, NOW);
    read(&mut queue, &page);
    assert_eq!(commit(&mut queue), "park, begin 2");
}

#[test]
fn a_suspect_without_a_permit_waits_in_the_store() {
    let suspect = (0..3).fold(job(1), |job, _| job.begun_at(1_000).after_crash());
    let mut queue = Queue::new(OPTIONS, 0, NODE, NOW);
    queue.handle_page(vec![suspect.encode(), job(2).encode()], NOW);
    queue.begin_jobs(usize::MAX, NOW, |_, _| false);
    assert_eq!(commit(&mut queue), "keep 1, begin 2");
    assert!(queue.poll_timeout().unwrap() > NOW);
}

#[test]
fn an_attempt_whose_node_still_runs_has_not_crashed() {
    let mut queue = Queue::new(OPTIONS, 0, NODE, NOW);
    queue.handle_left(job(1).begun_at(200).encode(), |node| node == NODE, NOW);
    queue.handle_left(job(2).begun_at(200).encode(), |_| false, NOW);
    assert_eq!(commit(&mut queue), "keep 1, crash 2");
}

#[test]
fn with_one_place_retries_and_new_jobs_alternate() {
    let limit = Some(1);
    let mut queue = Queue::new(JobOptions { limit, ..OPTIONS }, 0, NODE, NOW);
    let retry = |number| job(number).begun_at(200).again_at(NextAttempt::at(NOW));
    let retries = [retry(1).encode(), retry(2).encode()];
    read(&mut queue, &[&retries[..], &rows(&[3, 4])].concat());

    for number in [1, 3, 2, 4] {
        assert!(commit(&mut queue).ends_with(&format!("begin {number}")));
        queue.handle_ended(job(number).id, Outcome::Done(None), NOW);
        begin(&mut queue);
    }
}

#[test]
fn the_bytes_for_a_step_depend_neither_on_the_earlier_steps_nor_on_the_arguments() {
    let mut long_list = job(1);
    long_list.data.stored = vec![0; 100_000].into();
    let mut queue = Queue::new(OPTIONS, 0, NODE, NOW);
    read(&mut queue, &[long_list.encode()]);

    let mut sizes = Vec::new();
    for number in 0..2_000 {
        let step = (format!("{number:05}"), Bytes::from_static(&[0; 16]));
        assert!(queue.handle_step(job(1).id, 1, step, (NOW, NOW)));
        let rows = rows_of(&queue.take_changes(), Vec::new(), ReceiverSlot::NAMED);
        sizes.push(rows.load().bytes);
    }
    assert_eq!(sizes[17..], [52; 2_000 - 17]);
}
