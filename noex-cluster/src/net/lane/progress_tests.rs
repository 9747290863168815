//! A simulation of two nodes with servers that block, which shows that a lane does not deadlock.
//!
//! Servers and writers only run after they were woken, so a lost wake-up also stops a run.

use std::collections::{BTreeSet, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use noex_core::flow::Waiting;
use noex_core::{CallRef, Encoded, ReplyAddress, Signal, Target};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::queue::Work;
use super::tests::{End, LIMITS, MIB, new_queue, payload};
use super::{Budget, Limits};

/// Budgets for windows of 4, 8 and 24 MiB.
const BUDGETS: [usize; 3] = [24 * MIB, 32 * MIB, 64 * MIB];

/// With this limit, three large replies congest a lane, and the sixth would be refused.
const QUEUE_SIZE_MAX: usize = 256 << 10;
const REPLY_SIZES: [usize; 3] = [0, 100_000, 100_000];
const MESSAGE_SIZES: [usize; 5] = [0, 100, 60_000, 60_000, 400_000];

/// The number of calls that each node makes. Each call has its own caller.
const CALLS: u64 = 100;

/// The index of the server that only receives casts, and never blocks.
const SINK: usize = 2;

#[test]
fn nodes_that_call_each_other_with_full_mailboxes_get_all_replies_without_a_time_out() {
    let mut were_full = 0;
    let mut were_congested = 0;
    for seed in seeds() {
        let mut run = Run::new(seed, &[0, 1]);
        run.until_idle();
        run.assert_finished();
        were_full += usize::from(run.were_both_full);
        were_congested += usize::from(run.were_both_congested);
    }
    println!("both full in {were_full} runs, both congested in {were_congested}");
    assert!(were_full > 0 && were_congested > 0, "the load is too low");
}

#[test]
fn servers_in_cast_wait_on_each_other_block_no_others_and_continue_after_one_time_out() {
    for seed in seeds() {
        let mut run = Run::new(seed, &[1]);
        for node in &mut run.nodes {
            // These casts need more than the half of the window that one receiver can get.
            let count = node.end.queue.returns.window() / 2 / 60_000 + 20;
            node.servers[0].casts = vec![(0, 60_000); count].into();
        }
        run.until_idle();
        for node in &run.nodes {
            assert!(node.servers[0].waiting.is_some(), "both servers wait");
            assert_eq!((node.calls_made, node.unanswered.len()), (CALLS, 0));
        }
        run.nodes[run.rng.random_range(0..2)].servers[0].time_out();
        run.until_idle();
        run.assert_finished();
    }
}

fn seeds() -> impl Iterator<Item = u64> {
    let is_long = std::env::var_os("NOEX_LONG_TESTS").is_some();
    (0..if is_long { 300 } else { 12 }).inspect(|seed| println!("seed {seed}"))
}

/// One run of the simulation.
struct Run {
    rng: StdRng,
    nodes: [Node; 2],
    /// The indices of the servers that are called.
    called: &'static [usize],
    /// Whether there was a moment at which calls waited for credit on both nodes.
    were_both_full: bool,
    /// Whether there was a moment at which congestion blocked a server on both nodes.
    were_both_congested: bool,
}

impl Run {
    fn new(seed: u64, called: &'static [usize]) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let budget = BUDGETS[seed as usize % BUDGETS.len()];
        let mut nodes = [1, 2].map(|own| Node::new(own, budget, &mut rng));
        nodes.iter_mut().for_each(Node::write);
        Self {
            rng,
            nodes,
            called,
            were_both_full: false,
            were_both_congested: false,
        }
    }

    /// Takes random steps until nothing can run. Each run has its own speed for each kind of step.
    fn until_idle(&mut self) {
        let rng = &mut self.rng;
        let read_max = 1 << rng.random_range(15..21);
        let steps: Vec<usize> = (0..6)
            .flat_map(|step| vec![step; 1 << rng.random_range(0..4)])
            .collect();
        for _ in 0..1_000_000 {
            if self.nodes.iter_mut().all(Node::is_idle) {
                return;
            }
            let [a, b] = &mut self.nodes;
            let (node, peer) = if rng.random() { (a, b) } else { (b, a) };
            match pick(&steps, rng) {
                server @ 0..=SINK => node.servers[server].step(&node.end, rng),
                3 => node.call(pick(self.called, rng), rng),
                4 => node.write(),
                _ => node.read(peer, rng.random_range(0..read_max)),
            }
            self.were_both_full |= self.nodes.iter().all(Node::has_waiting_call);
            self.were_both_congested |= self.nodes.iter().all(Node::has_congested_server);
        }
        panic!("the nodes never become idle");
    }

    fn assert_finished(&self) {
        let [a, b] = &self.nodes;
        for (node, peer) in [(a, b), (b, a)] {
            assert_eq!(node.unanswered, BTreeSet::new(), "calls wait forever");
            for server in &node.servers {
                let left = (server.mailbox.len(), server.casts.len());
                assert!(left == (0, 0) && server.waiting.is_none(), "{left:?}");
            }
            let sent: usize = node.servers.iter().map(|server| server.casts_sent).sum();
            let handled: usize = peer.servers.iter().map(|server| server.casts_handled).sum();
            assert_eq!(sent, handled);
            let stats = node.end.queue.stats("a@b:1".parse().unwrap());
            let in_use = (stats.unhandled_sent_bytes, stats.unhandled_received_bytes);
            assert_eq!(in_use, (0, 0));
        }
    }
}

struct Node {
    end: End,
    is_writer_awake: bool,
    /// The serial number of a server's pid is its index plus 1.
    servers: [Server; 3],
    calls_made: u64,
    unanswered: BTreeSet<u64>,
    /// The handles of the calls that had to wait for credit. Dropping one would withdraw its call.
    waiting: Vec<Waiting>,
}

impl Node {
    fn new(own: u64, budget: usize, rng: &mut StdRng) -> Self {
        let limits = Limits {
            queue_size_max: QUEUE_SIZE_MAX,
            ..LIMITS
        };
        let queue = new_queue(own, &Budget::new(budget).into(), limits);
        let capacities = [None, Some(1), Some(8)];
        Self {
            end: End::open(queue),
            is_writer_awake: true,
            servers: [1, 2, 3].map(|serial| Server::new(serial, pick(&capacities, rng))),
            calls_made: 0,
            unanswered: BTreeSet::new(),
            waiting: Vec::new(),
        }
    }

    fn call(&mut self, server: usize, rng: &mut StdRng) {
        if self.calls_made == CALLS {
            return;
        }
        self.calls_made += 1;
        let number = self.calls_made;
        let size = pick(&MESSAGE_SIZES, rng);
        let address = ReplyAddress::new(self.end.queue.ends.local, CallRef::from_bits(number));
        let mut call = self.end.message(100 + number, number, size);
        call.remaining = Some(Duration::MAX);
        call.replies = [address].into();
        call.flow.can_wait = true;
        self.unanswered.insert(number);
        let waiting = self.end.push(server as u64 + 1, call).unwrap();
        self.waiting.extend(waiting);
    }

    fn write(&mut self) {
        if self.poll_writer() {
            self.is_writer_awake = self.end.queue.work() != Work::Wait;
            if self.is_writer_awake {
                self.end.write();
            }
        }
    }

    fn read(&mut self, peer: &mut Self, size: usize) {
        for received in self.end.read_signals(&mut peer.end, size).unwrap() {
            match received {
                (Target::Process(pid), Signal::Message(message)) => {
                    self.servers[pid.serial() as usize - 1].deliver(message);
                }
                (_, Signal::Reply { call, .. }) => {
                    assert!(self.unanswered.remove(&call.bits()), "duplicate reply");
                }
                other => panic!("{other:?}"),
            }
        }
    }

    fn is_idle(&mut self) -> bool {
        self.calls_made == CALLS
            && self.end.written.is_empty()
            && !self
                .servers
                .iter()
                .any(|server| server.woken.0.load(Relaxed))
            && !self.poll_writer()
    }

    /// Returns `true` if the writer is awake, or has been woken.
    fn poll_writer(&mut self) -> bool {
        let mut cx = Context::from_waker(Waker::noop());
        self.is_writer_awake |= pin!(self.end.queue.changed()).poll(&mut cx).is_ready();
        self.is_writer_awake
    }

    fn has_waiting_call(&self) -> bool {
        let cx = Context::from_waker(Waker::noop());
        let last = self.waiting.last();
        last.is_some_and(|call| call.poll_sent(&cx).is_pending())
    }

    fn has_congested_server(&self) -> bool {
        let is_blocked = |server: &Server| server.is_congested && !server.woken.0.load(Relaxed);
        self.servers.iter().any(is_blocked)
    }
}

/// A server that handles its next message only after it has sent all casts of the previous one.
struct Server {
    serial: u64,
    /// The capacity of the mailbox, unless it is the default.
    capacity: Option<u32>,
    mailbox: VecDeque<Encoded>,
    /// The casts that the current handler still has to send: the receiver's index, and the size.
    casts: VecDeque<(usize, usize)>,
    /// The cast for which the server is in `cast_wait`.
    waiting: Option<Waiting>,
    woken: Arc<Woken>,
    is_congested: bool,
    casts_sent: usize,
    casts_handled: usize,
}

impl Server {
    fn new(serial: u64, capacity: Option<u32>) -> Self {
        Self {
            serial,
            capacity,
            mailbox: VecDeque::new(),
            casts: VecDeque::new(),
            waiting: None,
            woken: Arc::new(Woken(true.into())),
            is_congested: false,
            casts_sent: 0,
            casts_handled: 0,
        }
    }

    fn deliver(&mut self, message: Encoded) {
        if let Some(capacity) = self.capacity {
            Arc::clone(message.flow.account().unwrap()).set_capacity(capacity);
        }
        // A server that is blocked does not wait for its mailbox.
        if self.mailbox.is_empty() && self.waiting.is_none() {
            self.woken.wake_by_ref();
        }
        self.mailbox.push_back(message);
    }

    /// Lets `cast_wait` time out. The handler then returns without sending its other casts.
    fn time_out(&mut self) {
        assert!(self.waiting.take().unwrap().withdraw());
        self.casts_sent -= 1;
        self.casts.clear();
        self.woken.wake_by_ref();
    }

    fn step(&mut self, end: &End, rng: &mut StdRng) {
        let waker = Waker::from(Arc::clone(&self.woken));
        if self.woken.0.swap(false, Relaxed) && self.poll_step(end, &waker, rng).is_ready() {
            waker.wake();
        }
    }

    fn poll_step(&mut self, end: &End, waker: &Waker, rng: &mut StdRng) -> Poll<()> {
        if let Some(waiting) = &self.waiting {
            let is_sent = std::task::ready!(waiting.poll_sent(&Context::from_waker(waker)));
            assert!(is_sent, "the cast was dropped");
            self.waiting = None;
        }
        if let Some((to, size)) = self.casts.pop_front() {
            let mut cast = end.message(self.serial, 0, size);
            cast.flow.can_wait = true;
            self.waiting = end.push(to as u64 + 1, cast).unwrap();
            self.casts_sent += 1;
            return Poll::Ready(());
        }
        self.is_congested = self.mailbox.front().is_some_and(|message| {
            message.own_call().is_some() && message.flow.account().unwrap().is_congested(waker)
        });
        let Some(message) = self.mailbox.pop_front_if(|_| !self.is_congested) else {
            return Poll::Pending;
        };
        if let Some(ReplyAddress { call, .. }) = message.own_call() {
            let body = payload(pick(&REPLY_SIZES, rng)).into();
            end.answer(&Signal::Reply { call, body }).unwrap();
            if rng.random_ratio(1, 4) {
                self.casts.push_back((SINK, pick(&MESSAGE_SIZES, rng)));
            }
        } else {
            self.casts_handled += 1;
        }
        Poll::Ready(())
    }
}

/// Whether a server has been woken.
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Relaxed);
    }
}

fn pick<T: Copy>(values: &[T], rng: &mut StdRng) -> T {
    *values.choose(rng).unwrap()
}
