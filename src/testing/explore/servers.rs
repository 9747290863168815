//! `Servers`: the servers that run, and their lines and sites.

use std::mem;
use std::pin::Pin;
use std::task::Context;
use std::time::Duration;

use noex_core::codec::text_of;
use noex_core::explorer::{self, Callback};
use noex_core::mailbox::Info;
use noex_core::node::PeerEvent;
use noex_core::process::current_pid;
use noex_core::sorted::SortedMap;
use noex_core::{ExitReason, LocalNode, Pid};
use tokio::time::{Sleep, sleep};

use super::blind::BlindSpot;
use super::outages::RECOVERY_TIME;
use super::plan::Harm;
use super::site::Place;
use super::state::{Actor, CLIENT, State};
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
    known: SortedMap<Pid, Server>,
    /// The servers of the user that run on hosts, by their types and in the order of their starts.
    targets: SortedMap<String, Vec<(Pid, LocalNode)>>,
    /// The supervisors on hosts. Those with a parent among them can give up.
    supervisors: Vec<Supervisor>,
    /// The exit signals of faults, with their senders and receivers. They are sent when the state is no
    /// longer locked.
    exits: Vec<(LocalNode, Pid, Pid, ExitReason)>,
    /// The longest time-out of the calls of each name.
    timeouts: SortedMap<String, Duration>,
    /// The shortest time-out of a call that may still wait, and when it ends.
    shortest: (Duration, Duration),
    /// The server of each task that reads an attached stream.
    streams: SortedMap<Pid, Pid>,
}

struct Server {
    /// `None` for a server of noex.
    actor: Option<Actor>,
    protocol: &'static str,
    /// Whether the story has the item that its next `#[info]` method gets.
    is_item_told: bool,
    is_durable: bool,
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
            Callback::Event => return Self::named("event"),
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

    pub(super) fn add_stream(&mut self, task: Pid, server: Pid) {
        self.streams.insert(task, server);
    }

    /// Returns the server for which `task` has read an item, if it reads an attached stream.
    pub(super) fn tell_item(&mut self, task: Pid) -> Option<Actor> {
        let server = self.known.get_mut(self.streams.get(&task)?)?;
        server.is_item_told = true;
        server.actor.clone()
    }

    pub(super) fn take_told_item(&mut self, pid: Pid) -> bool {
        let server = self.known.get_mut(&pid);
        server.is_some_and(|server| mem::take(&mut server.is_item_told))
    }

    pub(super) fn take_exits(&mut self) -> Vec<(LocalNode, Pid, Pid, ExitReason)> {
        mem::take(&mut self.exits)
    }

