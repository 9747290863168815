//! Lets the other workers take over a worker's tasks while it encodes or decodes a large value.
//!
//! `block_in_place` does not fit: if the operating system refuses the thread that it needs, the
//! worker never runs a task again.

use tokio::runtime::{Handle, RuntimeFlavor};

use crate::task::spawn_on;

/// The size above which a value counts as large. Encoding or decoding it would delay other tasks by
/// a millisecond or more.
pub(super) const LARGE_SIZE: usize = 256 << 10;

/// Call this before working on `size` bytes. If that takes long, the tasks that wait for this
/// worker are offered to the others.
#[inline]
pub(super) fn offer_tasks_if_large(size: usize) {
    if size > LARGE_SIZE {
        offer_tasks();
    }
}

/// tokio keeps the task that was woken last in a LIFO slot, from which no worker can steal. The
/// next task moves it to the worker's queue. With two, something is queued even if the slot was
/// empty, so an idle worker wakes up, and serves the timers and sockets.
#[cold]
fn offer_tasks() {
    if let Ok(runtime) = Handle::try_current()
        && runtime.runtime_flavor() == RuntimeFlavor::MultiThread
    {
        for _ in 0..2 {
            drop(spawn_on(&runtime, async {}));
        }
    }
}

#[cfg(test)]
#[cfg(not(noex_loom))]
mod tests {
    use std::cell::RefCell;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::mpsc::{Receiver, channel};
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use tokio::runtime::Builder;
    use tokio::task::{LocalSet, spawn_local};

    use super::*;
    use crate::codec::{decode_state, decode_value, encode_state, encode_value};

    thread_local! {
        static HAS_RUN: RefCell<Option<Receiver<()>>> = const { RefCell::new(None) };
    }

    /// A value whose encoding and decoding block until the task of `spawn_other` has run.
    struct Slow;

    fn spawn_other() {
        let (tx, rx) = channel();
        spawn_on(&Handle::current(), async move { tx.send(()) });
        HAS_RUN.set(Some(rx));
    }

    fn wait_for_other() {
        let has_run = HAS_RUN.take().unwrap();
        has_run.recv_timeout(Duration::from_secs(60)).unwrap();
    }

    impl Serialize for Slow {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            wait_for_other();
            serializer.serialize_unit()
        }
    }

    impl<'de> Deserialize<'de> for Slow {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            wait_for_other();
            <()>::deserialize(deserializer).map(|()| Self)
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn other_tasks_run_while_a_large_value_is_encoded_and_decoded() {
        let task = async {
            spawn_other();
            let bytes = encode_value(&("x".repeat(LARGE_SIZE), Slow)).unwrap();
            spawn_other();
            decode_value::<(String, Slow)>(&bytes).unwrap();
        };
        spawn_on(&Handle::current(), task).await.unwrap();
    }

    #[test]
    fn a_large_value_needs_no_further_thread() {
        let threads = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&threads);
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name_fn(move || counted.fetch_add(1, Ordering::Relaxed).to_string())
            .build()
            .unwrap();
        let task = spawn_on(runtime.handle(), async { round_trip() });
        runtime.block_on(task).unwrap();
        assert_eq!(threads.load(Ordering::Relaxed), 1);
    }

    fn round_trip() {
        let text = "x".repeat(2 * LARGE_SIZE);
        assert!(decode_state(&encode_state(&text).unwrap()) == Ok(text.clone()));
        assert!(decode_value(&encode_value(&text).unwrap()) == Ok(text));
    }

    #[tokio::test]
    async fn large_values_work_on_a_runtime_with_one_thread() {
        spawn_on(&Handle::current(), async { round_trip() })
            .await
            .unwrap();
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn large_values_work_in_a_local_set() {
        let task = async { spawn_local(async { round_trip() }).await };
        LocalSet::new().run_until(task).await.unwrap();
    }
}
