//! How servers and their messages reach the director.
//!
//! A search that only knows durable servers must keep its runs. So for other servers, these hooks
//! don't use `during_run`, which would change when the watch looks at the run.

use std::fmt::Display;
use std::panic::resume_unwind;
use std::task::Context;
use std::time::Duration;
use std::{mem, thread};

use noex_core::call::Deadlock;
use noex_core::explorer::{Callback, Effect, Explorer, Sent, Server};
use noex_core::process::current_pid;
use noex_core::{CallError, EventKind, ExitReason, LocalNode, Panic, Pid, effects};

use super::blind::BlindSpot;
use super::director::{Actor, CLIENT, Director, OWN, RunningHandler, State, current_node};
use super::servers::Handler;
use super::site::Place;
use super::story::{Weight, Who};
use super::words::{method_of, type_of_user};

/// A loop never waits if it has this many turns at one simulated moment. A failure counts as several.
const TURNS_MAX: usize = 1_000_000;
const TURNS_OF_FAILURE: usize = 20;

/// The events of the log that a story has. It has its own words for the others.
const TOLD_EVENTS: [EventKind; 6] = [
    EventKind::SupervisorGaveUp,
    EventKind::StateLost,
    EventKind::StateRefused,
    EventKind::CastDropped,
    EventKind::BadMessage,
    EventKind::ProgrammingError,
];

impl Explorer for Director {
    fn server_starts(&self, server: Server<'_>) {
        self.state().start_server(&server);
    }

    fn name_is_taken(&self, server: &'static str) {
        if let Some(server) = type_of_user(server) {
            let text = "finds that its name is taken";
            self.state()
                .note(&Who::new(server, current_node()), text, text.into());
        }
    }

    fn process_ends(&self, pid: Pid, reason: Option<&ExitReason>) {
        self.state().end_server(pid, reason);
    }

    fn handler_begins(&self, pid: Pid, stored_name: Option<String>, callback: Callback<'_>) {
        if stored_name.is_none() && self.state().servers.actor(pid).is_none() {
            return;
        }
        self.count_turns(1);
        if let Callback::Resume = callback {
            return self.state().resume(pid, stored_name);
        }
        if stored_name.is_none() && !self.state().see_plain_work(pid) {
            return;
        }
        let mut handler = Handler::of(callback);
        if let Callback::Info(info) = callback
            && let Some(text) = self.state().servers.describe(info)
        {
            handler.text = text;
            // The infos of an interval must not use up the lines of these.
            if stored_name.is_none() {
                handler.method = "a notice".into();
            }
        }

        handler.text = self.state().servers.name_pids(handler.text);

        let must_fail = match stored_name {
            Some(name) => self.during_run(|state| state.begin_durable(pid, name, &handler)),
            None => self.act(|state| state.begin_plain_handler(pid, &handler)),
        };
        self.kill_struck_servers();
        if must_fail {
            unwind("a fault of the search");
        }
    }

    fn is_paused(&self, cx: &mut Context<'_>) -> bool {
        self.state().poll_pause(cx) == Some(true)
    }

    fn handler_ends(&self, pid: Pid) {
        if !self.state().servers.is_durable(pid) {
            return self.act(|state| state.activity.end_handler(pid, state.now()));
        }
        self.during_run(|state| {
            if let Some(handler) = state.handlers.remove(&pid) {
                state.changed_at = state.now();
                state.will_store(handler.line, handler.is_reading);
            }
        });
    }

    fn did(&self, effect: Effect) {
        if matches!(effect, Effect::Spawns) && !effects::are_held() {
            self.state().add_effect(effect);
        } else {
            if let Effect::SetsTimer(delay) = effect
                && !self.state().is_in_own_server()
                && let Some(node) = LocalNode::current()
            {
                self.state().see_timer(node.wall_clock(), delay);
            }
            self.during_run(|state| state.add_effect(effect));
        }
    }

    fn sends(&self, sent: Sent<'_>) {
        let (verb, server, name) = match sent {
            Sent::Call(server, name, _) => ("calls", server, name()),
            Sent::Cast(server, name) => ("casts", server, name),
            Sent::Value(group) => {
                self.state().see_sent("publish", true);
                return self.send(&format!("publishes to {group:?}"));
            }
        };
        let Some(server) = type_of_user(server) else {
            return;
        };
        let method = method_of(name).0;
        self.act(|state| {
            let is_cast = matches!(sent, Sent::Cast(..));
            state.see_sent(&method, is_cast);
            if is_cast && state.is_in_scenario() {
                state.activity.ask((server.into(), method.clone()));
            }
            if let Sent::Call(.., timeout) = sent {
                state.servers.add_timeout(&method, timeout, state.now());
            }
        });
        // A cast of a durable handler is told when it is held.
        if !matches!(sent, Sent::Cast(..)) || !effects::are_held() {
            self.send(&format!("{verb} {server}::{method}"));
        }
    }

