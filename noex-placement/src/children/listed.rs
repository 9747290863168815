//! `Listed`: how the host of a dynamic supervisor follows its list. The methods that this file adds
//! to `Children` do nothing for a fixed list.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use noex_core::mailbox::Info;
use noex_core::{Creation, ExitReason, LocalNode, Pid, ReplyTo, task};
use noex_gen_server::StartError;
use noex_registry::{NameKeeper, Registry};
use noex_supervisor::Shutdown;
use noex_supervisor::parts::{PlacedSpec, Tasks, stop_children};
use tokio::sync::watch;
use tokio::time::timeout;

use super::child_servers::{Children, Server};
use super::factory::Factory;
use super::probation::OnProbation;
use crate::DistributedSupervisor;
use crate::dynamic::{
    ChildId, Coordinator, Entry, Failed, LocalState, Note, Notes, Permission, Question, Replica,
    Subject, Suspicion, Update, dynamic_supervisors, helper_name, item_of,
};
use crate::host::{End, Prepared, Servers, local_name};
use crate::plan::{Input, ItemId};

/// How long a stopping host waits until its finished children are removed from the list.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Longer errors are cut before they are sent. The log has the whole text.
const ERROR_SIZE_MAX: usize = 1_024;

/// What a host has in addition if its list is dynamic.
#[derive(Debug, Default)]
pub(super) struct Listed {
    /// `None` for a fixed list.
    pub(super) factory: Option<Factory>,
    pub(super) children: BTreeMap<ItemId, ListedChild>,
    /// What the placement has yet to learn.
    pub(super) inputs: VecDeque<Input>,
    pub(super) on_probation: VecDeque<OnProbation>,
    /// The suspects that have got through their `init` since the last one was started.
    pub(super) survivors: Vec<ItemId>,
    /// The supervisor of the coordinator, and the replica.
    pub(super) helpers: Vec<Pid>,
    notes: Arc<Notes>,
    /// Has a receiver for each child that has finished, but is still listed.
    finished: watch::Sender<()>,
}

#[derive(Debug)]
pub(super) struct ListedChild {
    id: ChildId,
    pub(super) entry: Entry,
    phase: Phase,
    /// Whether no host has run the child yet, so that none can have left anything behind.
    pub(super) is_new: bool,
    pub(super) suspicion: Suspicion,
    /// Why its last start on this host has failed.
    failed: Option<Box<Failed>>,
    /// Waits for its delayed start, or reports that it has finished.
    pub(super) task: Tasks,
}

/// ```text
/// Placed ⇄ Restarting ──► Finished ──► Removed        (each phase can be skipped)
/// ```
#[derive(Debug)]
enum Phase {
    Placed,
    Restarting(Box<ReplyTo<LocalState>>),
    /// The host keeps the claim, so that no other one starts the child before it is removed.
    Finished,
    /// The child is stopping.
    Removed(Box<Removal>),
}

#[derive(Debug, Default)]
struct Removal {
    /// The next child with the same id.
    successor: Option<Entry>,
    replies: Vec<ReplyTo<LocalState>>,
}

/// Posted to the host by its own start.
pub(super) struct HelpersStarted(pub(super) Vec<Pid>);

impl ListedChild {
    fn note(&self, subject: Subject) -> Note {
        Note {
            id: Arc::clone(&self.id),
            tag: self.entry.tag,
            subject,
        }
    }

    /// Answers the caller of `restart_child`, if there is one.
    pub(super) fn end_restart(&mut self, state: LocalState) {
        match std::mem::replace(&mut self.phase, Phase::Placed) {
            Phase::Restarting(reply) => reply.send(state),
            other => self.phase = other,
        }
    }
}

impl Listed {
    pub(super) fn new(factory: Option<Factory>) -> Self {
        Self {
            factory,
            ..Self::default()
        }
    }

    /// Runs the program's closure. Only the holder does so, because the closure may abort its node.
    pub(super) fn make_spec(&self, item: &str) -> Option<PlacedSpec> {
        let child = self.children.get(item)?;
        Some(self.factory.as_ref()?.spec(&child.id, &child.entry.args))
    }

