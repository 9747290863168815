//! Decides which host of an address is tried when.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use noex_core::runtime::sleep;
use noex_durable::backend::BackendError;
use parking_lot::Mutex;
use tokio::time::Sleep;

/// How long only the preferred host is tried, and the pause before a host is tried again.
const DELAY: Duration = Duration::from_millis(200);

/// How long the other hosts may take after the first one has answered.
const PATIENCE: Duration = Duration::from_secs(1);

/// Returns the outcome of the first `attempt` that succeeds, or an error when every host has failed.
///
/// The attempts run at the same time, so that a host that hangs does not delay the others. A host
/// that fails is tried again meanwhile, because a standby may be promoted at any moment.
pub(crate) async fn first_of<T, F>(
    hosts: usize,
    preferred: usize,
    attempt: impl Fn(usize) -> F,
) -> Result<T, BackendError>
where
    F: Future<Output = Result<T, BackendError>>,
{
    let mut found = try_hosts(hosts, preferred, DELAY, attempt, |_| true).await?;
    Ok(found.swap_remove(0))
}

/// Like [`first_of`], but returns the outcomes of all hosts that succeed, with that of the preferred
/// host first. There is at least one.
///
/// A host that is silent delays the result by [`PATIENCE`], unless an outcome `is_enough`.
pub(crate) async fn all_of<T, F>(
    hosts: usize,
    preferred: usize,
    attempt: impl Fn(usize) -> F,
    is_enough: impl Fn(&T) -> bool,
) -> Result<Vec<T>, BackendError>
where
    F: Future<Output = Result<T, BackendError>>,
{
    try_hosts(hosts, preferred, Duration::ZERO, attempt, is_enough).await
}

async fn try_hosts<T, F>(
    hosts: usize,
    preferred: usize,
    head_start: Duration,
    attempt: impl Fn(usize) -> F,
    is_enough: impl Fn(&T) -> bool,
) -> Result<Vec<T>, BackendError>
where
    F: Future<Output = Result<T, BackendError>>,
{
    // The latest outcome of each host.
    let outcomes = Mutex::new(Vec::from_iter((0..hosts).map(|_| None)));
    let latest = &outcomes;
    let attempt = &attempt;
    let repeat = |host: usize| async move {
        if host != preferred && !head_start.is_zero() {
            sleep(head_start).await;
        }
        loop {
            let outcome = attempt(host).await;
            let has_succeeded = outcome.is_ok();
            latest.lock()[host] = Some(outcome);
            if has_succeeded {
                return;
            }
            sleep(DELAY).await;
        }
    };

    let mut running = Vec::from_iter((0..hosts).map(|host| Box::pin(repeat(host))));
    let mut patience: Option<Pin<Box<Sleep>>> = None;
    poll_fn(|cx| {
        running.retain_mut(|host| host.as_mut().poll(cx).is_pending());
        let outcomes = outcomes.lock();
        let successes = Vec::from_iter(outcomes.iter().flatten().flatten());
        if outcomes.iter().all(Option::is_some) || successes.iter().any(|found| is_enough(found)) {
            Poll::Ready(())
        } else if successes.is_empty() {
            Poll::Pending
        } else {
            let patience = patience.get_or_insert_with(|| Box::pin(sleep(PATIENCE)));
            patience.as_mut().poll(cx)
        }
    })
    .await;
    drop(running);

    let mut found = Vec::new();
    let mut errors = Vec::new();
    for (host, outcome) in outcomes.into_inner().into_iter().enumerate() {
        match outcome {
            Some(Ok(success)) if host == preferred => found.insert(0, success),
            Some(Ok(success)) => found.push(success),
            Some(Err(error)) => errors.push(error.to_string()),
            None => {}
        }
    }
    if found.is_empty() {
        errors.dedup();
        return Err(BackendError::Unavailable(errors.join("; ")));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::Instant;

    use super::*;

    /// Host 0 is silent, host 1 fails, and each other host answers after 100 ms for each number.
    async fn attempt(host: usize) -> Result<usize, BackendError> {
        match host {
            0 => pending().await,
            1 => Err(BackendError::Unavailable("a standby".into())),
            _ => {
                sleep(Duration::from_millis(100) * host as u32).await;
                Ok(host)
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_host_delays_the_other_outcomes_by_a_second() {
        let start = Instant::now();
        assert_eq!(all_of(4, 3, attempt, |_| false).await, Ok(vec![3, 2]));
        assert_eq!(start.elapsed(), Duration::from_millis(1_200));
    }

    #[tokio::test(start_paused = true)]
    async fn an_outcome_that_is_enough_ends_the_search() {
        let start = Instant::now();
        assert_eq!(
            all_of(5, 0, attempt, |host| *host == 3).await,
            Ok(vec![2, 3])
        );
        assert_eq!(start.elapsed(), Duration::from_millis(300));
    }
}
