//! How servers and their messages reach the director.
//!
//! A search that only knows durable servers must keep its runs. So for other servers, these hooks
//! don't use `during_run`, which would change when the watch looks at the run.

use std::panic::resume_unwind;
use std::task::Context;
use std::thread;
use std::time::Duration;

use noex_core::call::Deadlock;
use noex_core::explorer::{Callback, Effect, Explorer, Seen, Sent, Server};
use noex_core::log;
use noex_core::mailbox::Info;
use noex_core::process::current_pid;
use noex_core::{CallError, ExitReason, LocalNode, Panic, Pid, effects};

use super::blind::{BlindSpot, Used};
use super::director::Director;
use super::durable_work::RunningHandler;
use super::servers::{
    Handler, begin_plain, disturb_handler, end_server, poll_pause, send, start_server,
};
use super::site::Place;
use super::state::{Actor, CLIENT, OWN, State, current_node, is_host};
use super::store_hooks::{disturb, will_store};
use super::story::{Weight, Who};
use super::story_hooks::{see, see_log};
use super::words::{method_of, type_of_user};

/// A failed message counts as this many turns of a loop that never waits.
const TURNS_OF_FAILURE: usize = 20;

impl Explorer for Director {
    fn server_starts(&self, server: Server<'_>) {
        start_server(&mut self.state(), &server);
    }

    fn name_is_taken(&self, server: &'static str) {
        if let Some(server) = type_of_user(server) {
            let text = "finds that its name is taken";
            self.state()
                .note(&Who::new(server, current_node()), text, text.into());
        }
    }

    fn process_ends(&self, pid: Pid, reason: Option<&ExitReason>) {
        end_server(&mut self.state(), pid, reason);
    }

    fn handler_begins(&self, pid: Pid, stored_name: Option<String>, callback: Callback<'_>) {
        if stored_name.is_none() && self.state().servers.actor(pid).is_none() {
            return;
        }
        self.count_turns(1);
        if let Callback::Resume = callback {
            return resume(&mut self.state(), pid, stored_name);
        }
        if stored_name.is_none() && !see_plain_work(&mut self.state(), pid) {
            return;
        }
        if let Callback::Info(Info::Down(_)) = callback {
            see(self, Seen::Cancels("monitor"));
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
            Some(name) => self.during_run(|state| begin_durable(state, pid, name, &handler)),
            None => self.act(|state| begin_plain_handler(state, pid, &handler)),
        };
        self.kill_struck_servers();
        if must_fail {
            unwind("a fault of the search");
        }
    }

    fn is_paused(&self, cx: &mut Context<'_>) -> bool {
        poll_pause(&mut self.state(), cx) == Some(true)
    }

    fn handler_ends(&self, pid: Pid) {
        if !self.state().servers.is_durable(pid) {
            return self.act(|state| state.activity.end_handler(pid, state.now()));
        }
        self.during_run(|state| {
            if let Some(handler) = state.durable.handlers.remove(&pid) {
                state.timeline.handle_change(state.now());
                will_store(state, handler.line, handler.is_reading);
            }
        });
    }

    fn did(&self, effect: Effect) {
        if matches!(effect, Effect::Spawns) && !effects::are_held() {
            add_effect(&mut self.state(), effect);
        } else {
            if let Effect::SetsTimer(delay) = effect
                && !is_in_own_server(&self.state())
                && let Some(node) = LocalNode::current()
            {
                let state = &mut *self.state();
                state.see_timer(node.wall_clock(), delay);
                let due = state.now().saturating_add(delay);
                state.see_set_up("plain timer", due);
            }
            self.during_run(|state| add_effect(state, effect));
        }
    }

    fn sends(&self, sent: Sent<'_>) {
        let (verb, server, name) = match sent {
            Sent::Call(server, name, _) => ("calls", server, name()),
            Sent::Cast(server, name) => ("casts", server, name),
            Sent::Value(group, text) => {
                self.act(|state| {
                    see_sent(state, "publish", true);
                    if is_host(&current_node()) {
                        state.sight.handle_use(Used::Group);
                    }
                });
                return self.send(&format!("publishes to {group:?}"), Some(&text()));
            }
        };
        let Some(server) = type_of_user(server) else {
            return;
        };
        let method = method_of(name).0;
        self.act(|state| {
            let is_cast = matches!(sent, Sent::Cast(..));
            see_sent(state, &method, is_cast);
            if is_cast && is_in_scenario(state) {
                state.activity.ask((server.into(), method.clone()));
            }
            if let Sent::Call(.., timeout) = sent {
                state.restarts.handle_outside_input(&state.actor().who);
                state.servers.add_timeout(&method, timeout, state.now());
            }
        });
        // A cast of a durable handler is told when it is held.
        if !matches!(sent, Sent::Cast(..)) || !effects::are_held() {
            self.send(&format!("{verb} {server}::{method}"), None);
        }
    }