    fn call_ends(&self, server: &'static str, error: Option<&CallError>) {
        self.act(|state| {
            if error == Some(&CallError::Deadlock) {
                state.deadlock = None;
            }
            if state.is_in_scenario() {
                let now = state.now();
                let (count, first, _) = state.failed_calls.unwrap_or((0, now, now));
                state.failed_calls = error.map(|_| (count + 1, first, now));
            }
        });
        if let Some(error) = error {
            self.message_fails("call", server, error);
        }
    }

    fn cast_fails(&self, server: &'static str, error: &CallError) {
        self.message_fails("cast", server, error);
    }

    fn finds_deadlock(&self, deadlock: &Deadlock) {
        let state = &mut *self.state();
        if !state.script.has_all_servers || state.deadlock.is_some() {
            return;
        }
        let cycle = deadlock.chain.iter().chain(deadlock.chain.first());
        let names = Vec::from_iter(cycle.map(|process| state.servers.name(process.pid)));
        if let Some((first, others)) = names.split_first() {
            let text = format!(
                "deadlock: {first} waits for {}",
                others.join(", which waits for ")
            );
            state.note(
                &Who::new("the log", current_node()),
                "deadlock",
                text.clone(),
            );
            state.deadlock = Some((text, state.now()));
            self.changed.notify_one();
        }
    }

    fn logs(&self, node: &LocalNode, kind: EventKind, message: &dyn Display) {
        if TOLD_EVENTS.contains(&kind) {
            let who = Who::new("the log", node.id().name());
            let text = message.to_string();
            self.state().note(&who, kind.name(), text);
        }
    }

    fn spawns_foreign_task(&self) {
        let state = &mut *self.state();
        let server = current_pid().and_then(|pid| state.servers.actor(pid).cloned());
        let job = Some(state.actor()).filter(|actor| actor.attempt.is_some());
        if let Some(Actor { who, .. }) = server.or(job)
            && who.node != CLIENT
        {
            state
                .sight
                .spots
                .insert(BlindSpot::ForeignTask(who.kind().into()));
        }
    }

    fn call_begins(&self, protocol: &str) -> Option<Duration> {
        if current_node() != CLIENT {
            return None;
        }
        self.during_run(|state| {
            let call = format!("a call to {protocol}");
            let harm = state.disturb(&state.actor(), &call, Place::Call)?;
            Some(harm.time())
        })
    }
}

impl Director {
    /// Ends a run whose code never lets the clock go on. The watch would never see that.
    pub(super) fn count_turns(&self, count: usize) {
        let mut state = self.state();
        let now = tokio::time::Instant::now();
        let turns = match state.turns {
            Some((at, turns)) if at == now => turns + count,
            Some(_) | None => count,
        };
        state.turns = Some((now, turns)).filter(|_| turns < TURNS_MAX);
        if turns >= TURNS_MAX {
            let who = state.actor().who;
            let error = state.last_error_text();
            drop(state);
            self.fail(
                "loop",
                format!("{who} is in a loop that never waits. Sleep between the tries{error}"),
            );
            unwind("the run has ended");
        }
    }

    pub(super) fn kill_struck_servers(&self) {
        let exits = mem::take(&mut self.state().servers.exits);
        for (node, from, to, reason) in exits {
            let _is_local = node.exit(from, to, reason);
        }
    }

    fn send(&self, action: &str) {
        self.count_turns(1);
        self.act(|state| {
            if state.tells_all() && !state.is_in_own_server() {
                state.send(action);
            }
        });
        self.kill_struck_servers();
    }

    fn message_fails(&self, what: &str, server: &str, error: &CallError) {
        if let Some(server) = type_of_user(server) {
            let state = &mut *self.state();
            let action = format!("a {what} to {server} fails");
            state.note(&state.actor().who, &action, format!("{action}: {error}"));
            if state.is_in_scenario() {
                state.last_error = Some(error.clone());
            }
        }
        self.count_turns(TURNS_OF_FAILURE);
    }
}

impl State {
    /// Records that a plain server has a message. Returns `true` if the search disturbs such servers.
    fn see_plain_work(&mut self, pid: Pid) -> bool {
        match self.servers.actor(pid).filter(|_| self.start.is_some()) {
            Some(Actor { who, .. }) if who.node == CLIENT => {
                self.servers.on_client = Some(who.kind().into());
            }
            Some(_) => self.servers.has_plain_work = true,
            None => {}
        }
        self.script.has_all_servers
    }

