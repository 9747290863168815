//! `Changes`: the latest changes of the store that clients have started on this node.
//!
//! A change can take longer than a connection lasts. So it runs in a task of its own, and the client
//! asks for its outcome until there is one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use noex_core::task;
use noex_gen_server::StoreError;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::state::State;

/// The number of changes whose outcomes are kept.
const KEPT_MAX: usize = 64;

/// How long one request waits for an outcome.
const WAIT_TIME: Duration = Duration::from_secs(2);

/// The number of messages that were changed, once it is known.
type Progress = Option<Result<u64, StoreError>>;

pub(super) struct Changes {
    state: Arc<State>,
    /// By their numbers, which rise.
    latest: Mutex<BTreeMap<u64, watch::Receiver<Progress>>>,
}

pub(super) enum Outcome {
    Running,
    Changed(u64),
    Failed(StoreError),
    /// Another node has started the change, or it is too old.
    Unknown,
}

impl Changes {
    pub(super) const fn new(state: Arc<State>) -> Self {
        Self {
            state,
            latest: Mutex::new(BTreeMap::new()),
        }
    }

    /// Starts a change, and returns its ticket.
    pub(super) fn start(
        &self,
        change: impl Future<Output = Result<u64, StoreError>> + Send + 'static,
    ) -> String {
        let (tx, rx) = watch::channel(None);
        let state = Arc::clone(&self.state);
        // The task ends by itself, or with the node.
        // A panic only fails this change.
        drop(task::spawn(&self.state.node, async move {
            let count = change.await;
            state.backlog_changed.notify_one();
            tx.send_replace(Some(count));
        }));
        let mut latest = self.latest.lock();
        let number = latest.last_key_value().map_or(0, |(last, _)| last + 1);
        latest.insert(number, rx);
        if latest.len() > KEPT_MAX {
            latest.pop_first();
        }
        format!("{}{number}", self.prefix())
    }

    /// Waits a moment for the outcome of a change.
    pub(super) async fn outcome(&self, ticket: &str) -> Outcome {
        let Some(mut progress) = self.find(ticket) else {
            return Outcome::Unknown;
        };
        match timeout(WAIT_TIME, progress.wait_for(Option::is_some)).await {
            Ok(Ok(known)) => match &*known {
                Some(Ok(count)) => Outcome::Changed(*count),
                Some(Err(error)) => Outcome::Failed(error.clone()),
                None => Outcome::Running,
            },
            Ok(Err(_cancelled)) => {
                Outcome::Failed(StoreError::Unavailable("the node has stopped".into()))
            }
            Err(_elapsed) => Outcome::Running,
        }
    }

    fn find(&self, ticket: &str) -> Option<watch::Receiver<Progress>> {
        let number: u64 = ticket.strip_prefix(&self.prefix())?.parse().ok()?;
        self.latest.lock().get(&number).cloned()
    }

    /// Tells the tickets of this run from those of other nodes behind the same proxy.
    fn prefix(&self) -> String {
        format!("{}-", self.state.node.creation())
    }
}
