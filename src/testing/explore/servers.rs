//! `Servers`: the servers that run, and their lines and sites.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::task::Context;
use std::time::Duration;

use noex_core::codec::text_of;
use noex_core::explorer::{self, Callback};
use noex_core::mailbox::Info;
use noex_core::node::PeerEvent;
use noex_core::process::current_pid;
use noex_core::{ExitReason, LocalNode, Pid};
use tokio::time::{Sleep, sleep};

use super::blind::BlindSpot;
use super::director::{Actor, CLIENT, RECOVERY_TIME, State};
use super::plan::Harm;
use super::site::Place;
use super::story::{Weight, Who};
use super::words::{is_blocking, method_of, span, type_of_supervisor, type_of_user};
use crate::registry::GroupEvent;
use crate::store::Alarm;

/// Each message of the scenario is a site in this many servers of each type.
const TARGETS_MAX: usize = 4;

/// The pids of this many servers are replaced with names.
const NAMED_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Servers {
    /// Those that have ended stay, for the lines that name them.
    pub(super) known: BTreeMap<Pid, Server>,
    /// The servers of the user that run on hosts, by their types and in the order of their starts.
    targets: BTreeMap<String, Vec<(Pid, LocalNode)>>,
    /// The supervisors on hosts. Those with a parent among them can give up.
    supervisors: Vec<Supervisor>,
    /// The exit signals of faults, with their senders and receivers. They are sent when the state is no
    /// longer locked.
    pub(super) exits: Vec<(LocalNode, Pid, Pid, ExitReason)>,
    /// The longest time-out of the calls of each name.
    timeouts: BTreeMap<String, Duration>,
    /// The shortest time-out of a call that may still wait, and when it ends.
    shortest: (Duration, Duration),
    /// The type of a plain server that has handled a message on the node of the scenario.
    pub(super) on_client: Option<String>,
    /// Whether such a server has handled a message on a host.
    pub(super) has_plain_work: bool,
    pub(super) has_durable_work: bool,
}

pub(super) struct Server {
    /// `None` for a server of noex.
    pub(super) actor: Option<Actor>,
    pub(super) is_durable: bool,
    is_entity: bool,
    pause: Option<Pin<Box<Sleep>>>,
}

#[derive(Clone)]
struct Supervisor {
    who: Who,
    node: LocalNode,
    pid: Pid,
    parent: Option<Pid>,
}

/// A callback in the words of a story.
pub(super) struct Handler {
    pub(super) method: String,
    pub(super) text: String,
    /// The name under which it was sent, if it is a call or a cast.
    pub(super) name: Option<String>,
    pub(super) is_call: bool,
    /// Whether it is a cast, or a call that takes `&mut self`.
    pub(super) is_changing: bool,
}

impl Handler {
    /// This runs code of the user, so the state must not be locked.
    pub(super) fn of(callback: Callback<'_>) -> Self {
        let (message, is_call, is_changing) = match callback {
            Callback::Call(call, changing) => (call, true, changing.contains(&(call.name)())),
            Callback::Cast(cast) => (cast, false, true),
            Callback::Info(Info::Other(other)) if other.is::<Alarm>() => {
                return Self::named("alarm");
            }
            Callback::Info(_) => return Self::named("info"),
            Callback::Init | Callback::Resume => return Self::named("init"),
            Callback::Continue => return Self::named("continue"),
            Callback::Terminate => return Self::named("terminate"),
        };
        let name = method_of((message.name)()).0;
        let (method, arguments) = match &*(message.text)() {
            // The messages of a `local` server can't be serialized.
            "…" => (name.clone(), String::new()),
            text => method_of(text),
        };
        Self {
            text: format!("{method}{arguments}"),
            method,
            name: Some(name),
            is_call,
            is_changing,
        }
    }

    fn named(method: &str) -> Self {
        Self {
            method: method.into(),
            text: method.into(),
            name: None,
            is_call: false,
            is_changing: false,
        }
    }
}

impl Servers {
    pub(super) fn actor(&self, pid: Pid) -> Option<&Actor> {
        self.known.get(&pid)?.actor.as_ref()
    }

    pub(super) fn set_actor(&mut self, pid: Pid, actor: Actor) {
        if let Some(server) = self.known.get_mut(&pid) {
            server.actor = Some(actor);
        }
    }

    pub(super) fn is_plain(&self, pid: Pid) -> bool {
        self.known
            .get(&pid)
            .is_some_and(|server| !server.is_durable)
    }

    pub(super) fn is_durable(&self, pid: Pid) -> bool {
        self.known.get(&pid).is_some_and(|server| server.is_durable)
    }

    pub(super) fn add_timeout(&mut self, method: &str, timeout: Duration, now: Duration) {
        let longest = self.timeouts.entry(method.into()).or_default();
        *longest = timeout.max(*longest);
        let (shortest, ends) = self.shortest;
        if timeout <= shortest || now >= ends {
            self.shortest = (timeout, now.saturating_add(timeout));
        }
    }