    /// Returns `true` if the server must fail instead of this handler.
    fn begin_plain_handler(&mut self, pid: Pid, handler: &Handler) -> bool {
        let told = self.begin_plain(pid, &handler.method, handler.text.clone());
        let Some(Actor { who, .. }) = self.servers.actor(pid).cloned() else {
            return false;
        };
        if who.node == CLIENT || self.start.is_none() {
            return false;
        }
        self.see_handler(&who, handler);
        if told.is_none() || handler.method == "terminate" {
            return false;
        }
        self.meet_at(&who, &handler.method, Place::Handler);
        self.disturb_handler(pid, &who, handler)
    }

    fn begin_durable(&mut self, pid: Pid, name: String, handler: &Handler) -> bool {
        let row = self.taken_row.take();
        if name.starts_with(OWN) {
            return false;
        }
        let (text, weight) = match (&*handler.text, row) {
            ("init", _) if self.deleted.remove(&name) => {
                ("init: it is created again".into(), Weight::Usual)
            }
            (text @ ("init" | "continue"), _) => (text.into(), Weight::Minor),
            (text, Some(row)) => (format!("{text}, {row}"), Weight::Usual),
            (text, None) => (text.into(), Weight::Usual),
        };

        let mut actor = Actor::new(Who::new(name, current_node()));
        let line = self.tell(&actor.who, &handler.method, text, weight);
        actor.line = Some(line);
        self.set_actor(actor.clone());
        self.servers.set_actor(pid, actor.clone());
        self.servers.has_durable_work = true;
        self.see_handler(&actor.who, handler);
        let running = RunningHandler {
            since: self.now(),
            line,
            is_reading: handler.is_call && !handler.is_changing,
        };
        self.handlers.insert(pid, running);

        if weight != Weight::Usual {
            return false;
        }
        self.meet_at(&actor.who, &handler.method, Place::Handler);
        handler.method != "init" && self.disturb_handler(pid, &actor.who, handler)
    }

    /// Follows a message of the scenario through the handlers that pass it on.
    fn see_sent(&mut self, method: &str, is_one_way: bool) {
        let Actor { who, line, .. } = self.actor();
        let handler = line.map(|line| self.story.line(line).action.clone());
        if self.is_in_scenario()
            || handler
                .as_ref()
                .is_some_and(|name| self.sight.is_asked(name))
        {
            self.sight.handle_sent(method);
        }
        match handler {
            Some(handler) if is_one_way => self.sight.handle_change(who.does(&handler), false),
            None if method == "publish" && self.tells_all() => {
                self.sight.handle_change(who.does(method), false);
            }
            Some(_) | None => {}
        }
    }

    fn see_handler(&mut self, who: &Who, handler: &Handler) {
        if let Some(name) = handler.name.as_ref().filter(|_| handler.is_changing) {
            self.sight.handle_change(who.does(name), false);
        }
    }

    /// Handles a server that continues with a state from elsewhere.
    fn resume(&mut self, pid: Pid, stored_name: Option<String>) {
        let Some(mut actor) = self.servers.actor(pid).cloned() else {
            return;
        };
        if let Some(name) = stored_name {
            actor.who = Who::new(name, actor.who.node);
            self.note(
                &actor.who,
                "its load",
                "starts with its stored state".into(),
            );
        } else if let Some(line) = actor.line {
            self.story.line(line).text = "starts with the state that has moved".into();
        }
        if self
            .script
            .struck
            .iter()
            .any(|fault| fault.harm.is_outage())
        {
            self.story.resumed = Some(actor.who.to_string());
        }
        self.servers.set_actor(pid, actor);
    }

    fn add_effect(&mut self, effect: Effect) {
        let Actor {
            who,
            line: Some(number),
            ..
        } = self.actor()
        else {
            return;
        };
        let method = self.story.line(number).action.clone();
        self.sight
            .handle_change(who.does(&method), matches!(effect, Effect::Other(_)));
        let effect = match effect {
            Effect::Deletes => {
                self.deleted.insert(who.name);
                "deletes its state".into()
            }
            Effect::Commits => {
                self.will_store(number, false);
                "commits before its end".into()
            }
            Effect::Continues if method == "init" => return,
            Effect::Continues => "leaves work to `#[continue_]`".into(),
            Effect::SetsTimer(_) => "sets a plain timer".into(),
            Effect::Spawns => "spawns a task".into(),
            Effect::Other(text) => text,
        };
        self.story.line(number).add_effect(effect);
    }

    fn is_in_own_server(&self) -> bool {
        let server = current_pid().and_then(|pid| self.servers.known.get(&pid));
        server.is_some_and(|server| server.actor.is_none())
    }

    fn is_in_scenario(&self) -> bool {
        self.start.is_some() && current_pid().is_none() && current_node() == CLIENT
    }
}

/// Ends the running code like a panic, but without the hook that would fail the run.
fn unwind(message: &str) {
    if !thread::panicking() {
        resume_unwind(Box::new(Panic::new(message.into(), None)));
    }
}
