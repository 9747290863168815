//! `State`: the parts of one run, and the steps that concern several of them.
//!
//! A *hook* is a function that records an event in the state of its run, under the director's lock.

use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use noex_core::LocalNode;
use noex_core::process::current_pid;
use noex_durable::explorer::BegunAttempt;
use tokio::task;
use tokio::time::Instant;

use super::activity::{Activity, Endless};
use super::blind::Sight;
use super::durable_work::DurableWork;
use super::fault::{Reach, Scope};
use super::hosts::Hosts;
use super::outages::Outages;
use super::plan::{Harm, Plan};
use super::quiets::Quiets;
use super::restarts::Restarts;
use super::script::{Name, Script, SiteVerdict};
use super::servers::Servers;
use super::site::Place;
use super::stalls::Stalls;
use super::story::{Line, Story, Weight, Who};
use super::timeline::Timeline;
use super::versions::Versions;

/// The node of the scenario and of the mocks, and their actor in a story. It has no faults.
pub(super) const CLIENT: &str = "client";

/// The beginning of the protocol names of noex's own servers.
pub(super) const OWN: &str = "noex.";

#[derive(Default)]
pub(super) struct State {
    reach: Reach,
    /// The start of the scenario, and its node. Before that, nothing is told or disturbed.
    start: Option<(Instant, LocalNode)>,
    /// What each task is, or was last.
    actors: HashMap<task::Id, Actor>,

    // What runs, and which faults strike it.
    pub(super) hosts: Hosts,
    pub(super) servers: Servers,
    pub(super) durable: DurableWork,
    pub(super) script: Script,
    pub(super) outages: Outages,

    // When the run is done, or stuck.
    pub(super) timeline: Timeline,
    pub(super) activity: Activity,
    pub(super) quiets: Quiets,
    pub(super) stalls: Stalls,

    // What the report says.
    pub(super) story: Story,
    pub(super) sight: Sight,
    pub(super) restarts: Restarts,
    pub(super) versions: Versions,
}

#[derive(Debug, Clone)]
pub(super) struct Actor {
    pub(super) who: Who,
    /// The line to which its effects belong.
    pub(super) line: Option<usize>,
    pub(super) attempt: Option<BegunAttempt>,
    /// Whether the last step of its attempt has failed.
    pub(super) has_failed_step: bool,
}

impl Actor {
    pub(super) const fn new(who: Who) -> Self {
        Self {
            who,
            line: None,
            attempt: None,
            has_failed_step: false,
        }
    }
}

impl State {
    pub(super) fn new(plan: &Plan, scope: &Scope, endless: Endless) -> Self {
        Self {
            reach: scope.reach,
            hosts: Hosts::new(scope.host_names()),
            script: Script::new(plan.faults.clone(), scope.reach),
            activity: Activity::new(endless),
            story: Story::new(scope),
            versions: Versions::new(scope.versions()),
            ..Self::default()
        }
    }

    pub(super) fn begin(&mut self, client: LocalNode) {
        self.start = Some((Instant::now(), client));
    }

    /// Returns the node of the scenario, once that has begun.
    pub(super) fn client(&self) -> Option<&LocalNode> {
        self.start.as_ref().map(|(_, client)| client)
    }

    pub(super) const fn has_begun(&self) -> bool {
        self.start.is_some()
    }

    pub(super) const fn has_all_servers(&self) -> bool {
        self.reach.has_all_servers()
    }

    /// Returns the time since the start of the scenario.
    pub(super) fn now(&self) -> Duration {
        let start = self.start.as_ref();
        start.map_or(Duration::ZERO, |(start, _)| start.elapsed())
    }

    /// Returns what the running task is.
    pub(super) fn actor(&self) -> Actor {
        let plain =
            current_pid().filter(|pid| self.has_all_servers() && self.servers.is_plain(*pid));
        let plain = plain.and_then(|pid| self.servers.actor(pid));
        if let Some(actor) = plain.or_else(|| self.actors.get(&task::try_id()?)) {
            return actor.clone();
        }
        let node = current_node();
        let name = if is_host(&node) { "a task" } else { CLIENT };
        Actor::new(Who::new(name, node))
    }

