//! `World`: the mock of all programs, which also says which version of a program runs.

use std::collections::BTreeSet;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use noex::testing::{self, Explore};

#[derive(Clone, Default)]
pub(crate) struct World {
    /// Whether the program has its mistake.
    pub(crate) is_wrong: bool,
    /// The time between the events of the scenario.
    pub(crate) gap: Duration,
    provider: Arc<Mutex<Provider>>,
}

#[derive(Default)]
pub(crate) struct Provider {
    pub(crate) keys: BTreeSet<String>,
    /// The requests that have taken effect.
    pub(crate) done: Vec<String>,
    /// A value that a program can read and change.
    pub(crate) number: u64,
}

impl World {
    pub(crate) fn new(is_wrong: bool, gap: Duration) -> Self {
        Self {
            is_wrong,
            gap,
            provider: Arc::default(),
        }
    }

    pub(crate) fn provider(&self) -> MutexGuard<'_, Provider> {
        self.provider.lock().unwrap()
    }

    /// Sends a request, which the provider ignores if it knows the `key`.
    pub(crate) async fn post(&self, name: &str, key: impl ToString) -> io::Result<()> {
        let done = name.to_owned();
        let key = key.to_string();
        self.request(name, move |provider| {
            if provider.keys.insert(key) {
                provider.done.push(done);
            }
        })
        .await
    }

    pub(crate) async fn request<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&mut Provider) -> T + Send + 'static,
    ) -> io::Result<T> {
        let world = self.clone();
        testing::request(name, async move { work(&mut world.provider()) }).await
    }

    pub(crate) fn count(&self, name: &str) -> usize {
        let provider = self.provider();
        provider.done.iter().filter(|done| *done == name).count()
    }

    pub(crate) async fn wait(&self, gaps: u32) {
        tokio::time::sleep(self.gap * gaps).await;
    }
}

/// Performs a search, and returns its report if it fails.
pub(crate) fn failure_of(search: Explore<'_>) -> Option<String> {
    let ended = catch_unwind(AssertUnwindSafe(|| drop(search.into_future())));
    Some(*ended.err()?.downcast::<String>().unwrap())
}

#[track_caller]
pub(crate) fn assert_has(report: &str, parts: &[&str]) {
    for part in parts {
        assert!(report.contains(part), "no `{part}` in:\n{report}");
    }
}
