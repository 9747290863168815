//! `Dialer`: repeats a login that hangs, without giving up one that is only slow.
//!
//! The two can't be told apart. So a login that has timed out goes on, and races the later ones.

use std::fmt;
use std::pin::Pin;
use std::time::Duration;

use noex_durable::backend::BackendError;
use tokio::sync::Mutex;

use super::connection::{Connection, within};

/// The time-out for opening a TCP connection, unless the address sets `connect_timeout`. It is
/// short, because the operating system's own retries back off, and would be slow to notice that an
/// outage has ended.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a caller waits for a login.
pub(super) const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(2_500);

/// When a login is given up. It has up to 15 round trips, and each may take as long as a renewal.
pub(super) const LOGIN_TIME_MAX: Duration = Duration::from_secs(30);

type Outcome = Result<Connection, BackendError>;
type Login = Pin<Box<dyn Future<Output = Outcome> + Send>>;

/// The oldest unfinished login at one host. It only advances during [`Dialer::attempt`].
#[derive(Default)]
pub(super) struct Dialer(Mutex<Option<Login>>);

impl Dialer {
    /// Returns the outcome of `login`, unless the unfinished one succeeds first.
    ///
    /// # Cancel safety
    /// The older of the two logins is kept for the next attempt.
    pub(super) async fn attempt(
        &self,
        login: impl Future<Output = Outcome> + Send + 'static,
    ) -> Outcome {
        let mut oldest = self.0.lock().await;
        let mut login: Login = Box::pin(within(LOGIN_TIME_MAX, login));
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

    /// Ends the unfinished login, unless an attempt is waiting for it.
    pub(super) fn cancel(&self) {
        if let Ok(mut oldest) = self.0.try_lock() {
            *oldest = None;
        }
    }
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Dialer")
    }
}
