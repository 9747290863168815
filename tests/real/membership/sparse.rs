//! Nodes that keep sessions with only two others, and open more on first use.

use std::cell::Cell;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use noex::prelude::*;
use noex_testkit::{assert_in_time, eventually, retry_after_stall, retry_after_stall_of};
use rustix::process::Signal;
use test_servers::probe::{GroupCall, Probe, ProbeCall, ProbeCast};

use crate::nodes::mesh::{ask, ask_to_ask, known, whereis};
use crate::nodes::plan::{INTERVAL, NodeProcess, Plan, config, down};

/// Anything that does not have to wait for a time-out takes less than this.
const AT_ONCE: Duration = Duration::from_millis(500);

/// How many sessions a node keeps if each node has one observer: one with its observer, and one
/// with the node that it observes.
pub(crate) const KEPT: usize = 2;

/// How long a node waits before it reopens a session that broke soon after it was opened.
const REDIAL_DELAY: Duration = Duration::from_millis(200);

/// A proxy in front of a node. Closing the proxy closes all its connections.
struct ClosableProxy {
    address: SocketAddr,
    is_closed: Arc<AtomicBool>,
    streams: Arc<Mutex<Vec<TcpStream>>>,
}

impl ClosableProxy {
    fn to(server: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = Self {
            address: listener.local_addr().unwrap(),
            is_closed: Arc::default(),
            streams: Arc::default(),
        };
        let is_closed = Arc::clone(&proxy.is_closed);
        let streams = Arc::clone(&proxy.streams);
        // The thread accepts connections until the test's process ends.
        std::thread::spawn(move || {
            for outside in listener.incoming().map_while(Result::ok) {
                let mut streams = streams.lock().unwrap();
                if is_closed.load(Ordering::SeqCst) {
                    continue;
                }
                let inside = TcpStream::connect(server).unwrap();
                for (from, to) in [(&outside, &inside), (&inside, &outside)] {
                    let from = from.try_clone().unwrap();
                    let to = to.try_clone().unwrap();
                    std::thread::spawn(move || forward(from, to));
                }
                streams.extend([outside, inside]);
            }
        });
        proxy
    }

    fn close(&self) {
        let streams = self.streams.lock().unwrap();
        self.is_closed.store(true, Ordering::SeqCst);
        for stream in &*streams {
            // The connection may have ended by itself.
            let _ended = stream.shutdown(Shutdown::Both);
        }
    }
}

fn forward(mut from: TcpStream, mut to: TcpStream) {
    let _broken = std::io::copy(&mut from, &mut to);
    let _ended = to.shutdown(Shutdown::Write);
}

/// The test's own node, with `probe-t`, and five nodes in processes that joined it through a proxy.
pub(crate) struct Sparse {
    pub(crate) node: Node,
    events: Events,
    pub(crate) others: Vec<NodeProcess>,
    proxy: ClosableProxy,
}

impl Sparse {
    /// Starts nodes that know each other and all names, and that all have a session with the test's
    /// node.
    async fn through_a_proxy(interval: Duration) -> Self {
        let sparse = Self::start(interval, Duration::from_mins(5)).await;
        eventually("all have a session with the test's node", async || {
            sparse.sessions() == sparse.others.len()
        })
        .await;
        sparse
    }

    /// Starts nodes that know each other and all names. Idle sessions are closed after `idle`.
    pub(crate) async fn start(interval: Duration, idle: Duration) -> Self {
        let config = config("t").observers(1).heartbeat_interval(interval);
        let node = Node::start(config.session_idle_timeout(idle))
            .await
            .unwrap();
        let probe = Probe::start(()).name(Global("probe-t"));
        let probe = probe.name(Group("probes")).on(node.local());
        probe.await.unwrap();
        let events = node.cluster().subscribe();
        let proxy = ClosableProxy::to(format!("127.0.0.1:{}", node.id().port()).parse().unwrap());
        let plans = ["b", "c", "d", "e", "f"].map(|name| {
            let plan = Plan::new(name).interval(interval).seed(&proxy.address);
            let plan = plan.log("info");
            plan.variable("NOEX_OBSERVERS", &1).variable(
                "NOEX_SESSION_IDLE_TIMEOUT",
                &format!("{}ms", idle.as_millis()),
            )
        });
        let others: Vec<NodeProcess> = plans.into_iter().map(Plan::start).collect();
        let sparse = Self {
            node,
            events,
            others,
            proxy,
        };
        for other in &sparse.others {
            known(&sparse.node, &other.probe()).await;
        }
        sparse.know_each_other().await;
        sparse
    }

