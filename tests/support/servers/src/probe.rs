//! `Probe`: a server on every node, for the tests to call. Its name is `probe-NODE`, and it is in
//! the group `probes`.

use std::ffi::OsString;
use std::time::Duration;

use noex::gen_server::{Accepted, Accepts};
use noex::prelude::*;
use noex::process::MonitorRef;

/// The most casts of a [`ProbeCast::Flood`]. Together they are larger than the smallest window.
pub const FLOOD_MAX: u64 = 200;

/// Servers that say where they are, and remember numbers.
#[noex::protocol(name = "noex.test.Found")]
pub trait Found {
    /// Returns the server's node and pid.
    #[call]
    fn place(&self) -> (NodeId, Pid);

    /// Remembers this number.
    #[cast]
    fn note(&mut self, number: u64);
}

/// The calls of a probe.
#[derive(Serialize, Deserialize)]
pub enum ProbeCall {
    /// Returns the probe's node and pid.
    Where(ReplyTo<(NodeId, Pid)>),
    /// Returns this text.
    Echo(String, ReplyTo<String>),
    /// Returns these bytes.
    EchoBytes(Vec<noex::Bytes>, ReplyTo<Vec<noex::Bytes>>),
    /// Makes this many large calls to that probe at once. Returns how many were answered.
    EchoMany(Pid, usize, ReplyTo<usize>),
    /// Returns a text of this many bytes.
    Text(usize, ReplyTo<String>),
    /// Panics with this message.
    Panic(String, ReplyTo<()>),
    /// Never replies, and keeps the reply handle.
    Never(ReplyTo<()>),
    /// Drops the reply handle.
    Drop(ReplyTo<()>),
    /// Replies after this time, with the number of calls that were handled before.
    Slow(Duration, ReplyTo<u64>),
    /// Lets the probe with this name reply.
    PassTo(String, ReplyTo<Pid>),
    /// Lets the probe with this name keep the reply handle.
    LendTo(String, ReplyTo<()>),
    /// Returns the casts so far, in the order in which they arrived.
    Casts(ReplyTo<Vec<u64>>),
    /// Remembers this number among the casts.
    Note(u64, ReplyTo<()>),
    /// Forgets the casts.
    Forget(ReplyTo<()>),
    /// Returns how many calls were handled so far, except for calls of this kind.
    Handled(ReplyTo<u64>),
    /// Casts these numbers to that probe, then ends.
    CastAndEnd(Pid, Vec<u64>, ReplyTo<()>),
    /// Monitors this process. Its end is recorded among the casts, as `u64::MAX`.
    Watch(Pid, ReplyTo<()>),
    /// Starts another probe under this local and global name, without a supervisor, and monitors
    /// it.
    Start(String, ReplyTo<Result<Pid, StartError>>),
    /// Starts a distributed supervisor of probes with these names, which waits for this number of
    /// nodes.
    Supervise(Vec<String>, usize, ReplyTo<Result<(), StartError>>),
    /// Returns why a probe that this one has started ended, or `None` if it still runs.
    EndOf(Pid, ReplyTo<Option<ExitReason>>),
    /// Asks the probe with this name where it is. This can be the called probe itself.
    Ask(String, ReplyTo<Result<(NodeId, Pid), CallError>>),
    /// Asks the probe with this pid where it is.
    AskPid(Pid, ReplyTo<Result<(NodeId, Pid), CallError>>),
    /// Returns the holder of this global name, as the probe's node sees it.
    Whereis(String, ReplyTo<Option<Pid>>),
    /// A call about process groups.
    Group(GroupCall),
    /// Returns the nodes that are connected to the probe's node.
    Connected(ReplyTo<Vec<NodeId>>),
    /// Returns how many names are held in the cluster, as the probe's node sees it.
    Registrations(ReplyTo<usize>),
    /// Returns how many calls of the probe's node wait for another node, and how many calls from
    /// other nodes it still has to answer.
    OpenCalls(ReplyTo<(usize, usize)>),
}

/// The calls of a probe about process groups.
#[derive(Serialize, Deserialize)]
pub enum GroupCall {
    /// Returns the members of this group, as the probe's node sees them.
    Members(String, ReplyTo<Vec<Pid>>),
    /// Monitors this group from now on, and returns its members.
    Watch(String, ReplyTo<Vec<Pid>>),
    /// Returns which processes joined (`true`) or left (`false`) the monitored groups, in order.
    Changes(ReplyTo<Vec<(bool, Pid)>>),
}

/// The casts of a probe.
#[derive(Serialize, Deserialize)]
pub enum ProbeCast {
    /// Remembers this number.
    Note(u64),
    /// Casts all remembered numbers to that probe when this one ends.
    ForwardCastsAtEnd(Pid),
    /// Keeps the reply handle, and never replies.
    Keep(ReplyTo<()>),
    /// Replies with the probe's pid.
    Answer(ReplyTo<Pid>),
    /// Waits for this time, and drops the bytes.
    Pause(Duration, noex::Bytes),
    /// Remembers this number, and drops the bytes.
    LargeNote(u64, noex::Bytes),
    /// Casts large notes to that probe until one times out or [`FLOOD_MAX`] are sent, and remembers
    /// how many were sent.
    Flood(Pid),
    /// Blocks all worker threads of the program for this time.
    Block(Duration),
}

