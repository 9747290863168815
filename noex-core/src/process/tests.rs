//! Tests the relations of a process: every input in every state, compared with the behaviour of
//! OTP.
//!
//! The compiler keeps the tables complete. For this file to compile, every signal must appear in
//! [`covered_by`], every reason in [`fates`], every state in [`lifecycles`], and every field in
//! [`State::relations`].

use std::iter::successors;
use std::sync::Arc;

use super::{BrokenRelations, Ended, ExitEffect, ExitNotifications, Inner, Lifecycle, Relations};
use crate::exit::{ExitReason, Panic};
use crate::id::{Creation, MonitorRef, Pid};
use crate::process::names::Names;
use crate::signal::Signal;

/// The only process that can have a relation with the tested one.
const PEER: Pid = Pid::new(Creation::from_bits(2), 1);
/// A process of another node that has no relation with the tested one.
const STRANGER: Pid = Pid::new(Creation::from_bits(3), 1);

/// The monitor that the peer set on the tested process.
const THEIRS: MonitorRef = MonitorRef::from_bits(1);
/// The monitor that the tested process set on the peer.
const OURS: MonitorRef = MonitorRef::from_bits(2);
/// A monitor that is not set.
const UNSET: MonitorRef = MonitorRef::from_bits(3);

const NAME: &str = "name";

// ---- states ----

/// A state of the tested process, and its relations with the peer.
#[derive(Debug, Clone, Copy, PartialEq)]
struct State {
    lifecycle: Lifecycle,
    traps_exits: bool,
    link: Option<Pid>,
    watcher: Option<(Pid, MonitorRef)>,
    monitor: Option<(MonitorRef, Pid)>,
    name: Option<&'static str>,
}

/// All values of `Lifecycle`, in their order.
fn lifecycles() -> impl Iterator<Item = Lifecycle> {
    successors(Some(Lifecycle::Running), |lifecycle| match lifecycle {
        Lifecycle::Running => Some(Lifecycle::NamesReleased),
        Lifecycle::NamesReleased => Some(Lifecycle::Ended),
        Lifecycle::Ended => None,
    })
}

/// Returns all possible states: a `NamesReleased` process has no names, and an `Ended` one has no
/// relations.
fn states() -> Vec<State> {
    let mut states = Vec::new();
    for bits in 0_u8..32 {
        let is_set = |bit: u8| bits & (1 << bit) != 0;
        states.extend(lifecycles().map(|lifecycle| State {
            lifecycle,
            traps_exits: is_set(0),
            link: is_set(1).then_some(PEER),
            watcher: is_set(2).then_some((PEER, THEIRS)),
            monitor: is_set(3).then_some((OURS, PEER)),
            name: is_set(4).then_some(NAME),
        }));
    }
    states.retain(State::is_possible);
    states
}

impl State {
    fn is_possible(&self) -> bool {
        let relations = [
            self.link.is_some(),
            self.watcher.is_some(),
            self.monitor.is_some(),
        ];
        match self.lifecycle {
            Lifecycle::Running => true,
            Lifecycle::NamesReleased => self.name.is_none(),
            Lifecycle::Ended => self.name.is_none() && !relations.contains(&true),
        }
    }

    fn relations(&self) -> Relations {
        let inner = Inner {
            links: self.link.into_iter().collect(),
            watchers: self.watcher.into_iter().collect(),
            monitoring: self.monitor.into_iter().collect(),
            names: Names::Few(self.name.into_iter().map(Arc::from).collect()),
        };
        Relations {
            started: [0; _],
            is_known: false,
            inner: Some(Box::new(inner)),
            trap_exit: self.traps_exits,
            lifecycle: self.lifecycle,
        }
    }
}

/// Relations without entries are equal, whether `inner` was allocated or not.
impl PartialEq for Relations {
    fn eq(&self, other: &Self) -> bool {
        let none = Inner::default();
        let inner = |relations: &Self| relations.inner.as_deref().unwrap_or(&none).clone();
        let rest = |relations: &Self| (relations.trap_exit, relations.lifecycle);
        inner(self) == inner(other) && rest(self) == rest(other)
    }
}

