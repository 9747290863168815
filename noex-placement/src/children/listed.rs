//! `Listed`: how the host of a dynamic supervisor follows its list. The methods that this file adds
//! to `Children` do nothing for a fixed list.

use std::collections::VecDeque;
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use noex_core::mailbox::Info;
use noex_core::sorted::SortedMap;
use noex_core::{Creation, ExitReason, LocalNode, Pid, ReplyTo, task};
use noex_gen_server::StartError;
use noex_registry::{NameKeeper, Registry};
use noex_supervisor::Shutdown;
use noex_supervisor::parts::{PlacedSpec, Tasks, stop_children};
use tokio::sync::watch;
use tokio::time::timeout;

use super::builder::DistributedSupervisorBuilder;
use super::child::{Child, Event};
use super::child_servers::Children;
use super::event::{Gate, Input};
use super::factory::Factory;
use super::history::{History, Rules};
use super::late_aborts::Record;
use super::machine::{Listing, State};
use super::probation::OnProbation;
use crate::DistributedSupervisor;
use crate::dynamic::{
    ChildId, Coordinator, Entry, Failed, LocalState, Note, Notes, Permission, Question, Replica,
    Subject, Update, dynamic_supervisors, helper_name, item_of,
};
use crate::host::{Prepared, local_name};
use crate::plan::{self, ItemId};

/// How long a stopping host waits until its finished children are removed from the list.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Longer errors are cut before they are sent. The log has the whole text.
const ERROR_SIZE_MAX: usize = 1_024;

/// What a host has in addition if its list is dynamic.
#[derive(Debug, Default)]
pub(super) struct Listed {
    /// `None` for a fixed list.
    pub(super) factory: Option<Factory>,
    pub(super) rules: Rules,
    /// The children of each node that was just lost, until that loss is counted.
    pub(super) uncounted: SortedMap<Creation, Vec<(ItemId, Record)>>,
    pub(super) on_probation: VecDeque<OnProbation>,
    /// The suspects that have got through their `init` since the last one was started.
    pub(super) survivors: Vec<ItemId>,
    /// The supervisor of the coordinator, and the replica.
    pub(super) helpers: Vec<Pid>,
    notes: Arc<Notes>,
    /// Has a receiver for each child that has finished, but is still listed.
    finished: watch::Sender<()>,
}

/// What a host has in addition of a dynamic child.
#[derive(Debug)]
pub(super) struct ListedChild {
    id: ChildId,
    pub(super) entry: Entry,
    pub(super) history: History,
    /// Why its last start on this host has failed.
    failed: Option<Box<Failed>>,
    /// Waits for its delayed start or until it forgets its losses, or reports that it has finished.
    pub(super) task: Tasks,
    /// The caller of `restart_child`.
    restart: Option<ReplyTo<LocalState>>,
    /// The questions that wait until the start of the running child is reported.
    postponed: Vec<(Question, ReplyTo<LocalState>)>,
    /// The callers that wait until the removed child has exited.
    awaiting_exit: Vec<ReplyTo<LocalState>>,
    /// The next child with the same id, which waits for that too, and its first host.
    successor: Option<(Entry, Option<Creation>)>,
}

impl ListedChild {
    fn note(&self, subject: Subject) -> Note {
        Note {
            id: Arc::clone(&self.id),
            tag: self.entry.tag,
            subject,
            is_presumed: self.history.may_run_elsewhere(),
        }
    }

    /// Answers the caller of `restart_child`, if there is one.
    pub(super) fn answer_restart(&mut self, state: LocalState) {
        if let Some(reply) = self.restart.take() {
            reply.send(state);
        }
    }
}

impl Listed {
    pub(super) fn new(builder: &DistributedSupervisorBuilder) -> Self {
        Self {
            factory: builder.factory.clone(),
            rules: Rules {
                detects_late_aborts: builder.detects_late_aborts,
                is_at_most_once: builder.is_at_most_once,
            },
            ..Self::default()
        }
    }

    /// Returns a future that waits until the finished children can't be started elsewhere.
    pub(super) fn await_removals(&self) -> impl Future<Output = ()> + use<> {
        let finished = self.finished.clone();
        async move {
            let _may_run_again = timeout(REMOVAL_TIMEOUT, finished.closed()).await;
        }
    }
}