#[derive(Default)]
pub struct Probe {
    casts: Vec<u64>,
    watched: Option<MonitorRef>,
    ends: Vec<(Pid, ExitReason)>,
    successor: Option<Pid>,
    kept: Vec<ReplyTo<()>>,
    handled: u64,
    group_changes: Vec<(bool, Pid)>,
}

/// Starts a distributed supervisor with these probes, which waits for this many nodes.
async fn supervise(names: Vec<String>, nodes: usize) -> Result<(), StartError> {
    let probe = |name: String| {
        let id = name.clone();
        ChildSpec::new(id, move || Probe::start(()).name(Global(name.clone())))
    };
    let supervisor = DistributedSupervisor::builder("probes").min_hosts(nodes);
    let started = supervisor.children(names.into_iter().map(probe)).start();
    started.await.map(drop)
}

impl Probe {
    fn end_of(&self, pid: Pid) -> Option<ExitReason> {
        let ended = self.ends.iter().find(|(ended, _)| *ended == pid);
        ended.map(|(_, reason)| reason.clone())
    }
}

impl GenServer for Probe {
    type Args = ();
    type Call = ProbeCall;
    type Cast = ProbeCast;

    fn protocol() -> &'static str {
        "noex.test.Probe"
    }

    fn protocols() -> &'static [Accepted<Self>] {
        const { &[Accepted::of::<dyn Found>()] }
    }

    async fn init((): (), cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        // Otherwise, `terminate` does not run when the supervisor stops the probe.
        cx.trap_exit(saved_casts().is_some());
        let saved = saved_casts().and_then(|file| std::fs::read_to_string(file).ok());
        let saved = saved.unwrap_or_default();
        let casts = saved
            .lines()
            .map(|number| number.parse().expect("saved by a probe"));
        Ok(Self {
            casts: casts.collect(),
            ..Self::default()
        })
    }

    async fn handle_call(&mut self, call: ProbeCall, cx: &mut Context<Self>) -> Flow {
        match call {
            ProbeCall::Handled(reply) => return answer(reply, self.handled),
            ProbeCall::Where(reply) => reply.send((cx.node().id().clone(), cx.pid())),
            ProbeCall::Echo(text, reply) => reply.send(text),
            ProbeCall::EchoBytes(bytes, reply) => reply.send(bytes),
            ProbeCall::EchoMany(to, count, reply) => reply.send(echo_many(to, count).await),
            ProbeCall::Text(size, reply) => reply.send("x".repeat(size)),
            ProbeCall::Panic(message, _reply) => panic!("{message}"),
            ProbeCall::Never(reply) => self.kept.push(reply),
            ProbeCall::Drop(reply) => drop(reply),
            ProbeCall::Slow(time, reply) => {
                tokio::time::sleep(time).await;
                reply.send(self.handled);
            }
            ProbeCall::PassTo(name, reply) => {
                Self::cast(Global(name), ProbeCast::Answer(reply)).expect("the probe runs");
            }
            ProbeCall::LendTo(name, reply) => {
                Self::cast(Global(name), ProbeCast::Keep(reply)).expect("the probe runs");
            }
            ProbeCall::Casts(reply) => reply.send(self.casts.clone()),
            ProbeCall::Note(number, reply) => {
                self.casts.push(number);
                reply.send(());
            }
            ProbeCall::Forget(reply) => {
                self.casts.clear();
                reply.send(());
            }
            ProbeCall::CastAndEnd(to, numbers, reply) => {
                for number in numbers {
                    Self::cast(to, ProbeCast::Note(number)).expect("the probe runs");
                }
                reply.send(());
                return Flow::Stop(ExitReason::Normal);
            }
            ProbeCall::Watch(pid, reply) => {
                self.watched = Some(cx.monitor(pid));
                reply.send(());
            }
            ProbeCall::Start(name, reply) => {
                let start = Self::start(()).name(name.clone());
                let started = start.name(Global(name)).await;
                reply.send(started.map(|probe| {
                    cx.monitor(probe.pid());
                    probe.pid()
                }));
            }
            ProbeCall::Supervise(names, nodes, reply) => reply.send(supervise(names, nodes).await),
            ProbeCall::EndOf(pid, reply) => reply.send(self.end_of(pid)),
            ProbeCall::Ask(name, reply) => {
                reply.send(Self::call(Global(name), ProbeCall::Where).await);
            }
            ProbeCall::AskPid(pid, reply) => {
                reply.send(Self::call(pid, ProbeCall::Where).await);
            }
            ProbeCall::Registrations(reply) => {
                reply.send(own_node().registry().stats().registrations);
            }
            ProbeCall::Whereis(name, reply) => {
                reply.send(own_node().registry().whereis(&name));
            }
            ProbeCall::Group(call) => self.handle_group_call(call, cx),
            ProbeCall::Connected(reply) => reply.send(own_node().cluster().connected_nodes()),
            ProbeCall::OpenCalls(reply) => {
                let node = cx.node();
                reply.send((node.pending_calls(), node.calls_in_flight()));
            }
        }
        self.handled += 1;
        Flow::Continue
    }

    async fn handle_cast(&mut self, cast: ProbeCast, cx: &mut Context<Self>) -> Flow {
        match cast {
            ProbeCast::Note(number) | ProbeCast::LargeNote(number, _) => self.casts.push(number),
            ProbeCast::ForwardCastsAtEnd(successor) => self.successor = Some(successor),
            ProbeCast::Pause(time, _) if time.is_zero() => {}
            ProbeCast::Pause(time, _) => tokio::time::sleep(time).await,
            ProbeCast::Flood(other) => {
                let message = |number| ProbeCast::LargeNote(number, vec![0; 50_000].into());
                let mut count = 0;
                while count < FLOOD_MAX
                    && Self::cast_wait(other, message(count))
                        .timeout(Duration::from_secs(1))
                        .await
                        .is_ok()
                {
                    count += 1;
                }
                self.casts.push(count);
            }
            ProbeCast::Block(time) => block_workers(time),
            ProbeCast::Keep(reply) => self.kept.push(reply),
            ProbeCast::Answer(reply) => reply.send(cx.pid()),
        }
        Flow::Continue
    }

    async fn handle_info(&mut self, info: Info, _cx: &mut Context<Self>) -> Flow {
        match info {
            Info::Down(down) => {
                if self.watched == Some(down.monitor) {
                    self.casts.push(u64::MAX);
                }
                self.ends.push((down.pid, down.reason));
            }
            Info::Other(other) => match other.downcast_ref() {
                Some(GroupEvent::Joined { pid, .. }) => self.group_changes.push((true, *pid)),
                Some(GroupEvent::Left { pid, .. }) => self.group_changes.push((false, *pid)),
                None => {}
            },
            _ => {}
        }
        Flow::Continue
    }

    async fn terminate(&mut self, _reason: &ExitReason, _cx: &mut Context<Self>) {
        if let Some(file) = saved_casts() {
            // Simulates a slow disk.
            tokio::time::sleep(Duration::from_millis(300)).await;
            let lines = self.casts.iter().map(|number| format!("{number}\n"));
            std::fs::write(file, lines.collect::<String>()).expect("it can be written");
        }
        let Some(successor) = self.successor else {
            return;
        };
        for number in &self.casts {
            Self::cast(successor, ProbeCast::Note(*number)).expect("the successor runs");
        }
    }
}