    /// Waits until each node knows the names of all.
    async fn know_each_other(&self) {
        let _inside = self.node.enter();
        for asked in &self.others {
            for other in &self.others {
                let what = format!("{} knows {}", asked.id, other.probe());
                let there = async || whereis(&asked.probe(), &other.probe()).await.is_some();
                eventually(&what, there).await;
            }
        }
    }

    /// Like [`through_a_proxy`](Self::through_a_proxy), but each node has only the sessions that it
    /// keeps.
    async fn with_kept_sessions(interval: Duration) -> Self {
        let sparse = Self::through_a_proxy(interval).await;
        sparse.close_proxy().await;
        sparse
    }

    /// Closes the proxy, and waits until only the sessions are left that the test's node keeps.
    async fn close_proxy(&self) {
        self.proxy.close();
        let kept = || self.sessions() == KEPT;
        self.settled(kept).await;
    }

    /// Waits until `condition` was true, and no dial was pending, for long enough that no session
    /// is about to be lost or opened.
    async fn settled(&self, condition: impl Fn() -> bool) {
        let since = Cell::new(Instant::now());
        eventually("the sessions are stable", async || {
            if !condition() || self.node.cluster().stats().pending_dials != 0 {
                since.set(Instant::now());
            }
            since.get().elapsed() > REDIAL_DELAY * 2
        })
        .await;
    }

    pub(crate) fn sessions(&self) -> usize {
        self.node.cluster().stats().sessions
    }

    pub(crate) fn pids(&self) -> Vec<Pid> {
        let registry = self.node.registry();
        let pids = self
            .others
            .iter()
            .map(|other| registry.whereis(&other.probe()));
        pids.map(|pid| pid.expect("it is known")).collect()
    }

    /// Returns `true` if no node has come up or gone down since the last call.
    async fn no_node_came_or_went(&mut self) -> bool {
        let mut is_quiet = true;
        while let Ok(Some(event)) = tokio::time::timeout(Duration::ZERO, self.events.next()).await {
            is_quiet &= matches!(event, Ok(ClusterEvent::StatusChanged(_)));
        }
        is_quiet
    }
}

#[test]
fn calls_fail_at_once_when_their_session_breaks_and_the_next_signal_opens_another_one() {
    retry_after_stall(async || {
        let mut sparse = Sparse::through_a_proxy(INTERVAL).await;
        let node = sparse.node.clone();
        let _inside = node.enter();
        let pids = sparse.pids();
        let mut lost = Vec::new();
        for pid in &pids {
            let call = Probe::call(*pid, ProbeCall::Never).timeout(Duration::from_secs(60));
            let end = node.local().ended(*pid);
            lost.push(noex::spawn(async move { tokio::join!(call, end) }));
        }
        for other in &sparse.others {
            let asked = async || ask(&other.probe(), ProbeCall::OpenCalls).await.1 == 2;
            eventually(
                "the node has the unanswered call, and the one that asks",
                asked,
            )
            .await;
        }
        while tokio::time::timeout(Duration::ZERO, sparse.events.next())
            .await
            .is_ok()
        {}

        let closed = Instant::now();
        sparse.proxy.close();
        for lost in lost {
            let error = CallError::NoConnection { sent: true };
            let expected = (Err(error), ExitReason::NoConnection);
            assert_eq!(lost.await.unwrap(), expected);
        }
        let took = closed.elapsed();
        assert_in_time!(took < AT_ONCE, "{took:?}");
        sparse.close_proxy().await;

        for pid in pids {
            let (_, same) = Probe::call(pid, ProbeCall::Where).await.unwrap();
            assert_eq!(same, pid);
        }
        assert_eq!(sparse.sessions(), sparse.others.len());
        assert_in_time!(sparse.no_node_came_or_went().await);
        assert_eq!(node.local().pending_calls(), 0);
    });
}