    pub(super) fn permission(&self, item: &str) -> Option<Permission> {
        let note = self.children.get(item)?.note(Subject::Ready);
        let notes = Arc::clone(&self.notes);
        Some(Permission { notes, note })
    }

    /// Returns a future that waits until the finished children can't be started elsewhere.
    pub(super) fn await_removals(&self) -> impl Future<Output = ()> + use<> {
        let finished = self.finished.clone();
        async move {
            let _may_run_again = timeout(REMOVAL_TIMEOUT, finished.closed()).await;
        }
    }

    pub(super) fn is_removed(&self, item: &str) -> bool {
        matches!(self.phase(item), Some(Phase::Removed(_)))
    }

    pub(super) fn is_restarting(&self, item: &str) -> bool {
        matches!(self.phase(item), Some(Phase::Restarting(_)))
    }

    fn phase(&self, item: &str) -> Option<&Phase> {
        self.children.get(item).map(|child| &child.phase)
    }
}

impl Children {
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
            node.post(host, Info::Other(Box::new(HelpersStarted(helpers))));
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
            Update::Question(id, question, reply) => {
                let item = item_of(&self.supervisor, &id);
                match question {
                    Question::State => reply.send(self.local_state(&item)),
                    Question::Restart => self.restart(item, reply),
                    Question::AwaitExit => {
                        match self
                            .listed
                            .children
                            .get_mut(&item)
                            .map(|child| &mut child.phase)
                        {
                            Some(Phase::Removed(removal)) => removal.replies.push(reply),
                            Some(_) | None => reply.send(LocalState::Absent),
                        }
                    }
                }
            }
        }
    }

    /// Tells the coordinator and the caller of `restart_child` how a start has ended.
    pub(super) fn report_start(&mut self, item: &str, outcome: Result<Pid, StartError>) {
        let Some(child) = self.listed.children.get_mut(item) else {
            return;
        };
        let subject = match outcome {
            Ok(pid) => {
                child.failed = None;
                child.end_restart(LocalState::Running(pid));
                Subject::Started(pid)
            }
            Err(error) => {
                let failed = Failed {
                    error: shortened(error),
                    move_after: self.move_after,
                };
                child.failed = Some(Box::new(failed.clone()));
                child.end_restart(LocalState::Failed(failed.clone()));
                Subject::Failed(failed)
            }
        };
        drop(self.listed.notes.send(child.note(subject)));
    }

    /// Asks the coordinator to remove a child that is not restarted.
    pub(super) fn report_finished(&mut self, item: &ItemId) {
        let Some(child) = self.listed.children.get_mut(item) else {
            return;
        };
        child.end_restart(LocalState::Absent);
        child.phase = Phase::Finished;
        let repeated = Arc::clone(&self.listed.notes).repeat(child.note(Subject::Finished));
        let is_listed = self.listed.finished.subscribe();
        child.task.spawn(async move {
            let _is_listed = is_listed;
            repeated.await;
        });

        self.registry.finish_item(Arc::clone(item));
        let item = Arc::clone(item);
        self.listed.inputs.push_back(Input::Removed { item });
    }

    /// Forgets a removed child after its processes have exited.
    pub(super) fn complete_removal(&mut self, item: &ItemId) {
        let Some(child) = self.listed.children.remove(item) else {
            return;
        };
        self.specs.remove(item);
        self.moving.remove(item);
        self.outages.forget(&child.id);

        let keeper = NameKeeper::new(&self.node, item);
        if let Some(local) = self.locals.remove(item) {
            local.discard(&self.node);
            local.subtree.finish(&self.node, &keeper);
        }
        keeper.retire_item(&self.node, self.host);

        if let Phase::Removed(removal) = child.phase {
            for reply in removal.replies {
                reply.send(LocalState::Absent);
            }
            if let Some(entry) = removal.successor {
                self.add(child.id, entry, None);
            }
        }
    }

    /// Stops a process as a local supervisor does.
    pub(super) fn shut_down(&mut self, item: &str, pid: Pid) {
        let node = self.node.clone();
        let host = self.host;
        let child = vec![(pid, self.specs[item].shutdown())];
        self.tasks
            .spawn(async move { stop_children(&node, host, child).await });
    }

    fn entry_changed(&mut self, id: ChildId, entry: Option<Entry>, host: Option<Creation>) {
        let item = item_of(&self.supervisor, &id);
        let Some(child) = self.listed.children.get_mut(&item) else {
            if let Some(entry) = entry {
                self.add(id, entry, host);
            }
            return;
        };

        if let Phase::Removed(removal) = &mut child.phase {
            removal.successor = entry;
        } else if entry.as_ref() != Some(&child.entry) {
            child.end_restart(LocalState::Absent);
            child.phase = Phase::Removed(Box::new(Removal {
                successor: entry,
                replies: Vec::new(),
            }));
            self.begin_removal(&item);
        }
    }

    fn add(&mut self, id: ChildId, entry: Entry, mut first_host: Option<Creation>) {
        let item = item_of(&self.supervisor, &id);
        let placeholder = PlacedSpec::failing(Arc::clone(&id), ExitReason::NoProcess);
        self.specs.insert(Arc::clone(&item), placeholder);
        let child = ListedChild {
            id,
            entry,
            phase: Phase::Placed,
            is_new: first_host.is_some(),
            suspicion: Suspicion::default(),
            failed: None,
            task: Tasks::default(),
        };
        self.listed.children.insert(Arc::clone(&item), child);

        // The other hosts can't claim a name for as long as they see it as retired.
        if NameKeeper::new(&self.node, &item).reuse_item() {
            first_host = Some(self.node.creation());
        }
        let holder = self.registry.item_holder(&item);
        self.follow_holder(&item, None, holder);
        self.listed.inputs.push_back(Input::Added {
            item,
            holder,
            first_host,
        });
    }

    fn begin_removal(&mut self, item: &ItemId) {
        self.listed.inputs.push_back(Input::Removed {
            item: Arc::clone(item),
        });
        match self.servers.get(item) {
            None => self.complete_removal(item),
            Some(&Server::Running(pid)) => self.shut_down(item, pid),
            Some(Server::Starting(_)) => {
                self.stop(Arc::clone(item), End::InOrder);
                let in_init = self
                    .locals
                    .get(item)
                    .and_then(|local| local.seat.lock().pid);
                if let Some(pid) = in_init {
                    self.shut_down(item, pid);
                }
            }
            Some(Server::Arriving(_) | Server::Delayed | Server::Ending) => {
                self.stop(Arc::clone(item), End::InOrder);
            }
        }
    }

    fn restart(&mut self, item: ItemId, reply: ReplyTo<LocalState>) {
        if matches!(self.local_state(&item), LocalState::Absent) {
            return reply.send(LocalState::Absent);
        }
        let server = self.servers.get(&item);
        let is_starting = matches!(server, Some(Server::Starting(_) | Server::Arriving(_)));
        if is_starting || self.listed.is_restarting(&item) {
            return reply.send(LocalState::Starting);
        }

        if let Some(child) = self.listed.children.get_mut(&item) {
            child.phase = Phase::Restarting(Box::new(reply));
        }
        match server {
            Some(&Server::Running(pid)) => self.shut_down(&item, pid),
            Some(Server::Delayed) => self.start_after(Duration::ZERO, &item),
            Some(_) | None => self.listed.inputs.push_back(Input::RestartNow { item }),
        }
    }

    fn local_state(&self, item: &str) -> LocalState {
        let Some(child) = self.listed.children.get(item) else {
            return LocalState::Absent;
        };
        if matches!(child.phase, Phase::Finished | Phase::Removed(_))
            || self.moving.contains(item)
            || self.registry.claim_history(item).is_none()
        {
            return LocalState::Absent;
        }
        match (self.servers.get(item), &child.failed) {
            (Some(&Server::Running(pid)), _) if self.node.is_alive(pid) => LocalState::Running(pid),
            // It is not known yet whether it will be restarted.
            (Some(Server::Running(_) | Server::Ending), _) => LocalState::Absent,
            (_, Some(failed)) => LocalState::Failed(Failed::clone(failed)),
            (_, None) => LocalState::Starting,
        }
    }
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
