//! `RequestPermits`: limits the requests that one node has on their way to one server, so that the
//! server's other messages pass between the snapshots of many clients.
//!
//! A thundering herd thus waits on the clients' own nodes. In the server, the requests would have
//! to follow it through moves and restarts. With eight permits, a node gets 800 snapshots a second
//! from one server if each takes 10 ms.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use noex_core::sorted::SortedMap;
use noex_core::{CallError, LocalNode, task};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::attention::Attention;
use crate::durable::BoxFuture;

const COUNT: usize = 8;

/// A node only has one permit until its first answer, and after an answer that has taken longer
/// than this. Otherwise many nodes could fill the mailbox of a slow server with more than a minute
/// of work, and the clients of the last one would take the server for lost.
const SLOW_ANSWER: Duration = Duration::from_secs(5);

/// After an answer within this time, a node has all permits. After a slower one, it has one more.
const QUICK_ANSWER: Duration = Duration::from_secs(1);

/// How often a permit checks that its client still polls.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct RequestPermits {
    state: Mutex<State>,
    all: Arc<AllPermits>,
    hash: u64,
}

struct State {
    count: usize,
    taken: usize,
    waiting: VecDeque<oneshot::Sender<RequestPermit>>,
    last_answer: Option<Instant>,
    /// Why the entity could not start, if it has not answered since.
    obstacle: Option<CallError>,
}

/// The right to send one request. It lasts for as long as that request waits, however long that is.
/// It only passes on early if its client does not poll although it could go on.
pub(super) struct RequestPermit {
    attention: Arc<Attention>,
    _until_dropped: oneshot::Sender<()>,
}

/// The permits that are in use on a node, by the hash of their server's address.
#[derive(Default)]
struct AllPermits(Mutex<SortedMap<u64, Weak<RequestPermits>>>);

impl RequestPermits {
    pub(super) fn of(node: &LocalNode, hash: u64) -> Arc<Self> {
        let all = node.extension_or_default::<AllPermits>();
        let mut by_hash = all.0.lock();
        if let Some(permits) = by_hash.get(&hash).and_then(Weak::upgrade) {
            return permits;
        }
        let state = State {
            count: 1,
            taken: 0,
            waiting: VecDeque::new(),
            last_answer: None,
            obstacle: None,
        };
        let permits = Arc::new(Self {
            state: Mutex::new(state),
            all: Arc::clone(&all),
            hash,
        });
        by_hash.insert(hash, Arc::downgrade(&permits));
        permits
    }

    /// Waits for a permit.
    pub(super) async fn next(self: &Arc<Self>, node: &LocalNode) -> RequestPermit {
        let (grant, mut granted) = oneshot::channel();
        self.state.lock().add_waiting(grant);
        loop {
            self.grant_free_permits(node);
            let permit = granted.await.expect("each waiting client gets a permit");
            let is_kept = poll_fn(|cx| Poll::Ready(permit.attention.handle_poll(cx.waker()))).await;
            if is_kept {
                return permit;
            }

            // This client was not polled in time, and the permit has passed on. It gets the next
            // one.
            let grant;
            (grant, granted) = oneshot::channel();
            self.state.lock().waiting.push_front(grant);
        }
    }

    /// Waits for the outcome of `request`, and ends the permit.
    pub(super) async fn take<T>(
        &self,
        permit: RequestPermit,
        mut request: BoxFuture<'_, Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let began = Instant::now();
        let waker = Waker::from(Arc::clone(&permit.attention));
        let outcome = poll_fn(|cx| {
            permit.attention.handle_poll(cx.waker());
            request.as_mut().poll(&mut Context::from_waker(&waker))
        })
        .await;
        self.state.lock().note(outcome.as_ref().err(), began);
        outcome
    }

    /// Returns when the server has last answered a client of this node.
    pub(super) fn last_answer(&self) -> Option<Instant> {
        self.state.lock().last_answer
    }

    /// Returns the error for a client whose time is over. Another client may have learned the cause.
    pub(super) fn error_at_deadline(&self) -> CallError {
        let obstacle = self.state.lock().obstacle.clone();
        obstacle.unwrap_or(CallError::Timeout)
    }

    fn grant_free_permits(self: &Arc<Self>, node: &LocalNode) {
        loop {
            let Some(grant) = self.state.lock().take_next() else {
                return;
            };
            let (until_dropped, dropped) = oneshot::channel();
            let attention = Attention::new();
            // If the client has just given up, the permit ends at once.
            drop(grant.send(RequestPermit {
                attention: Arc::clone(&attention),
                _until_dropped: until_dropped,
            }));
            let watch = Arc::clone(self).watch(node.clone(), attention, dropped);
            // This only waits and counts, so it can't panic.
            drop(task::spawn(node, watch));
        }
    }

    /// Waits for the end of a permit, and passes it on.
    async fn watch(
        self: Arc<Self>,
        node: LocalNode,
        attention: Arc<Attention>,
        mut dropped: oneshot::Receiver<()>,
    ) {
        while timeout(CHECK_INTERVAL, &mut dropped).await.is_err() && attention.check() {}
        self.state.lock().taken -= 1;
        self.grant_free_permits(&node);
    }
}

impl State {
    fn add_waiting(&mut self, grant: oneshot::Sender<RequestPermit>) {
        // Clients that give up must not pile up behind a request that waits for long.
        if self.waiting.len() == self.waiting.capacity() {
            self.waiting.retain(|grant| !grant.is_closed());
            self.waiting.reserve(self.waiting.len());
        }
        self.waiting.push_back(grant);
    }

    /// Takes a free permit for the next client that still waits.
    fn take_next(&mut self) -> Option<oneshot::Sender<RequestPermit>> {
        while self.taken < self.count {
            let grant = self.waiting.pop_front()?;
            if !grant.is_closed() {
                self.taken += 1;
                return Some(grant);
            }
        }
        None
    }

    /// Records the outcome of a request that was sent at the time `began`.
    fn note(&mut self, error: Option<&CallError>, began: Instant) {
        match error {
            None => {
                let now = Instant::now();
                self.count = match now - began {
                    took if took < QUICK_ANSWER => COUNT,
                    took if took <= SLOW_ANSWER => COUNT.min(self.count + 1),
                    _ => 1,
                };
                self.last_answer = Some(now);
                self.obstacle = None;
            }
            Some(CallError::NoHost | CallError::TooManyEntities) => self.obstacle = error.cloned(),
            Some(_) => {}
        }
    }
}

impl Drop for RequestPermits {
    fn drop(&mut self) {
        let mut by_hash = self.all.0.lock();
        // Another thread may have replaced the entry already.
        if by_hash
            .get(&self.hash)
            .is_some_and(|permits| permits.strong_count() == 0)
        {
            by_hash.remove(&self.hash);
        }
    }
}