impl Children {
    pub(super) fn listed_child(&self, item: &str) -> Option<&ListedChild> {
        self.children.get(item)?.listed.as_deref()
    }

    /// Runs the program's closure. Only the holder does so, because the closure may abort its node.
    pub(super) fn make_spec(&self, item: &str) -> Option<PlacedSpec> {
        let child = self.listed_child(item)?;
        let factory = self.listed.factory.as_ref()?;
        Some(factory.spec(&child.id, &child.entry.args))
    }

    pub(super) fn permission(&self, item: &str) -> Option<Permission> {
        let child = self.listed_child(item)?;
        // Nothing starts, and the claim must not wait for the coordinator. See `report_finished`.
        if child.history.may_run_elsewhere() {
            return None;
        }
        let note = child.note(Subject::Ready);
        let notes = Arc::clone(&self.listed.notes);
        Some(Permission { notes, note })
    }

    /// Starts the replica, and the supervisor of the coordinator.
    pub(super) fn start_helpers(&mut self) -> Prepared {
        let node = self.node.clone();
        let host = self.host;
        let name = Arc::clone(&self.supervisor);
        let registry = Arc::clone(&self.registry);
        let delivery = Arc::clone(&self.listed.notes).deliver(node.clone(), Arc::clone(&name));
        self.tasks.spawn(task::within(&node, delivery));
        Box::pin(async move {
            let helpers = start_helpers(&node, &registry, host, name).await?;
            Event::HelpersStarted(helpers).post(&node, host);
            Ok(())
        })
    }

    pub(super) fn stop_helpers(&self) -> impl Future<Output = ()> + use<> {
        let node = self.node.clone();
        let host = self.host;
        let helpers = self.listed.helpers.clone();
        async move {
            for helper in helpers {
                stop_children(&node, host, vec![(helper, Shutdown::Unlimited)]).await;
            }
        }
    }

    pub(super) fn handle_update(&mut self, update: Update) {
        match update {
            Update::Entry(id, entry, host) => self.entry_changed(id, entry, host),
            Update::Returned(id) => {
                let item = item_of(&self.supervisor, &id);
                if let Some(child) = listed_mut(&mut self.children, &item) {
                    child.history.ran_once();
                }
            }
            Update::Question(id, question, reply) => {
                let item = item_of(&self.supervisor, &id);
                // The child already answers calls, so it must not count as starting. But a caller
                // that learns that it runs must also find its other names.
                if let Some(child) = self.children.get_mut(&item)
                    && child.machine.is_announcing()
                    && let Some(listed) = &mut child.listed
                {
                    listed.postponed.push((question, reply));
                    return;
                }
                match question {
                    Question::State => reply.send(self.local_state(&item)),
                    Question::Restart => self.restart(&item, reply),
                    Question::AwaitExit => self.await_exit(&item, reply),
                }
            }
        }
    }

    /// Records what the gate of its next start says about a child that runs at most once.
    pub(super) fn record_gate(&mut self, item: &ItemId, gate: Gate) {
        let Some(child) = listed_mut(&mut self.children, item) else {
            return;
        };
        child.history.record_gate(gate, self.store.is_some());
        if let Gate::Once = gate {
            self.registry.set_runs_once(Arc::clone(item));
        }
    }

    /// Tells the coordinator and the caller of `restart_child` how a start has ended.
    pub(super) fn report_start(&mut self, item: &str, outcome: Result<Pid, StartError>) {
        // A child that runs once tries no other host.
        let is_once = self.children[item].machine.is_once();
        let move_after = if is_once { None } else { self.move_after };
        let Some(child) = listed_mut(&mut self.children, item) else {
            return;
        };
        let subject = match outcome {
            Ok(pid) => {
                child.failed = None;
                child.answer_restart(LocalState::Running(pid));
                Subject::Started(pid)
            }
            Err(error) => {
                let failed = Failed {
                    error: shortened(error),
                    move_after,
                };
                child.failed = Some(Box::new(failed.clone()));
                child.answer_restart(LocalState::Failed(failed.clone()));
                Subject::Failed(failed)
            }
        };
        drop(self.listed.notes.send(child.note(subject)));

        // The questions go through the mailbox, because the machine may have further outputs.
        for (question, reply) in take(&mut child.postponed) {
            let updates = vec![Update::Question(Arc::clone(&child.id), question, reply)];
            self.node.post(self.host, Info::Other(Box::new(updates)));
        }
    }