    pub(super) fn name(&self, pid: Pid) -> String {
        match self.actor(pid) {
            Some(Actor { who, .. }) => format!("{who} on {}", who.node),
            None => "a process".into(),
        }
    }

    /// Replaces the pids in the text of a message with the names of their servers.
    pub(super) fn name_pids(&self, mut text: String) -> String {
        let of_user = self
            .known
            .iter()
            .filter(|(_, server)| server.actor.is_some());
        for (pid, _) in of_user.take(NAMED_MAX) {
            if !text.contains("Pid {") {
                break;
            }
            text = text.replace(&text_of(pid), &self.name(*pid));
        }
        text
    }

    pub(super) fn describe(&self, info: &Info) -> Option<String> {
        Some(match info {
            Info::Down(down) => format!(
                "Down of {}: {}",
                self.name(down.pid),
                self.why(&down.reason)
            ),
            Info::Exit(exit) => format!(
                "Exit of {}: {}",
                self.name(exit.from),
                self.why(&exit.reason)
            ),
            Info::Node(PeerEvent::Up(peer)) => format!("{} is up", peer.id.name()),
            Info::Node(PeerEvent::Down { peer, .. }) => format!("{} is down", peer.id.name()),
            Info::Idle => "its idle time-out".into(),
            Info::Other(other) => match other.downcast_ref()? {
                GroupEvent::Joined { group, pid } => {
                    format!("{} has joined {group:?}", self.name(*pid))
                }
                GroupEvent::Left { group, pid } => {
                    format!("{} has left {group:?}", self.name(*pid))
                }
            },
            _ => return None,
        })
    }

    fn why(&self, reason: &ExitReason) -> String {
        match reason {
            ExitReason::NameConflict(winner) => format!("lost its name to {}", self.name(*winner)),
            ExitReason::Panic(panic) => format!("panicked: {}", panic.message),
            other => other.to_string(),
        }
    }
}

impl State {
    pub(super) fn start_server(&mut self, server: &explorer::Server<'_>) {
        let pid = server.pid;
        let known = Server {
            actor: None,
            is_durable: server.is_durable,
            is_entity: server.key.is_some(),
            pause: None,
        };
        self.servers.known.insert(pid, known);
        let node = server.node.id().name();
        if let Some(kind) = type_of_supervisor(server.type_name).filter(|_| node != CLIENT) {
            let all = &mut self.servers.supervisors;
            let parent = server
                .parent
                .filter(|parent| all.iter().any(|other| other.pid == *parent));
            all.push(Supervisor {
                who: Who::new(kind, node),
                node: server.node.clone(),
                pid,
                parent,
            });
        }
        let Some(kind) = type_of_user(server.type_name) else {
            return;
        };

        let who = match server.key {
            Some(key) => Who::new(format!("{kind} {key:?}"), node),
            None => self.story.number(Who::new(kind, node), pid.to_string()),
        };
        self.servers.set_actor(pid, Actor::new(who));
        if is_blocking(server.type_name) {
            self.sight.spots.insert(BlindSpot::Thread(kind.into()));
        }
        if node != CLIENT {
            let targets = self.servers.targets.entry(kind.into()).or_default();
            targets.push((pid, server.node.clone()));
        } else if server.is_durable || server.key.is_some() {
            self.sight.spots.insert(BlindSpot::OnClient(kind.into()));
        }

        if !server.is_durable {
            self.begin_plain(pid, "init", "starts".into());
        }
    }

    pub(super) fn end_server(&mut self, pid: Pid, reason: Option<&ExitReason>) {
        self.servers
            .supervisors
            .retain(|supervisor| supervisor.pid != pid);
        let Some(Actor { who, .. }) = self.servers.actor(pid).cloned() else {
            return;
        };
        for targets in self.servers.targets.values_mut() {
            targets.retain(|(target, _)| *target != pid);
        }
        self.activity.end_handler(pid, self.now());

        let server = &self.servers.known[&pid];
        let is_unloaded =
            server.is_durable && server.is_entity && reason == Some(&ExitReason::Normal);
        if let Some(reason) = reason.filter(|_| !is_unloaded) {
            let text = format!("ends: {}", self.servers.why(reason));
            if self.note(&who, "its end", text).is_some() && !reason.is_orderly() {
                // A restart can have a delay.
                self.recover_after(RECOVERY_TIME);
            }
        }
    }

    /// Begins a callback of a plain server. Returns its actor if it has got a line.
    pub(super) fn begin_plain(&mut self, pid: Pid, method: &str, text: String) -> Option<Actor> {
        let mut actor = self.servers.actor(pid)?.clone();
        actor.line = self.note(&actor.who, method, text);
        self.activity
            .begin_handler(pid, actor.who.does(method), self.now());
        self.servers.set_actor(pid, actor.clone());
        actor.line.map(|_| actor)
    }

