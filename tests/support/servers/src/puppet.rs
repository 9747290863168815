//! `Puppet`: a server that does to other processes what a test tells it, and records what it sees.

use std::num::NonZeroUsize;
use std::time::Duration;

use noex::Bytes;
use noex::prelude::*;
use noex::process::MonitorRef;

/// What a puppet does, as a call or as a cast.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Action {
    Nothing,
    Note(u8),
    Data(Bytes),
    /// Takes this local name.
    Register(String),
    /// Suspends a process of the same node.
    Suspend(Pid),
    Resume(Pid),
    Link(Pid),
    Unlink(Pid),
    Monitor(Pid),
    /// Removes the last monitor.
    Demonitor,
    TrapExit,
    Exit(Pid, ExitReason),
    Stop(Pid),
    Cast(Pid, Box<Self>),
    Call(Pid, Box<Self>, Duration),
    /// Casts to a process, and waits until it has ended.
    Finish(Pid, Box<Self>),
    After(Duration, Box<Self>),
    /// Replies after this delay. Until then, a timer holds the reply handle.
    ReplyAfter(Duration),
    /// Sets a timer, and cancels it.
    CancelledAfter(Duration, Box<Self>),
    /// Ends without a reply.
    End(ExitReason),
    Panic,
    DropReply,
    KeepReply,
    /// Passes the reply handle to another puppet, with an action.
    PassReply(Pid, Box<Self>),
    /// Passes the last reply handle that was kept to another puppet, which keeps it.
    PassKeptReply(Pid),
}

/// What has happened to a puppet.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Seen {
    Note(u8),
    Data(Bytes),
    Down(Pid, ExitReason),
    Exit(Pid, ExitReason),
    /// The result of its call or stop.
    Returned(Result<(), CallError>),
}

#[derive(Serialize, Deserialize)]
pub enum PuppetCall {
    Do(Action, ReplyTo<()>),
    Seen(ReplyTo<Vec<Seen>>),
    /// Starts another puppet on the same node.
    Start(ReplyTo<Pid>),
    /// Like `Start`, with this mailbox capacity.
    StartWithCapacity(NonZeroUsize, ReplyTo<Pid>),
    /// Returns the processes that monitor the puppet, and then the linked ones.
    Relations(ReplyTo<Vec<Pid>>),
    /// Returns this many bytes.
    Zeros(usize, ReplyTo<Bytes>),
    /// Decoding this call fails after its reply handle was decoded.
    Undecodable(ReplyTo<()>, #[serde(deserialize_with = "refuse")] ()),
    /// Does nothing with the filter.
    Filter(Filter, ReplyTo<()>),
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Filter {
    Not(Box<Self>),
    Word(String),
}

#[derive(Default)]
pub struct Puppet {
    seen: Vec<Seen>,
    monitors: Vec<MonitorRef>,
    kept: Vec<ReplyTo<()>>,
}

impl GenServer for Puppet {
    type Args = ();
    type Call = PuppetCall;
    type Cast = (Action, Option<ReplyTo<()>>);

    fn protocol() -> &'static str {
        "noex.test.Puppet"
    }

    async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self::default())
    }

    async fn handle_call(&mut self, call: PuppetCall, cx: &mut Context<Self>) -> Flow {
        match call {
            PuppetCall::Do(action, reply) => {
                return self.handle_cast((action, Some(reply)), cx).await;
            }
            PuppetCall::Seen(reply) => reply.send(self.seen.clone()),
            PuppetCall::Start(reply) => reply.send(Self::start(()).await.expect("it starts").pid()),
            PuppetCall::StartWithCapacity(capacity, reply) => {
                let started = Self::start(()).mailbox_capacity(capacity).await;
                reply.send(started.expect("it starts").pid());
            }
            PuppetCall::Relations(reply) => {
                let info = cx.node().process_info(cx.pid()).expect("it runs");
                reply.send([info.monitored_by, info.links].concat());
            }
            PuppetCall::Zeros(size, reply) => reply.send(vec![0; size].into()),
            PuppetCall::Undecodable(reply, ()) | PuppetCall::Filter(_, reply) => reply.send(()),
        }
        Flow::Continue
    }

    async fn handle_cast(
        &mut self,
        (action, mut reply): Self::Cast,
        cx: &mut Context<Self>,
    ) -> Flow {
        let cast = |to: Pid, message| Self::cast(to, message).expect("the puppet runs");
        match action {
            Action::Nothing => {}
            Action::Note(number) => self.seen.push(Seen::Note(number)),
            Action::Data(bytes) => self.seen.push(Seen::Data(bytes)),
            Action::Register(name) => cx.node().register(&name, cx.pid()).expect("it is free"),
            Action::Suspend(pid) => assert!(cx.node().suspend(pid)),
            Action::Resume(pid) => assert!(cx.node().resume(pid)),
            Action::Link(pid) => cx.link(pid),
            Action::Unlink(pid) => cx.unlink(pid),
            Action::Monitor(pid) => self.monitors.push(cx.monitor(pid)),
            Action::Demonitor => cx.demonitor(self.monitors.pop().expect("there is a monitor")),
            Action::TrapExit => cx.trap_exit(true),
            Action::Exit(pid, reason) => cx.exit(pid, reason),
            Action::Stop(pid) => self.seen.push(Seen::Returned(Self::stop(pid).await)),
            Action::Cast(pid, action) => cast(pid, (*action, None)),
            Action::Call(pid, action, timeout) => {
                let call = Self::call(pid, |reply| PuppetCall::Do(*action, reply));
                self.seen.push(Seen::Returned(call.timeout(timeout).await));
            }
            Action::Finish(pid, action) => {
                let ended = cx.node().ended(pid);
                cast(pid, (*action, None));
                ended.await;
            }
            Action::After(delay, action) => {
                cx.cast_after(delay, (*action, None));
            }
            Action::ReplyAfter(delay) => {
                cx.cast_after(delay, (Action::Nothing, reply.take()));
            }
            Action::CancelledAfter(delay, action) => {
                cx.cancel_timer(cx.cast_after(delay, (*action, None)));
            }
            Action::End(reason) => return Flow::Stop(reason),
            Action::Panic => panic!("it broke"),
            Action::DropReply => reply = None,
            Action::KeepReply => self.kept.extend(reply.take()),
            Action::PassReply(pid, action) => cast(pid, (*action, reply.take())),
            Action::PassKeptReply(pid) => {
                let kept = self.kept.pop().expect("a handle was kept");
                cast(pid, (Action::KeepReply, Some(kept)));
            }
        }
        if let Some(reply) = reply {
            reply.send(());
        }
        Flow::Continue
    }

    async fn handle_info(&mut self, info: Info, _cx: &mut Context<Self>) -> Flow {
        match info {
            Info::Down(down) => self.seen.push(Seen::Down(down.pid, down.reason)),
            Info::Exit(exit) => self.seen.push(Seen::Exit(exit.from, exit.reason)),
            _ => {}
        }
        Flow::Continue
    }
}

fn refuse<'de, D: serde::Deserializer<'de>>(_: D) -> Result<(), D::Error> {
    Err(serde::de::Error::custom("this field is never valid"))
}