    pub(super) fn protocol(&self, pid: Pid) -> &'static str {
        self.known.get(&pid).map_or("", |server| server.protocol)
    }

    pub(super) fn is_of_noex(&self, pid: Pid) -> bool {
        self.known.contains_key(&pid) && self.actor(pid).is_none()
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

pub(super) fn start_server(state: &mut State, server: &explorer::Server<'_>) {
    let pid = server.pid;
    let known = Server {
        actor: None,
        protocol: server.protocol,
        is_item_told: false,
        is_durable: server.is_durable,
        is_entity: server.key.is_some(),
        pause: None,
    };
    state.servers.known.insert(pid, known);
    let node = server.node.id().name();
    if let Some(kind) = type_of_supervisor(server.type_name).filter(|_| node != CLIENT) {
        let all = &mut state.servers.supervisors;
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
        None => state.story.number(Who::new(kind, node), pid.to_string()),
    };
    if !server.is_durable {
        state.restarts.handle_start(&who);
    }
    state.servers.set_actor(pid, Actor::new(who));
    if is_blocking(server.type_name) {
        state.sight.add(BlindSpot::Thread(kind.into()));
    }
    if node != CLIENT {
        let targets = state.servers.targets.entry(kind.into()).or_default();
        targets.push((pid, server.node.clone()));
    } else if server.is_durable || server.key.is_some() {
        state.sight.add(BlindSpot::OnClient(kind.into()));
    }

    if !server.is_durable {
        begin_plain(state, pid, "init", "starts".into());
    }
}

pub(super) fn end_server(state: &mut State, pid: Pid, reason: Option<&ExitReason>) {
    state
        .servers
        .supervisors
        .retain(|supervisor| supervisor.pid != pid);
    let Some(Actor { who, .. }) = state.servers.actor(pid).cloned() else {
        return;
    };
    for targets in state.servers.targets.values_mut() {
        targets.retain(|(target, _)| *target != pid);
    }
    state.activity.end_handler(pid, state.now());
    state.restarts.handle_end(&who, state.now());

    let server = &state.servers.known[&pid];
    let is_unloaded = server.is_durable && server.is_entity && reason == Some(&ExitReason::Normal);
    if let Some(reason) = reason.filter(|_| !is_unloaded) {
        let text = format!("ends: {}", state.servers.why(reason));
        if state.note(&who, "its end", text).is_some() && !reason.is_orderly() {
            // A restart can have a delay.
            state.recover_after(RECOVERY_TIME);
        }
    }
}

/// Begins a callback of a plain server. Returns its actor if it has got a line.
pub(super) fn begin_plain(
    state: &mut State,
    pid: Pid,
    method: &str,
    text: String,
) -> Option<Actor> {
    let mut actor = state.servers.actor(pid)?.clone();
    actor.line = state.note(&actor.who, method, text);
    state
        .activity
        .begin_handler(pid, actor.who.does(method), state.now());
    state.servers.set_actor(pid, actor.clone());
    actor.line.map(|_| actor)
}

/// Handles the sites before a handler. Returns `true` if its server must fail instead of it.
pub(super) fn disturb_handler(state: &mut State, pid: Pid, who: &Who, handler: &Handler) -> bool {
    if !state.has_all_servers() || who.node == CLIENT {
        return false;
    }
    let method = &handler.method;
    disturb_process(state, pid, method);
    if state.servers.is_plain(pid) && state.meet_at(who, method, Place::Message).is_some() {
        state.tell_fault(who, format!("fails at the start of {method}"));
        return true;
    }

    let mut delay = state.meet_at(who, method, Place::Start(slack(state)));
    let call = handler.name.as_ref().filter(|_| handler.is_call);
    if let Some(&timeout) = call.and_then(|name| state.servers.timeouts.get(name)) {
        delay = state.meet_at(who, method, Place::Reply(timeout)).or(delay);
    }
    if let Some(delay) = delay.map(Harm::time)
        && let Some(server) = state.servers.known.get_mut(&pid)
    {
        server.pause = Some(Box::pin(sleep(delay)));
        if let Some(line) = server.actor.as_ref().and_then(|actor| actor.line) {
            state.story.line(line).weight = Weight::Minor;
        }
        state.recover_after(delay);
        let text = format!("is slow: {method} begins {} late", span(delay));
        state.tell_fault(who, text);
    }
    false
}

/// Returns `true` while the current handler is delayed. Afterwards, its line is told.
pub(super) fn poll_pause(state: &mut State, cx: &mut Context<'_>) -> Option<bool> {
    let pid = current_pid()?;
    let server = state.servers.known.get_mut(&pid)?;
    if server.pause.as_mut()?.as_mut().poll(cx).is_pending() {
        return Some(true);
    }
    server.pause = None;

    let mut actor = server.actor.clone()?;
    let late = state.story.line(actor.line?).clone();
    let line = state.tell(&late.who, &late.action, late.text, Weight::Usual);
    actor.line = Some(line);
    if let Some(handler) = state.durable.handlers.get_mut(&pid) {
        handler.line = line;
        state.set_actor(actor.clone());
    }
    state.servers.set_actor(pid, actor);
    Some(false)
}

/// Handles a call, a cast or a published value of the running code.
pub(super) fn send(state: &mut State, action: &str, value: Option<&str>) {
    let Actor { who, line, .. } = state.actor();
    let now = state.now();
    let text = value.map_or_else(|| action.into(), |value| format!("{action}: {value}"));
    let is_new_moment = match line {
        Some(line) => {
            let line = state.story.line(line);
            let is_first = line.effects.is_empty() && line.at == now;
            line.add_effect(text.clone());
            !is_first
        }
        None => true,
    };
    // The handler of a call or a cast has a line, but a published value may have no reader.
    if line.is_none() && value.is_some() {
        state.note(&who, "publishes", text);
    }
    if !state.admit(&who, action) {
        return;
    }

    if state
        .meet_at(&who, action, Place::Link(slack(state)))
        .is_some()
        && line.is_none()
    {
        state.note(&who, action, action.into());
    }
    if who.node == CLIENT {
        disturb_hosts(state);
    } else if is_new_moment {
        state.meet_at(&who, action, Place::Node);
        if let Some(pid) = current_pid() {
            disturb_process(state, pid, action);
        }
    }
}

/// Lets a fault strike a host or a server that need not be doing anything.
pub(super) fn disturb_hosts(state: &mut State) {
    for host in state.hosts.names() {
        state.meet_at(&Who::new(&host, &host), "", Place::Node);
    }
    let types = state.servers.targets.values();
    let targets = types.flat_map(|targets| targets.iter().take(TARGETS_MAX));
    for pid in Vec::from_iter(targets.map(|(pid, _)| *pid)) {
        disturb_process(state, pid, "");
    }

    // It would take more kills of its children than a run has.
    for supervisor in state.servers.supervisors.clone() {
        if let Some(parent) = supervisor.parent
            && state.meet_at(&supervisor.who, "", Place::Process).is_some()
        {
            state.tell_fault(&supervisor.who, "gives up, and stops its children".into());
            state.servers.exits.push((
                supervisor.node,
                parent,
                supervisor.pid,
                ExitReason::Shutdown,
            ));
        }
    }
}

fn disturb_process(state: &mut State, pid: Pid, action: &str) {
    let Some(Actor { who, .. }) = state.servers.actor(pid).cloned() else {
        return;
    };
    if state.meet_at(&who, action, Place::Process).is_some() {
        state.tell_fault(&who, "is killed".into());
        let mut targets = state.servers.targets.values().flatten();
        let target = targets.find(|(target, _)| *target == pid);
        let exit = target.map(|(_, node)| (node.clone(), node.pid(), pid, ExitReason::Killed));
        state.servers.exits.extend(exit);
    }
}

/// Returns the longest delay of which three let no waiting call time out.
fn slack(state: &State) -> Duration {
    let (timeout, ends) = state.servers.shortest;
    if state.now() < ends {
        timeout / 4
    } else {
        Duration::MAX
    }
}