    /// Asks the coordinator to remove a child that is not restarted.
    pub(super) fn report_finished(&mut self, item: &ItemId) {
        let Some(child) = listed_mut(&mut self.children, item) else {
            return;
        };
        let repeated = Arc::clone(&self.listed.notes).repeat(child.note(Subject::Finished));
        let is_listed = self.listed.finished.subscribe();
        child.task.spawn(async move {
            let _is_listed = is_listed;
            repeated.await;
        });

        if child.history.may_run_elsewhere() {
            // If a partition healed now, the claim could win and stop the child. Retired, it loses.
            NameKeeper::new(&self.node, item).retire_item(&self.node, self.host);
            let node = self.node.clone();
            let host = self.host;
            let registry = Arc::clone(&self.registry);
            let item = Arc::clone(item);
            child.task.spawn(async move {
                registry.wait_for_holder(&item, None).await;
                Event::RunsElsewhere(item).post(&node, host);
            });
        } else {
            self.registry.finish_item(Arc::clone(item));
        }
        let item = Arc::clone(item);
        self.inputs.push_back(plan::Input::Removed { item });
    }

    /// Stops asking for the removal of a child that has turned out to run, and follows it again.
    pub(super) fn runs_elsewhere(&mut self, item: &ItemId) {
        if let Some(child) = self.children.get_mut(item)
            && child.machine.listing() == Listing::Finished
            && let Some(listed) = &mut child.listed
            && listed.history.may_run_elsewhere()
        {
            listed.successor = Some((listed.entry.clone(), None));
            self.handle(item, Input::Remove);
        }
    }

    /// Forgets a removed child after its processes have exited.
    pub(super) fn forget(&mut self, item: &ItemId) {
        let Some(child) = self.children.remove(item) else {
            return;
        };
        self.outages.forget(child.spec.id());

        let keeper = NameKeeper::new(&self.node, item);
        if let Some(local) = child.local {
            local.discard(&self.node);
            local.subtree.finish(&self.node, &keeper);
        }
        keeper.retire_item(&self.node, self.host);

        if let Some(listed) = child.listed {
            for reply in listed.awaiting_exit {
                reply.send(LocalState::Absent);
            }
            if let Some((entry, first_host)) = listed.successor {
                self.add(listed.id, entry, first_host);
            }
        }
    }

    fn entry_changed(&mut self, id: ChildId, entry: Option<Entry>, host: Option<Creation>) {
        let item = item_of(&self.supervisor, &id);
        let was_removed = self.is_removed(&item);
        let Some(child) = listed_mut(&mut self.children, &item) else {
            if let Some(entry) = entry {
                self.add(id, entry, host);
            }
            return;
        };

        if was_removed {
            // A merge repeats an entry without its first host.
            if entry.as_ref() != child.successor.as_ref().map(|(known, _)| known) {
                child.successor = entry.map(|entry| (entry, host));
            }
        } else if entry.as_ref() != Some(&child.entry) {
            child.successor = entry.map(|entry| (entry, host));
            self.inputs.push_back(plan::Input::Removed {
                item: Arc::clone(&item),
            });
            self.handle(&item, Input::Remove);
        }
    }

    fn add(&mut self, id: ChildId, entry: Entry, mut first_host: Option<Creation>) {
        let item = item_of(&self.supervisor, &id);
        let placeholder = PlacedSpec::failing(Arc::clone(&id), ExitReason::NoProcess);
        let listed = ListedChild {
            id,
            entry,
            history: History::new(first_host),
            failed: None,
            task: Tasks::default(),
            restart: None,
            postponed: Vec::new(),
            awaiting_exit: Vec::new(),
            successor: None,
        };
        let child = Child::new(placeholder, Some(listed));
        self.children.insert(Arc::clone(&item), child);

        // The other hosts can't claim a name for as long as they see it as retired.
        if NameKeeper::new(&self.node, &item).reuse_item() {
            first_host = Some(self.node.creation());
        }
        let holder = self.registry.item_holder(&item);
        self.follow_holder(&item, None, holder);
        self.inputs.push_back(plan::Input::Added {
            item,
            holder,
            first_host,
        });
    }

