//! `Dialer`: repeats a login that hangs, without giving up one that is only slow.
//!
//! The two can't be told apart. So a login that has timed out goes on, and races the later ones.

use std::fmt;
use std::pin::Pin;

use noex_core::process::catch_future;
use noex_core::runtime::timeout;
use noex_durable::backend::BackendError;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::connection::{Connection, no_answer};
use super::login_backoff::LoginBackoff;
use super::timeouts::LOGIN_TIME_MAX;
use crate::postgres::endpoint::login::{Cause, LoginError};

type Outcome = Result<Connection, LoginError>;
type Login = Pin<Box<dyn Future<Output = Outcome> + Send>>;

/// The logins of one channel at one host.
#[derive(Default)]
pub(super) struct Dialer {
    /// The oldest unfinished login. It only advances during [`Dialer::attempt`].
    oldest: Mutex<Option<Login>>,
    backoff: parking_lot::Mutex<LoginBackoff>,
}

impl Dialer {
    /// Returns the outcome of `login`, unless the unfinished one succeeds first. During the pause after
    /// a refusal, it returns that error at once.
    ///
    /// # Cancel safety
    /// The older of the two logins is kept for the next attempt.
    pub(super) async fn attempt(
        &self,
        login: impl Future<Output = Outcome> + Send + 'static,
    ) -> Result<Connection, BackendError> {
        if let Some(error) = self.backoff.lock().error_at(Instant::now().into_std()) {
            return Err(BackendError::Unavailable(error.into()));
        }
        let outcome = self.race(login).await;
        let mut backoff = self.backoff.lock();
        match &outcome {
            Err(LoginError {
                cause: Cause::Full | Cause::Refused | Cause::NoDatabase,
                text,
            }) => {
                backoff.handle_refusal(text, Instant::now().into_std());
            }
            Err(LoginError {
                cause: Cause::Unreachable | Cause::Other | Cause::ReadOnly,
                ..
            })
            | Ok(_) => backoff.reset(),
        }
        Ok(outcome?)
    }

    /// Ends the unfinished login, unless an attempt is waiting for it.
    pub(super) fn cancel(&self) {
        if let Ok(mut oldest) = self.oldest.try_lock() {
            *oldest = None;
        }
    }

    /// Like [`attempt`](Self::attempt), without the pause after a refusal.
    pub(super) async fn race(
        &self,
        login: impl Future<Output = Outcome> + Send + 'static,
    ) -> Outcome {
        let mut oldest = self.oldest.lock().await;
        // A login changes no shared state, so a panic is retried like any other error.
        let mut login: Login = Box::pin(async {
            timeout(LOGIN_TIME_MAX, catch_future(login))
                .await
                .map_err(|_elapsed| no_answer(LOGIN_TIME_MAX))?
                .map_err(|panic| LoginError::new(Cause::Other, format!("the login {panic}")))?
        });
        let connected = match &mut *oldest {
            None => None,
            Some(older) => tokio::select! {
                biased;
                // Its error may be from an outage that is over.
                outcome = older => outcome.ok(),
                outcome = &mut login => Some(outcome?),
            },
        };
        let outcome = match connected {
            Some(connection) => Ok(connection),
            None => oldest.insert(login).await,
        };
        *oldest = None;
        outcome
    }
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Dialer")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_login_that_panics_is_an_outage_and_the_next_one_runs() {
        let dialer = Dialer::default();
        let first = dialer.attempt(async { panic!("no thread") }).await;
        assert!(
            matches!(first, Err(BackendError::Unavailable(text)) if text.contains("no thread"))
        );

        let next = async { Err(LoginError::new(Cause::Other, "next")) };
        let next = dialer.attempt(next).await;
        assert!(matches!(next, Err(BackendError::Unavailable(text)) if text == "next"));
    }
}