    /// Like `actor`, but also knows a durable server before its first handler.
    pub(super) fn teller(&self) -> Who {
        match current_pid().and_then(|pid| self.servers.actor(pid)) {
            Some(server) => server.who.clone(),
            None => self.actor().who,
        }
    }

    pub(super) fn set_actor(&mut self, actor: Actor) {
        if let Some(id) = task::try_id() {
            self.actors.insert(id, actor);
        }
    }

    /// Adds a line to the story, and returns its number.
    pub(super) fn tell(&mut self, who: &Who, action: &str, text: String, weight: Weight) -> usize {
        let at = self.now();
        self.timeline.handle_change(at);
        self.timeline.add_moment(at);
        self.timeline.count_event();
        self.activity.add(who.does(action), at);
        self.story.add(Line::new(at, who, action, text, weight))
    }

    /// Adds a fault to the story, with an empty action.
    pub(super) fn tell_fault(&mut self, who: &Who, text: String) {
        self.tell(who, "", text, Weight::Fault);
    }

    /// Returns `true` if plain servers are in the story by now.
    pub(super) const fn tells_all(&self) -> bool {
        self.has_all_servers() && self.start.is_some()
    }

    /// Like `tell`, for what only a search of all servers knows, and may happen without end.
    pub(super) fn note(&mut self, who: &Who, action: &str, text: String) -> Option<usize> {
        if !self.admit(who, action) {
            return None;
        }
        let line = Line::new(self.now(), who, action, text, Weight::Usual);
        Some(self.story.add(line))
    }

    /// Counts such an action. Returns `true` if it gets a line or a site.
    pub(super) fn admit(&mut self, who: &Who, action: &str) -> bool {
        self.tells_all() && self.timeline.admit(who.does(action))
    }

    pub(super) fn see_timer(&mut self, clock: Duration, delay: Duration) {
        let real_time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        self.sight.handle_timer(clock, delay, real_time);
    }

    /// Notes that the current server has `what`, which a restart would lose, until the time `until`.
    pub(super) fn see_set_up(&mut self, what: &'static str, until: Duration) {
        self.restarts.handle_set(&self.teller(), what, until);
    }

    /// Handles a site of a server or a host, and returns the fault that strikes there.
    pub(super) fn meet_at(&mut self, who: &Who, action: &str, place: Place) -> Option<Harm> {
        let name = Name {
            actor: &who.name,
            action,
            job: None,
        };
        self.meet(name, &who.node, place, self.now()).harm()
    }

    /// Handles a site of `node` at the time `at`. If a fault of the node strikes, this also asks for
    /// that.
    pub(super) fn meet(
        &mut self,
        name: Name<'_>,
        node: &str,
        place: Place,
        at: Duration,
    ) -> SiteVerdict {
        if self.hosts.is_starting && self.has_all_servers() {
            return SiteVerdict::Unharmed;
        }
        let can_suffer = is_host(node) || node == CLIENT && matches!(place, Place::Link(_));
        let is_ready = can_suffer && self.outages.node_fault().is_none();
        let verdict = self.script.meet(name, place, at, is_ready);
        if let SiteVerdict::Struck(harm) = verdict {
            self.timeline.forget_repeats();
            self.outages.extend(at + harm.time(), self.now());
            self.outages.handle_harm(harm, node, self.now());
        }
        verdict
    }

    /// Lets `quiet` wait for at least this `time` from now.
    pub(super) fn recover_after(&mut self, time: Duration) {
        self.outages.recover_at(self.now() + time);
    }
}

/// It is empty in a task that belongs to no node.
pub(super) fn current_node() -> String {
    LocalNode::current().map_or_else(String::new, |node| node.id().name().to_owned())
}

pub(super) fn is_host(node: &str) -> bool {
    !node.is_empty() && node != CLIENT
}