    fn await_exit(&mut self, item: &str, reply: ReplyTo<LocalState>) {
        if self.is_removed(item)
            && let Some(child) = listed_mut(&mut self.children, item)
        {
            child.awaiting_exit.push(reply);
        } else {
            reply.send(LocalState::Absent);
        }
    }

    fn restart(&mut self, item: &ItemId, reply: ReplyTo<LocalState>) {
        if matches!(self.local_state(item), LocalState::Absent) {
            return reply.send(LocalState::Absent);
        }
        if self.children[item].machine.is_starting() {
            return reply.send(LocalState::Starting);
        }
        if let Some(child) = listed_mut(&mut self.children, item) {
            child.restart = Some(reply);
        }
        self.handle(item, Input::Restart);
    }

    fn is_removed(&self, item: &str) -> bool {
        let child = self.children.get(item);
        child.is_some_and(|child| child.machine.listing() == Listing::Removed)
    }

    fn local_state(&self, item: &str) -> LocalState {
        let Some(child) = self.listed_child(item) else {
            return LocalState::Absent;
        };
        let machine = &self.children[item].machine;
        if matches!(machine.listing(), Listing::Finished | Listing::Removed)
            || self.registry.claim_history(item).is_none()
        {
            return LocalState::Absent;
        }
        match (machine.state(), &child.failed) {
            (&State::Running { pid, is_moving, .. }, _)
                if !is_moving && self.node.is_alive(pid) =>
            {
                LocalState::Running(pid)
            }
            // It is not known yet whether it will be restarted here.
            (State::Running { .. } | State::Ending { .. }, _) => LocalState::Absent,
            (_, Some(failed)) => LocalState::Failed(Failed::clone(failed)),
            (_, None) => LocalState::Starting,
        }
    }
}

/// Takes only the map, so that the caller can still use the other fields of `Children`.
pub(super) fn listed_mut<'a>(
    children: &'a mut SortedMap<ItemId, Child>,
    item: &str,
) -> Option<&'a mut ListedChild> {
    children.get_mut(item)?.listed.as_deref_mut()
}

/// Fails if the children of two supervisors could get the same name, because one is dynamic.
pub(super) fn check_name(node: &LocalNode, name: &str, is_dynamic: bool) -> Result<(), ExitReason> {
    let check = |dynamic: &str, other: &str| {
        if other.starts_with(&*item_of(dynamic, "")) {
            let text = format!("`{other}` is below the dynamic supervisor `{dynamic}`: rename one");
            return Err(ExitReason::error(text));
        }
        Ok(())
    };
    for dynamic in dynamic_supervisors(node) {
        check(&dynamic, name)?;
    }
    if is_dynamic {
        for other in DistributedSupervisor::all(node).keys() {
            check(name, other)?;
        }
    }
    Ok(())
}

async fn start_helpers(
    node: &LocalNode,
    registry: &Registry,
    host: Pid,
    name: Arc<str>,
) -> Result<Vec<Pid>, ExitReason> {
    // That of a killed host may still be stopping.
    if let Some(previous) = node.whereis(&local_name(&helper_name(&name))) {
        node.ended(previous).await;
    }
    let replica = Replica::start_for(node, registry, host, &name).await?;

    // It rebalances, so that a node with a share gives the coordinator away.
    let mut builder = DistributedSupervisor::builder(helper_name(&name))
        .child(Coordinator::spec(Arc::clone(&name)))
        .rebalance();
    builder.list_name = Some(name);
    let supervisor = builder.start().link_with(host).await?;
    Ok(vec![supervisor.pid(), replica])
}

fn shortened(error: StartError) -> StartError {
    if let StartError::Init(reason) = &error {
        let text = reason.to_string();
        if text.len() > ERROR_SIZE_MAX {
            let start = &text[..text.floor_char_boundary(ERROR_SIZE_MAX)];
            return StartError::Init(ExitReason::error(start));
        }
    }
    error
}
