//! Encodes and decodes large values without blocking other tasks, which move to another thread in
//! the meantime.

use std::panic::resume_unwind;

use tokio::runtime::{Handle, RuntimeFlavor, worker_index};

use crate::process::catch;

/// The size above which a value counts as large. Encoding or decoding it would delay other tasks by
/// a millisecond or more.
pub(super) const LARGE_SIZE: usize = 256 << 10;

/// Whether this is a worker thread of a multi-threaded runtime, so that another thread can take
/// over its tasks.
pub(super) fn is_worker() -> bool {
    let is_multi_thread = |runtime: Handle| runtime.runtime_flavor() == RuntimeFlavor::MultiThread;
    worker_index().is_some() && Handle::try_current().is_ok_and(is_multi_thread)
}

/// Runs `work` on this thread while another thread takes over its tasks. Not generic, so that it is
/// only compiled once.
pub(super) fn run_large(work: &mut dyn FnMut()) {
    let mut has_started = false;
    let outcome = catch(|| {
        tokio::task::block_in_place(|| {
            has_started = true;
            work();
        });
    });
    match outcome {
        Ok(()) => {}
        Err(panic) if has_started => resume_unwind(Box::new(panic)),
        // tokio panics if the system refuses the other thread. That must not look like a bad value.
        Err(_no_thread) => work(),
    }
}

/// Runs `work`, with [`run_large`] if it `is_large` and another thread can take over.
#[inline]
pub(super) fn run_large_if<T>(is_large: bool, mut work: impl FnMut() -> T) -> T {
    if !(is_large && is_worker()) {
        return work();
    }
    let mut done = None;
    run_large(&mut || done = Some(work()));
    done.expect("the closure has run")
}

#[cfg(test)]
#[cfg(not(noex_loom))]
mod tests {
    use std::sync::mpsc::channel;
    use std::task::Waker;
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use tokio::task::{LocalSet, spawn_local};

    use super::*;
    use crate::LocalNode;
    use crate::call::ReplyFuture;
    use crate::codec::{decode_value, encode, encode_value};
    use crate::task::spawn_on;

    /// A value whose encoding and decoding block until another task has run.
    struct Slow;

    fn wait_for_another_task() {
        let (tx, rx) = channel();
        spawn_on(&Handle::current(), async move { tx.send(()) });
        rx.recv_timeout(Duration::from_secs(10)).unwrap();
    }

    impl Serialize for Slow {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            wait_for_another_task();
            serializer.serialize_unit()
        }
    }

    impl<'de> Deserialize<'de> for Slow {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            wait_for_another_task();
            <()>::deserialize(deserializer).map(|()| Self)
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_while_a_large_message_is_encoded_and_decoded() {
        let node = LocalNode::start("a@localhost:1".parse().unwrap());
        let encoding = spawn_on(&Handle::current(), async move {
            let open = |()| ReplyFuture::<()>::new(&node, Duration::MAX, Waker::noop());
            let [(_first, a, _), (_second, b, _), (_third, c, _)] = [(); 3].map(open);
            let message = (a, b, vec![true; LARGE_SIZE], Slow, c);
            encode(&node, node.creation(), &message).unwrap()
        });
        let (payload, replies) = encoding.await.unwrap();
        let decoding =
            async { decode_value::<(u8, u8, Vec<bool>, Slow, u8)>(&payload.into_bytes()) };
        let (a, b, list, _, c) = spawn_on(&Handle::current(), decoding)
            .await
            .unwrap()
            .unwrap();
        assert_eq!(
            ([a, b, c], replies.len(), list.len()),
            ([0, 1, 2], 3, LARGE_SIZE)
        );
    }

    fn round_trip() {
        let text = "x".repeat(2 * LARGE_SIZE);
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
