//! Decides which host of an address is tried when.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use noex_durable::backend::BackendError;
use parking_lot::Mutex;
use tokio::time::sleep;

/// How long only the preferred host is tried, and the pause before a host is tried again.
const DELAY: Duration = Duration::from_millis(200);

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
    let errors = &Mutex::new(vec![None; hosts]);
    let attempt = &attempt;
    let repeat = |host| async move {
        if host != preferred {
            sleep(DELAY).await;
        }
        loop {
            match attempt(host).await {
                Ok(found) => return Ok(found),
                Err(error) => errors.lock()[host] = Some(error.to_string()),
            }
            let all: Option<Vec<String>> = errors.lock().iter().cloned().collect();
            if let Some(mut all) = all {
                all.dedup();
                return Err(BackendError::Unavailable(all.join("; ")));
            }
            sleep(DELAY).await;
        }
    };

    let mut running = Vec::from_iter((0..hosts).map(|host| Box::pin(repeat(host))));
    poll_fn(|cx| {
        let mut outcomes = running.iter_mut().map(|attempt| attempt.as_mut().poll(cx));
        outcomes.find(Poll::is_ready).unwrap_or(Poll::Pending)
    })
    .await
}