impl Accepts<dyn Found> for Probe {
    fn wrap_call(FoundCall::Place(reply): FoundCall) -> ProbeCall {
        ProbeCall::Where(reply)
    }

    fn wrap_cast(FoundCast::Note { number }: FoundCast) -> ProbeCast {
        ProbeCast::Note(number)
    }

    fn unwrap_cast(cast: ProbeCast) -> Option<FoundCast> {
        match cast {
            ProbeCast::Note(number) => Some(FoundCast::Note { number }),
            _ => None,
        }
    }
}

impl Probe {
    fn handle_group_call(&self, call: GroupCall, cx: &Context<Self>) {
        match call {
            GroupCall::Members(group, reply) => reply.send(Group(group).members()),
            GroupCall::Watch(group, reply) => {
                let members = Group(group).monitor(cx.this());
                reply.send(members.expect("it runs on a node with a registry"));
            }
            GroupCall::Changes(reply) => reply.send(self.group_changes.clone()),
        }
    }
}

/// The file in which the probes of this program save their casts when they end, and from which they
/// load them when they start.
fn saved_casts() -> Option<OsString> {
    std::env::var_os("TEST_SAVED_CASTS")
}

async fn echo_many(to: Pid, count: usize) -> usize {
    let echo = |reply| ProbeCall::Echo("x".repeat(60_000), reply);
    let calls = Probe::call_many(vec![to; count], echo).timeout(Duration::from_secs(30));
    calls.await.replies.len()
}

fn own_node() -> Node {
    Node::current().expect("a probe runs on a node")
}

fn answer<R: noex::Wire>(reply: ReplyTo<R>, with: R) -> Flow {
    reply.send(with);
    Flow::Continue
}

/// Blocks all worker threads for this time, so that no other task can run.
fn block_workers(time: Duration) {
    let now = tokio::time::Instant::now;
    let end = now() + time;
    for _ in 0..64 {
        noex::spawn(async move {
            while now() < end {
                std::thread::park_timeout(end.saturating_duration_since(now()));
            }
        });
    }
}