#[test]
fn names_and_groups_spread_over_a_few_sessions_and_calls_open_the_others() {
    retry_after_stall(async || {
        let mut sparse = Sparse::with_kept_sessions(INTERVAL).await;
        let node = sparse.node.clone();
        let _inside = node.enter();
        assert_eq!(node.cluster().connected_nodes().len(), sparse.others.len());
        let late = Probe::start(()).name(Global("late")).name(Group("lates"));
        let late = late.await.unwrap().pid();
        let mut probes: Vec<String> = sparse.others.iter().map(NodeProcess::probe).collect();
        for probe in &probes {
            let asked = Instant::now();
            // Messages that are sent without a session arrive in order once there is one.
            let pid = node.registry().whereis(probe).unwrap();
            for number in 0..1_000 {
                Probe::cast(pid, ProbeCast::Note(number)).unwrap();
            }
            let casts = ask(probe, ProbeCall::Casts).await;
            assert!(casts.into_iter().eq(0..1_000), "{probe}");
            let took = asked.elapsed();
            assert_in_time!(took < AT_ONCE, "{probe}: {took:?}");
            eventually(
                "the name that was registered in between is known",
                async || whereis(probe, "late").await == Some(late),
            )
            .await;
            let members = |reply| GroupCall::Members("lates".to_owned(), reply);
            assert_eq!(
                ask(probe, |reply| ProbeCall::Group(members(reply))).await,
                [late]
            );
            let watch = |reply| ProbeCall::Watch(late, reply);
            ask(probe, watch).await;
        }
        assert_eq!(sparse.sessions(), sparse.others.len());

        probes.push("probe-t".to_owned());
        for asked in &probes {
            for other in probes.iter().filter(|other| *other != asked) {
                let (id, _) = ask_to_ask(asked, other).await.unwrap();
                assert_eq!(format!("probe-{}", id.name()), *other);
            }
        }
        // A monitor also works if there was no session with the node of the process.
        Probe::stop(late).await.unwrap();
        for probe in &probes[..sparse.others.len()] {
            eventually("its watcher is notified", async || {
                ask(probe, ProbeCall::Casts).await.last() == Some(&u64::MAX)
            })
            .await;
            eventually("its name is gone", async || {
                whereis(probe, "late").await.is_none()
            })
            .await;
        }
        let members = Group("probes").members();
        assert_eq!(members.len(), probes.len());
        sparse.events = node.cluster().subscribe();
        assert_in_time!(sparse.no_node_came_or_went().await);
    });
}