#[test]
fn a_process_that_has_ended_has_fewer_states() {
    let count = |lifecycle| {
        states()
            .iter()
            .filter(|state| state.lifecycle == lifecycle)
            .count()
    };
    assert_eq!(lifecycles().map(count).collect::<Vec<_>>(), [32, 16, 2]);
}

// ---- inputs ----

/// An event that can happen to a process.
#[derive(Debug, Clone, PartialEq)]
enum Input {
    Link(Pid),
    Unlink(Pid),
    WatchedBy(Pid, MonitorRef),
    UnwatchedBy(Pid, MonitorRef),
    /// An exit signal that came over a link, or directly.
    Exit(Pid, ExitReason, Way),
    /// A monitored process ended.
    Down(MonitorRef, Pid),
    /// The process sets a monitor on `STRANGER`.
    Monitor,
    /// The process removes a monitor.
    Demonitor(MonitorRef),
    TrapExit(bool),
    Name(&'static str),
    Unname(&'static str),
    /// The connection to the node of the contained process was lost.
    Disconnect(Pid),
    EndNames,
    End,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Way {
    OverLink,
    Direct,
}

/// Every exit reason, once.
fn reasons() -> impl Iterator<Item = ExitReason> {
    successors(Some(ExitReason::Normal), |reason| match reason {
        ExitReason::Normal => Some(ExitReason::Shutdown),
        ExitReason::Shutdown => Some(ExitReason::ShutdownWith("so".into())),
        ExitReason::ShutdownWith(_) => Some(ExitReason::Moved),
        ExitReason::Moved => Some(ExitReason::Killed),
        ExitReason::Killed => Some(ExitReason::Panic(Panic::new("it broke".into(), None))),
        ExitReason::Panic(_) => Some(ExitReason::error("boom")),
        ExitReason::Error(_) => Some(ExitReason::NoProcess),
        ExitReason::NoProcess => Some(ExitReason::NoConnection),
        ExitReason::NoConnection => Some(ExitReason::NameConflict(Pid::new(
            Creation::from_bits(7),
            7,
        ))),
        ExitReason::NameConflict(_) => None,
    })
}

/// Returns every input, from both `PEER` and `STRANGER`, and for both existing and missing
/// relations.
fn inputs() -> Vec<Input> {
    let mut inputs = vec![
        Input::Monitor,
        Input::Name(NAME),
        Input::Name("other"),
        Input::Unname(NAME),
        Input::Unname("other"),
        Input::EndNames,
        Input::End,
    ];
    inputs.extend([false, true].map(Input::TrapExit));
    for monitor in [OURS, UNSET] {
        inputs.push(Input::Demonitor(monitor));
    }
    for pid in [PEER, STRANGER] {
        inputs.extend([Input::Link(pid), Input::Unlink(pid), Input::Disconnect(pid)]);
        for monitor in [THEIRS, UNSET] {
            inputs.push(Input::WatchedBy(pid, monitor));
            inputs.push(Input::UnwatchedBy(pid, monitor));
        }
        for monitor in [OURS, UNSET] {
            inputs.push(Input::Down(monitor, pid));
        }
        for way in [Way::OverLink, Way::Direct] {
            inputs.extend(reasons().map(|reason| Input::Exit(pid, reason, way)));
        }
    }
    inputs
}

/// The input that a signal causes for the relations of its target. `None` if it affects only the
/// mailbox or the node.
fn covered_by(signal: &Signal) -> Option<Input> {
    match signal {
        Signal::Link { from } => Some(Input::Link(*from)),
        Signal::Unlink { from } => Some(Input::Unlink(*from)),
        Signal::Monitor { from, monitor } => Some(Input::WatchedBy(*from, *monitor)),
        Signal::Demonitor { from, monitor } => Some(Input::UnwatchedBy(*from, *monitor)),
        Signal::Exit {
            from,
            reason,
            linked,
        } => {
            let way = if *linked { Way::OverLink } else { Way::Direct };
            Some(Input::Exit(*from, reason.clone(), way))
        }
        Signal::Down { pid, monitor, .. } => Some(Input::Down(*monitor, *pid)),
        Signal::Message(_)
        | Signal::Stop { .. }
        | Signal::Reply { .. }
        | Signal::CallFailed { .. }
        | Signal::CallMoved { .. }
        | Signal::CallCancelled { .. }
        | Signal::Flood { .. } => None,
    }
}

#[test]
fn every_signal_that_changes_relations_is_an_input_of_the_table() {
    let from = PEER;
    let reason = ExitReason::Killed;
    let signals = [
        Signal::Link { from },
        Signal::Unlink { from },
        Signal::Monitor {
            from,
            monitor: THEIRS,
        },
        Signal::Demonitor {
            from,
            monitor: THEIRS,
        },
        Signal::Exit {
            from,
            reason: reason.clone(),
            linked: true,
        },
        Signal::Exit {
            from,
            reason: reason.clone(),
            linked: false,
        },
        Signal::Down {
            pid: PEER,
            monitor: OURS,
            reason,
        },
    ];
    for signal in signals {
        let input = covered_by(&signal).unwrap();
        assert!(inputs().contains(&input), "{input:?}");
    }
}

// ---- the table ----

/// The result of an input.
#[derive(Debug, PartialEq)]
enum Outcome {
    Nothing,
    Refused,
    Effect(ExitEffect),
    /// The target of a monitor that was removed.
    Took(Option<Pid>),
    /// Whether a `Down` belonged to a monitor that was set.
    Expected(bool),
    Names(Vec<Arc<str>>),
    ExitNotifications(ExitNotifications),
    BrokenRelations(BrokenRelations),
}

/// The effect of an exit signal.
#[derive(Clone, Copy)]
enum Fate {
    Ignored,
    Trapped,
    Ends,
}

/// The effects of an exit signal with `reason`. Row 0 is for a process that does not trap exits,
/// and row 1 for one that does. The columns are for a signal that came over an existing link, over
/// a link that does not exist, and directly.
fn fates(reason: &ExitReason) -> [[Fate; 3]; 2] {
    use Fate::{Ends, Ignored, Trapped};
    match reason {
        ExitReason::Normal => [[Ignored, Ignored, Ignored], [Trapped, Ignored, Trapped]],
        ExitReason::Killed => [[Ends, Ignored, Ends], [Trapped, Ignored, Ends]],
        ExitReason::Shutdown
        | ExitReason::ShutdownWith(_)
        | ExitReason::Moved
        | ExitReason::Panic(_)
        | ExitReason::Error(_)
        | ExitReason::NoProcess
        | ExitReason::NoConnection
        | ExitReason::NameConflict(_) => [[Ends, Ignored, Ends], [Trapped, Ignored, Trapped]],
    }
}

fn exit_effect(state: State, from: Pid, reason: &ExitReason, way: Way) -> ExitEffect {
    let column = match way {
        Way::OverLink if state.link == Some(from) => 0,
        Way::OverLink => 1,
        Way::Direct => 2,
    };
    match fates(reason)[usize::from(state.traps_exits)][column] {
        Fate::Ignored => ExitEffect::None,
        Fate::Trapped => ExitEffect::Notify,
        Fate::Ends => ExitEffect::End(reason.clone()),
    }
}

/// The expected result of an input in a state, and the relations after it.
fn expected(state: State, input: &Input) -> (Outcome, Relations) {
    let mut after = state.relations();
    match input {
        // A process that has ended accepts no new relation, and only a running one accepts names.
        Input::Link(_) | Input::WatchedBy(..) | Input::Monitor
            if state.lifecycle == Lifecycle::Ended =>
        {
            return (Outcome::Refused, after);
        }
        Input::Name(_) if state.lifecycle != Lifecycle::Running => {
            return (Outcome::Refused, after);
        }
        Input::Name(name) => after.inner_mut().names.push((*name).into()),
        // A second link with the same process changes nothing.
        Input::Link(pid) => drop(after.inner_mut().links.insert(*pid)),
        Input::WatchedBy(pid, monitor) => drop(after.inner_mut().watchers.insert((*pid, *monitor))),
        Input::Monitor => drop(after.inner_mut().monitoring.insert(UNSET, STRANGER)),
        Input::TrapExit(trap) => after.trap_exit = *trap,
        // Removing something that is not set changes nothing.
        Input::Unlink(pid) => drop(after.inner_mut().links.remove(pid)),
        Input::UnwatchedBy(pid, monitor) => {
            after.inner_mut().watchers.remove(&(*pid, *monitor));
        }
        Input::Unname(name) => after.inner_mut().names.remove(&(*name).into()),
        Input::Demonitor(monitor) => {
            let target = after.inner_mut().monitoring.remove(monitor);
            return (Outcome::Took(target), after);
        }
        // A monitor fires only once, and only for its own target.
        Input::Down(monitor, pid) => {
            let is_expected = state.monitor == Some((*monitor, *pid));
            after.inner_mut().monitoring.retain(|_, _| !is_expected);
            return (Outcome::Expected(is_expected), after);
        }
        // An exit signal over a link removes the link, whatever its effect is.
        Input::Exit(from, reason, way) => {
            after
                .inner_mut()
                .links
                .retain(|pid| *way == Way::Direct || pid != from);
            let effect = exit_effect(state, *from, reason, *way);
            return (Outcome::Effect(effect), after);
        }
        Input::Disconnect(pid) => return broken(state, *pid),
        Input::EndNames => return names_ended(state),
        Input::End => return ended(state),
    }
    (Outcome::Nothing, after)
}

/// Returns the expected result of `Disconnect`. Watchers on the lost node are not notified. The
/// exit signals that follow remove the links.
fn broken(state: State, lost: Pid) -> (Outcome, Relations) {
    let mut after = state.relations();
    if lost != PEER {
        return (Outcome::BrokenRelations(BrokenRelations::default()), after);
    }
    after.inner_mut().watchers.clear();
    after.inner_mut().monitoring.clear();
    let broken = BrokenRelations {
        links: state.link.into_iter().collect(),
        monitors: state.monitor.into_iter().collect(),
    };
    (Outcome::BrokenRelations(broken), after)
}

/// Returns the expected result of `EndNames`. A process that has ended stays ended.
fn names_ended(state: State) -> (Outcome, Relations) {
    let mut after = state.relations();
    let names = after.inner_mut().names.take();
    after.lifecycle = match state.lifecycle {
        Lifecycle::Running | Lifecycle::NamesReleased => Lifecycle::NamesReleased,
        Lifecycle::Ended => Lifecycle::Ended,
    };
    (Outcome::Names(names), after)
}

/// Returns the expected result of `End`. Every related process is notified once.
fn ended(state: State) -> (Outcome, Relations) {
    let after = State {
        link: None,
        watcher: None,
        monitor: None,
        lifecycle: Lifecycle::Ended,
        ..state
    };
    let after = after.relations();
    let notifications = ExitNotifications {
        links: state.link.into_iter().collect(),
        watchers: state.watcher.into_iter().collect(),
        monitoring: state.monitor.into_iter().collect(),
    };
    (Outcome::ExitNotifications(notifications), after)
}

fn apply(relations: &mut Relations, input: &Input) -> Outcome {
    let taken = |taken: Result<(), Ended>| match taken {
        Ok(()) => Outcome::Nothing,
        Err(Ended) => Outcome::Refused,
    };
    match input {
        Input::Link(pid) => return taken(relations.link(*pid)),
        Input::WatchedBy(pid, monitor) => return taken(relations.add_watcher(*pid, *monitor)),
        Input::Name(name) => return taken(relations.add_name((*name).into())),
        Input::Unlink(pid) => relations.unlink(*pid),
        Input::UnwatchedBy(pid, monitor) => relations.remove_watcher(*pid, *monitor),
        Input::Unname(name) => relations.remove_name(&(*name).into()),
        Input::Monitor => return taken(relations.monitor(UNSET, STRANGER)),
        Input::TrapExit(trap) => relations.trap_exit(*trap),
        Input::Demonitor(monitor) => return Outcome::Took(relations.take_monitor(*monitor)),
        Input::Down(monitor, pid) => {
            return Outcome::Expected(relations.remove_monitor_of(*monitor, *pid));
        }
        Input::Exit(from, reason, way) => {
            let linked = *way == Way::OverLink;
            return Outcome::Effect(relations.handle_exit(*from, reason.clone(), linked));
        }
        Input::Disconnect(pid) => {
            return Outcome::BrokenRelations(relations.disconnect(pid.creation()));
        }
        Input::EndNames => return Outcome::Names(relations.end_names()),
        Input::End => return Outcome::ExitNotifications(relations.end().unwrap_or_default()),
    }
    Outcome::Nothing
}

#[test]
fn every_input_has_the_same_result_as_in_otp_in_every_state() {
    let mut rows = 0;
    for state in states() {
        for input in inputs() {
            let mut relations = state.relations();
            let outcome = apply(&mut relations, &input);
            let case = format!("{input:?} in {state:?}");
            assert_eq!((outcome, relations), expected(state, &input), "{case}");
            rows += 1;
        }
    }
    assert_eq!(rows, 50 * inputs().len());
}

#[test]
fn every_state_is_reached_from_a_new_process() {
    for state in states() {
        let mut relations = Relations::default();
        relations.trap_exit(state.traps_exits);
        if let Some(pid) = state.link {
            relations.link(pid).unwrap();
        }
        if let Some((pid, monitor)) = state.watcher {
            relations.add_watcher(pid, monitor).unwrap();
        }
        if let Some((monitor, pid)) = state.monitor {
            relations.monitor(monitor, pid).unwrap();
        }
        if let Some(name) = state.name {
            relations.add_name(name.into()).unwrap();
        }
        for lifecycle in lifecycles().take_while(|lifecycle| *lifecycle != state.lifecycle) {
            match lifecycle {
                Lifecycle::Running => drop(relations.end_names()),
                Lifecycle::NamesReleased | Lifecycle::Ended => drop(relations.end()),
            }
        }
        assert_eq!(relations, state.relations());
    }
}

#[test]
fn each_input_is_in_the_table_once() {
    let inputs = inputs();
    for (place, input) in inputs.iter().enumerate() {
        assert!(!inputs[..place].contains(input), "{input:?}");
    }
}

// ---- sequences of inputs ----

#[test]
fn a_second_link_with_the_same_process_has_no_effect() {
    let mut relations = Relations::default();
    relations.link(PEER).unwrap();
    relations.link(PEER).unwrap();
    relations.unlink(PEER);
    let effect = relations.handle_exit(PEER, ExitReason::Shutdown, true);
    assert_eq!(effect, ExitEffect::None);
}

#[test]
fn each_of_several_monitors_on_one_process_fires() {
    let mut relations = Relations::default();
    for monitor in [OURS, UNSET] {
        relations.monitor(monitor, PEER).unwrap();
    }
    assert!(relations.remove_monitor_of(OURS, PEER));
    assert!(!relations.remove_monitor_of(OURS, PEER));
    assert!(relations.remove_monitor_of(UNSET, PEER));
}

#[test]
fn names_are_released_before_exits_are_reported() {
    let mut relations = Relations::default();
    relations.add_name(NAME.into()).unwrap();
    assert_eq!(relations.end_names(), [NAME.into()]);
    assert_eq!(relations.add_name("other".into()), Err(Ended));
    relations.add_watcher(PEER, THEIRS).unwrap();
    assert_eq!(relations.end().unwrap().watchers, [(PEER, THEIRS)]);
}

#[test]
fn a_lost_node_only_breaks_relations_with_its_own_processes() {
    let mut relations = Relations::default();
    for (pid, monitor) in [(PEER, OURS), (STRANGER, UNSET)] {
        relations.link(pid).unwrap();
        relations.add_watcher(pid, THEIRS).unwrap();
        relations.monitor(monitor, pid).unwrap();
    }
    let broken = relations.disconnect(STRANGER.creation());
    let links = vec![STRANGER];
    let monitors = vec![(UNSET, STRANGER)];
    assert_eq!(broken, BrokenRelations { links, monitors });
    let left = ExitNotifications {
        links: vec![PEER, STRANGER],
        watchers: vec![(PEER, THEIRS)],
        monitoring: vec![(OURS, PEER)],
    };
    assert_eq!(relations.end(), Some(left));
}
