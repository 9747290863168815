//! Parallel connection attempts to several addresses, as in Happy Eyeballs (RFC 8305).

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use tokio::time::timeout;

/// How long an attempt runs before the next one starts in parallel. This is the value that the RFC
/// recommends.
const HEAD_START: Duration = Duration::from_millis(250);

/// Returns the result of the first attempt that succeeds, and drops the others. The attempts start
/// in order: the next one starts when an attempt has failed, or [`HEAD_START`] after the previous
/// one.
///
/// # Errors
/// All failures, in the order in which they occurred, if no attempt succeeds.
///
/// # Cancel safety
/// Dropping the future drops all attempts.
pub(super) async fn first_success<F, T, E>(
    attempts: impl IntoIterator<Item = F>,
) -> Result<T, Vec<E>>
where
    F: Future<Output = Result<T, E>>,
{
    let mut attempts = attempts.into_iter().fuse();
    let mut running = Vec::new();
    let mut failures = Vec::new();
    loop {
        running.extend(attempts.next().map(Box::pin));
        if running.is_empty() {
            return Err(failures);
        }
        match timeout(HEAD_START, any(&mut running)).await {
            Ok(Ok(success)) => return Ok(success),
            Ok(Err(failure)) => failures.push(failure),
            Err(_no_head_start_any_more) => {}
        }
    }
}

/// Waits until one of the futures is ready, and removes it.
async fn any<F: Future>(running: &mut Vec<Pin<Box<F>>>) -> F::Output {
    poll_fn(|cx| {
        for (index, attempt) in running.iter_mut().enumerate() {
            if let Poll::Ready(output) = attempt.as_mut().poll(cx) {
                drop(running.remove(index));
                return Poll::Ready(output);
            }
        }
        Poll::Pending
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::{Instant, sleep};

    use super::*;

    /// Each attempt is given by its duration in milliseconds and whether it succeeds. Returns the
    /// outcome, the milliseconds that it took, and how many attempts were started.
    async fn outcome(attempts: &[(u64, bool)]) -> (Result<u64, Vec<u64>>, u128, usize) {
        let began = Instant::now();
        let running = Cell::new(0);
        let attempts = attempts.iter().map(|&(millis, succeeds)| {
            running.set(running.get() + 1);
            async move {
                sleep(Duration::from_millis(millis)).await;
                if succeeds { Ok(millis) } else { Err(millis) }
            }
        });
        let outcome = first_success(attempts).await;
        (outcome, began.elapsed().as_millis(), running.get())
    }

    #[tokio::test(start_paused = true)]
    async fn an_unresponsive_address_delays_the_next_one_only_by_its_head_start() {
        let silent = (60_000, false);
        let attempts = [silent, silent, (1, true), (1, true)];
        assert_eq!(outcome(&attempts).await, (Ok(1), 501, 3));
        // The first attempt can still succeed after others were started.
        let attempts = [(600, true), silent, silent];
        assert_eq!(outcome(&attempts).await, (Ok(600), 600, 3));
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_that_fails_at_once_causes_no_delay_and_all_errors_are_reported() {
        let attempts = [(1, false), (2, false), (3, true)];
        assert_eq!(outcome(&attempts).await, (Ok(3), 6, 3));
        let attempts = [(900, false), (1, false), (2, false)];
        assert_eq!(outcome(&attempts).await, (Err(vec![1, 2, 900]), 900, 3));
        assert_eq!(outcome(&[]).await, (Err(vec![]), 0, 0));
    }
}
