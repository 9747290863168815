//! A load that does not wait for answers, and what becomes of its requests.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use noex::CallError;
use tokio::time::{Instant, sleep_until};

use crate::tills::has_begun;

#[derive(Debug, Clone)]
pub(crate) struct Outcome {
    pub(crate) number: u64,
    /// The times count from the start of the load.
    pub(crate) sent: Duration,
    pub(crate) ended: Duration,
    pub(crate) result: Result<(), CallError>,
}

/// Returns a number that no other message has.
pub(crate) fn next_number() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// Begins `rate` requests a second on the current node, for this `time`. Waits for all of them.
pub(crate) async fn offer<F>(rate: f64, time: Duration, request: impl Fn(u64) -> F) -> Vec<Outcome>
where
    F: Future<Output = Result<(), CallError>> + Send + 'static,
{
    offer_while(rate, |sent| sent < time, request).await
}

/// Like [`offer`], for as long as `goes_on` accepts the time of the next request.
pub(crate) async fn offer_while<F>(
    rate: f64,
    goes_on: impl Fn(Duration) -> bool,
    request: impl Fn(u64) -> F,
) -> Vec<Outcome>
where
    F: Future<Output = Result<(), CallError>> + Send + 'static,
{
    let began = Instant::now();
    let mut tasks = Vec::new();
    let times = (0..).map(|index| Duration::from_secs_f64(f64::from(index) / rate));
    for due in times.take_while(|due| goes_on(*due)) {
        sleep_until(began + due).await;
        let sent = began.elapsed();
        let number = next_number();
        let request = request(number);
        tasks.push(noex::spawn(async move {
            let result = request.await;
            let ended = began.elapsed();
            Outcome {
                number,
                sent,
                ended,
                result,
            }
        }));
    }

    let mut outcomes = Vec::new();
    for task in tasks {
        outcomes.push(task.await.unwrap());
    }
    outcomes
}

/// Makes a call, and again at once after each failure, three times at most.
pub(crate) async fn with_retries<F>(call: impl Fn() -> F) -> Result<(), CallError>
where
    F: Future<Output = Result<(), CallError>>,
{
    for _retry in 0..3 {
        if call().await.is_ok() {
            return Ok(());
        }
    }
    call().await
}

/// Returns how many requests a second were answered during `time`.
pub(crate) fn goodput(outcomes: &[Outcome], time: &Range<Duration>) -> f64 {
    let answered = outcomes
        .iter()
        .filter(|outcome| outcome.result.is_ok() && time.contains(&outcome.ended));
    answered.count() as f64 / (time.end - time.start).as_secs_f64()
}

/// Returns the requests that were sent at `time` or later, and have failed.
pub(crate) fn failed_since(outcomes: &[Outcome], time: Duration) -> Vec<&Outcome> {
    let is_chosen = |outcome: &&Outcome| outcome.sent >= time && outcome.result.is_err();
    outcomes.iter().filter(is_chosen).collect()
}

/// Checks that no handler has begun for a request whose error denies that.
#[track_caller]
pub(crate) fn assert_refused_have_not_run(outcomes: &[Outcome]) {
    for outcome in outcomes {
        let is_refused = outcome
            .result
            .as_ref()
            .is_err_and(CallError::is_not_executed);
        assert!(!(is_refused && has_begun(outcome.number)), "{outcome:?}");
    }
}