#[test]
fn a_reply_handle_can_move_between_nodes_without_sessions_and_its_loss_is_noticed() {
    retry_after_stall(async || {
        let sparse = Sparse::with_kept_sessions(INTERVAL).await;
        let node = sparse.node.clone();
        let _inside = node.enter();
        let probes: Vec<String> = sparse.others.iter().map(NodeProcess::probe).collect();
        for (asked, other) in probes.iter().zip(probes.iter().cycle().skip(1)) {
            let pass = |reply| ProbeCall::PassTo(other.clone(), reply);
            let answered_by = ask(asked, pass).await;
            assert_eq!(node.registry().whereis(other), Some(answered_by));
        }
        let mut others = sparse.others;
        let mut killed = others.pop().unwrap();
        let borrower = killed.probe();
        let lend = |reply| ProbeCall::LendTo(borrower, reply);
        let lent = Probe::call(Global(others[0].probe()), lend).timeout(Duration::from_secs(60));
        let lent = noex::spawn(lent);
        eventually(
            "the node has the handle, and that of this call",
            async || ask(&killed.probe(), ProbeCall::OpenCalls).await.1 == 2,
        )
        .await;
        let at = Instant::now();
        killed.kill();
        let lost = CallError::NoConnection { sent: true };
        assert_eq!(lent.await.unwrap(), Err(lost));
        let took = at.elapsed();
        assert_in_time!(took < AT_ONCE, "{took:?}");
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes long: waits for the time-outs of connections"]
async fn calls_fail_if_no_session_can_be_opened_and_the_node_stays_up() {
    let interval = Duration::from_secs(5);
    let mut sparse = Sparse::with_kept_sessions(interval).await;
    let node = sparse.node.clone();
    let _inside = node.enter();
    let pids = sparse.pids();
    assert!(!sparse.no_node_came_or_went().await, "all have come");
    for other in &sparse.others {
        other.signal(Signal::STOP);
    }
    // Longer than the time-out of a dial, but too short for a node to be suspected.
    let timeout = Duration::from_secs(8);
    let mut waiting = Vec::new();
    for pid in &pids {
        let call = Probe::call(*pid, ProbeCall::Where).timeout(timeout);
        let end = tokio::time::timeout(timeout, node.local().ended(*pid));
        waiting.push(noex::spawn(async move { tokio::join!(call, end) }));
    }
    let mut failed = 0;
    for waiting in waiting {
        match waiting.await.unwrap() {
            (Err(CallError::NoConnection { sent: false }), Ok(ExitReason::NoConnection)) => {
                failed += 1;
            }
            // This call used an existing session.
            (Err(CallError::Timeout), Err(_elapsed)) => {}
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(failed, pids.len() - KEPT);
    for other in &sparse.others {
        other.signal(Signal::CONT);
    }
    for pid in pids {
        let (_, same) = Probe::call(pid, ProbeCall::Where).await.unwrap();
        assert_eq!(same, pid);
    }
    assert!(sparse.no_node_came_or_went().await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_sent_before_a_leave_arrive_even_without_a_session() {
    let sparse = Sparse::with_kept_sessions(INTERVAL).await;
    let witness = config("w")
        .observers(1)
        .seed(sparse.others[0].id.to_string());
    let witness = Node::start(witness).await.unwrap();
    for other in &sparse.others {
        known(&witness, &other.probe()).await;
    }
    let inside = sparse.node.enter();
    for pid in sparse.pids() {
        Probe::cast(pid, ProbeCast::Note(7)).unwrap();
    }
    drop(inside);
    sparse.node.stop().await;
    let _inside = witness.enter();
    for other in &sparse.others {
        assert_eq!(ask(&other.probe(), ProbeCall::Casts).await, [7]);
    }
}

#[test]
fn a_node_that_ends_is_down_on_all_others_with_or_without_a_session() {
    retry_after_stall_of(Duration::from_millis(500), async || {
        let mut sparse = Sparse::with_kept_sessions(INTERVAL).await;
        let node = sparse.node.clone();
        let _inside = node.enter();
        let pids = sparse.pids();
        let mut others = std::mem::take(&mut sparse.others);
        // The first of these nodes is not called before it ends, so there is usually no session
        // with it. The others are called first, which opens a session.
        for (at, end) in [(4, End::Kill), (3, End::Leave), (2, End::Kill)] {
            let mut ended = others.remove(at);
            let expected = match end {
                End::Kill => NodeDownReason::ConnectionClosed,
                End::Leave => NodeDownReason::GracefulShutdown,
            };
            let watched = (at != 4).then(|| node.local().ended(pids[at]));
            if watched.is_some() {
                Probe::call(pids[at], ProbeCall::Where).await.unwrap();
            }
            let since = Instant::now();
            match end {
                End::Kill => ended.kill(),
                End::Leave => assert!(ended.leave()),
            }
            assert_eq!(down(&mut sparse.events, &ended.id).await, expected);
            for other in &others {
                assert_eq!(other.wait_down(&ended.id), expected.to_string());
            }
            let took = since.elapsed();
            assert_in_time!(took < Duration::from_secs(1), "{at}: {took:?}");
            if let Some(watched) = watched {
                let reason = watched.await;
                assert!(matches!(
                    reason,
                    ExitReason::NoConnection | ExitReason::Shutdown
                ));
            }
            let error = Probe::call(pids[at], ProbeCall::Where).await.unwrap_err();
            assert_eq!(error, CallError::NoConnection { sent: false });
            eventually("its name is gone here", async || {
                node.registry().whereis(&ended.probe()).is_none()
            })
            .await;
            for other in &others {
                eventually("its name is gone there", async || {
                    whereis(&other.probe(), &ended.probe()).await.is_none()
                })
                .await;
            }
            // Each node has only one observer, so two ends at once would break the ring of
            // observers.
            sparse.settled(|| true).await;
        }
    });
}

/// How a node ends.
#[derive(Clone, Copy)]
enum End {
    Kill,
    Leave,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn twelve_nodes_with_eight_observers_each_can_all_call_each_other() {
    let mut nodes: Vec<Node> = Vec::new();
    for number in 0..12 {
        let seed = nodes.last().map(|node| node.id().to_string());
        let config = config(&format!("n{number}")).seeds(seed);
        let node = Node::start(config).await.unwrap();
        let probe = Probe::start(()).name(Global(format!("probe-n{number}")));
        probe.on(node.local()).await.unwrap();
        nodes.push(node);
    }
    for node in &nodes {
        eventually("it considers all others up", async || {
            node.cluster().connected_nodes().len() == nodes.len() - 1
        })
        .await;
        for number in 0..12 {
            known(node, &format!("probe-n{number}")).await;
        }
    }
    for node in &nodes {
        let _inside = node.enter();
        for other in &nodes {
            let name = format!("probe-{}", other.id().name());
            let (id, _) = ask(&name, ProbeCall::Where).await;
            assert_eq!(id, *other.id());
        }
        assert_eq!(node.cluster().stats().sessions, nodes.len() - 1);
    }
    let left = nodes.remove(5);
    let mut events: Vec<Events> = nodes
        .iter()
        .map(|node| node.cluster().subscribe())
        .collect();
    left.stop().await;
    for (node, events) in nodes.iter().zip(&mut events) {
        let reason = down(events, left.id()).await;
        assert_eq!(reason, NodeDownReason::GracefulShutdown);
        eventually("its name is gone", async || {
            node.registry().whereis("probe-n5").is_none()
        })
        .await;
    }
    for node in nodes {
        node.stop().await;
    }
}