    /// Handles the sites before a handler. Returns `true` if its server must fail instead of it.
    pub(super) fn disturb_handler(&mut self, pid: Pid, who: &Who, handler: &Handler) -> bool {
        if !self.script.has_all_servers || who.node == CLIENT {
            return false;
        }
        let method = &handler.method;
        self.disturb_process(pid, method);
        if self.servers.is_plain(pid) && self.meet_at(who, method, Place::Message).is_some() {
            self.tell(
                who,
                "",
                format!("fails at the start of {method}"),
                Weight::Fault,
            );
            return true;
        }

        let mut delay = self.meet_at(who, method, Place::Start(self.slack()));
        let call = handler.name.as_ref().filter(|_| handler.is_call);
        if let Some(&timeout) = call.and_then(|name| self.servers.timeouts.get(name)) {
            delay = self.meet_at(who, method, Place::Reply(timeout)).or(delay);
        }
        if let Some(delay) = delay.map(Harm::time)
            && let Some(server) = self.servers.known.get_mut(&pid)
        {
            server.pause = Some(Box::pin(sleep(delay)));
            if let Some(line) = server.actor.as_ref().and_then(|actor| actor.line) {
                self.story.line(line).weight = Weight::Minor;
            }
            self.recover_after(delay);
            let text = format!("is slow: {method} begins {} late", span(delay));
            self.tell(who, "", text, Weight::Fault);
        }
        false
    }

    /// Returns `true` while the current handler is delayed. Afterwards, its line is told.
    pub(super) fn poll_pause(&mut self, cx: &mut Context<'_>) -> Option<bool> {
        let pid = current_pid()?;
        let server = self.servers.known.get_mut(&pid)?;
        if server.pause.as_mut()?.as_mut().poll(cx).is_pending() {
            return Some(true);
        }
        server.pause = None;

        let mut actor = server.actor.clone()?;
        let late = self.story.line(actor.line?).clone();
        let line = self.tell(&late.who, &late.action, late.text, Weight::Usual);
        actor.line = Some(line);
        if let Some(handler) = self.handlers.get_mut(&pid) {
            handler.line = line;
            self.set_actor(actor.clone());
        }
        self.servers.set_actor(pid, actor);
        Some(false)
    }

    /// Handles a call, a cast or a published value of the running code.
    pub(super) fn send(&mut self, action: &str) {
        let Actor { who, line, .. } = self.actor();
        let now = self.now();
        let is_new_moment = match line {
            Some(line) => {
                let line = self.story.line(line);
                let is_first = line.effects.is_empty() && line.at == now;
                line.add_effect(action.into());
                !is_first
            }
            None => true,
        };
        if !self.admit(&who, action) {
            return;
        }

        if self
            .meet_at(&who, action, Place::Link(self.slack()))
            .is_some()
            && line.is_none()
        {
            self.note(&who, action, action.into());
        }
        if who.node == CLIENT {
            self.disturb_hosts();
        } else if is_new_moment {
            self.meet_at(&who, action, Place::Node);
            if let Some(pid) = current_pid() {
                self.disturb_process(pid, action);
            }
        }
    }

    /// Lets a fault strike a host or a server that need not be doing anything.
    pub(super) fn disturb_hosts(&mut self) {
        for host in self.hosts.clone() {
            self.meet_at(&Who::new(&host, &host), "", Place::Node);
        }
        let types = self.servers.targets.values();
        let targets = types.flat_map(|targets| targets.iter().take(TARGETS_MAX));
        for pid in Vec::from_iter(targets.map(|(pid, _)| *pid)) {
            self.disturb_process(pid, "");
        }

        // It would take more kills of its children than a run has.
        for Supervisor {
            who,
            node,
            pid,
            parent,
        } in self.servers.supervisors.clone()
        {
            if let Some(parent) = parent
                && self.meet_at(&who, "", Place::Process).is_some()
            {
                self.tell(
                    &who,
                    "",
                    "gives up, and stops its children".into(),
                    Weight::Fault,
                );
                self.servers
                    .exits
                    .push((node, parent, pid, ExitReason::Shutdown));
            }
        }
    }

    fn disturb_process(&mut self, pid: Pid, action: &str) {
        let Some(Actor { who, .. }) = self.servers.actor(pid).cloned() else {
            return;
        };
        if self.meet_at(&who, action, Place::Process).is_some() {
            self.tell(&who, "", "is killed".into(), Weight::Fault);
            let mut targets = self.servers.targets.values().flatten();
            let target = targets.find(|(target, _)| *target == pid);
            let exit = target.map(|(_, node)| (node.clone(), node.pid(), pid, ExitReason::Killed));
            self.servers.exits.extend(exit);
        }
    }

    /// Returns the longest delay of which three let no waiting call time out.
    fn slack(&self) -> Duration {
        let (timeout, ends) = self.servers.shortest;
        if self.now() < ends {
            timeout / 4
        } else {
            Duration::MAX
        }
    }
}