    fn call_ends(&self, server: &'static str, error: Option<&CallError>) {
        self.act(|state| {
            if error == Some(&CallError::Deadlock) {
                state.stalls.deadlock = None;
            }
            if is_in_scenario(state) {
                state.stalls.handle_call(error, state.now());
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
        if !state.has_all_servers() || state.stalls.deadlock.is_some() {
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
            state.stalls.deadlock = Some((text, state.now()));
            self.changed.notify_one();
        }
    }

    fn logs(&self, node: &LocalNode, line: &log::Line) {
        see_log(self, node.id().name(), line);
    }

    fn sees(&self, seen: Seen<'_>) {
        see(self, seen);
    }

    fn spawns_foreign_task(&self) {
        let state = &mut *self.state();
        let server = current_pid().and_then(|pid| state.servers.actor(pid).cloned());
        // Besides a server, only a request of `on_host` has a line.
        let task =
            Some(state.actor()).filter(|actor| actor.attempt.is_some() || actor.line.is_some());
        if let Some(Actor { who, .. }) = server.or(task)
            && who.node != CLIENT
        {
            state.sight.add(BlindSpot::ForeignTask(who.kind().into()));
        }
    }

    fn call_begins(&self, protocol: &str) -> Option<Duration> {
        if current_node() != CLIENT {
            return None;
        }
        self.during_run(|state| {
            let call = format!("a call to {protocol}");
            let harm = disturb(state, &state.actor(), &call, Place::Call)?;
            Some(harm.time())
        })
    }
}

impl Director {
    /// Ends a run whose code never lets the clock go on. The watch would never see that.
    pub(super) fn count_turns(&self, count: usize) {
        let mut state = self.state();
        if state.stalls.add_turns(count, tokio::time::Instant::now()) {
            let who = state.actor().who;
            let error = state.stalls.last_error_text();
            drop(state);
            self.fail(
                "loop",
                format!("{who} is in a loop that never waits. Sleep between the tries{error}"),
            );
            unwind("the run has ended");
        }
    }

    pub(super) fn kill_struck_servers(&self) {
        let exits = self.state().servers.take_exits();
        for (node, from, to, reason) in exits {
            let _is_local = node.exit(from, to, reason);
        }
    }

    fn send(&self, action: &str, value: Option<&str>) {
        self.count_turns(1);
        self.act(|state| {
            if state.tells_all() && !is_in_own_server(state) {
                send(state, action, value);
            }
        });
        self.kill_struck_servers();
    }

    fn message_fails(&self, what: &str, server: &str, error: &CallError) {
        if let Some(server) = type_of_user(server) {
            let state = &mut *self.state();
            let action = format!("a {what} to {server} fails");
            let text = match error {
                // Its advice about local names would mislead in a story about a crash.
                CallError::NoProcess => format!("{action}: no such process"),
                _ => format!("{action}: {error}"),
            };
            state.note(&state.actor().who, &action, text);
            if is_in_scenario(state) {
                state.stalls.handle_error(error);
            }
            state.versions.handle_call_error(error);
        }
        self.count_turns(TURNS_OF_FAILURE);
    }
}

/// Records that a plain server has a message. Returns `true` if the search disturbs such servers.
fn see_plain_work(state: &mut State, pid: Pid) -> bool {
    match state.servers.actor(pid).filter(|_| state.has_begun()) {
        Some(Actor { who, .. }) if who.node == CLIENT => {
            state.sight.handle_work_on_client(who.kind());
        }
        Some(_) => state.sight.handle_use(Used::PlainServer),
        None => {}
    }
    state.has_all_servers()
}

/// Returns `true` if the server must fail instead of this handler.
fn begin_plain_handler(state: &mut State, pid: Pid, handler: &Handler) -> bool {
    let told = begin_plain(state, pid, &handler.method, handler.text.clone());
    let Some(Actor { who, .. }) = state.servers.actor(pid).cloned() else {
        return false;
    };
    if who.node == CLIENT || !state.has_begun() {
        return false;
    }
    see_handler(state, pid, &who, handler);
    if told.is_none() || handler.method == "terminate" {
        return false;
    }
    state.meet_at(&who, &handler.method, Place::Handler);
    disturb_handler(state, pid, &who, handler)
}

fn begin_durable(state: &mut State, pid: Pid, name: String, handler: &Handler) -> bool {
    let (text, weight) = state.durable.describe(&name, &handler.text);
    let once_id = state.durable.once_id.take();
    if name.starts_with(OWN) {
        return false;
    }

    let mut actor = Actor::new(Who::new(name, current_node()));
    let line = state.tell(&actor.who, &handler.method, text, weight);
    if let Some(hash) = once_id {
        let number = state.story.number_once_id(hash);
        state.story.line(line).once_id = Some(number);
    }
    actor.line = Some(line);
    state.set_actor(actor.clone());
    state.servers.set_actor(pid, actor.clone());
    state.sight.handle_use(Used::DurableServer);
    see_handler(state, pid, &actor.who, handler);
    let running = RunningHandler {
        since: state.now(),
        line,
        is_reading: handler.is_call && !handler.is_changing,
    };
    state.durable.handlers.insert(pid, running);

    if weight != Weight::Usual {
        return false;
    }
    state.meet_at(&actor.who, &handler.method, Place::Handler);
    handler.method != "init" && disturb_handler(state, pid, &actor.who, handler)
}

/// Follows a message of the scenario through the handlers that pass it on.
fn see_sent(state: &mut State, method: &str, is_one_way: bool) {
    let Actor { who, line, .. } = state.actor();
    let handler = line.map(|line| state.story.line(line).action.clone());
    if is_in_scenario(state)
        || handler
            .as_ref()
            .is_some_and(|name| state.sight.is_asked(name))
    {
        state.sight.handle_sent(method);
    }
    match handler {
        Some(handler) if is_one_way => state.sight.handle_change(who.does(&handler), false),
        None if method == "publish" && state.tells_all() => {
            state.sight.handle_change(who.does(method), false);
        }
        Some(_) | None => {}
    }
}

fn see_handler(state: &mut State, pid: Pid, who: &Who, handler: &Handler) {
    match (&handler.name, &*handler.method) {
        (Some(_), _) => {
            state
                .restarts
                .handle_message(who, &handler.text, handler.is_changing);
            // The casts of a plain timer don't show that the scenario can reach this server.
            if handler.is_call || !state.restarts.has_set(who, "plain timer") {
                state
                    .versions
                    .handle_work(state.servers.protocol(pid), &who.node);
            }
        }
        (None, "init") => state.restarts.handle_start(who),
        (None, "continue" | "terminate") => {}
        (None, _) => state.restarts.handle_outside_input(who),
    }
    if handler.text == "info"
        && state.servers.take_told_item(pid)
        && let Some(line) = state.actor().line
    {
        state.story.line(line).weight = Weight::Minor;
    }
    if let Some(name) = handler.name.as_ref().filter(|_| handler.is_changing) {
        state.sight.handle_change(who.does(name), false);
    }
}

/// Handles a server that continues with a state from elsewhere.
fn resume(state: &mut State, pid: Pid, stored_name: Option<String>) {
    let Some(mut actor) = state.servers.actor(pid).cloned() else {
        return;
    };
    if let Some(name) = stored_name {
        actor.who = Who::new(name, actor.who.node);
        state.note(
            &actor.who,
            "its load",
            "starts with its stored state".into(),
        );
    } else if let Some(line) = actor.line {
        state.story.line(line).text = "starts with the state that has moved".into();
    }
    if let Some(from) = state.restarts.handle_resume(&actor.who) {
        state.versions.handle_move(&from, &actor.who.node);
    }
    state
        .versions
        .handle_work(state.servers.protocol(pid), &actor.who.node);
    state.servers.set_actor(pid, actor);
}

fn add_effect(state: &mut State, effect: Effect) {
    let Actor {
        who,
        line: Some(number),
        ..
    } = state.actor()
    else {
        return;
    };
    let method = state.story.line(number).action.clone();
    state
        .sight
        .handle_change(who.does(&method), matches!(effect, Effect::Other(_)));
    let effect = match effect {
        Effect::Deletes => {
            state.durable.handle_deleted(who.name);
            "deletes its state".into()
        }
        Effect::Commits => {
            will_store(state, number, false);
            "commits before its end".into()
        }
        Effect::Continues if method == "init" => return,
        Effect::Continues => "leaves work to `#[continue_]`".into(),
        Effect::SetsTimer(_) => "sets a plain timer".into(),
        Effect::Spawns => "spawns a task".into(),
        Effect::Other(text) => text,
    };
    state.story.line(number).add_effect(effect);
}

fn is_in_own_server(state: &State) -> bool {
    current_pid().is_some_and(|pid| state.servers.is_of_noex(pid))
}

fn is_in_scenario(state: &State) -> bool {
    state.has_begun() && current_pid().is_none() && current_node() == CLIENT
}

/// Ends the running code like a panic, but without the hook that would fail the run.
fn unwind(message: &str) {
    if !thread::panicking() {
        resume_unwind(Box::new(Panic::new(message.into(), None)));
    }
}
