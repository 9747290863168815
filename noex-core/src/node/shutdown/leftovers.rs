//! `Leftovers`: the tasks and threads that are still ending after their process has dropped its
//! state.
//!
//! They can hold a port or a file, which the successor of the process needs. So the process only
//! counts as ended after them. It keeps its names until then, but its mailbox is closed.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::timeout;

use crate::exit::ExitReason;
use crate::id::{EncodedKey, Pid};
use crate::node::LocalNode;
use crate::process::{AnyProcess, DroppedReplies};
use crate::sorted::SortedMap;
use crate::{EventKind, report};

/// How long the end of a process waits for its tasks. They end as soon as they are polled, so only
/// code that blocks its thread takes this long.
const TASKS_TIMEOUT: Duration = Duration::from_secs(3);

/// Waits for a thread, for a limited time. Returns the calls that the thread has left unanswered.
pub type ThreadEnd = Pin<Box<dyn Future<Output = Option<DroppedReplies>> + Send>>;

/// The type and the key of an entity.
type Entity = (&'static str, EncodedKey);

/// The leftovers of all processes of a node that are ending.
#[derive(Default)]
pub(in crate::node) struct Leftovers {
    /// The length of `Table::by_owner`. It is usually zero, and then no lock is needed.
    count: AtomicUsize,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    by_owner: SortedMap<Pid, Leftover>,
    /// The next process of an entity does not wait for the end of the previous one, so it looks up
    /// what that has left here.
    owners: SortedMap<Entity, Pid>,
}

#[derive(Default)]
struct Leftover {
    tasks: Vec<Pid>,
    thread: Option<ThreadEnd>,
}

/// What the previous process of an entity has left.
pub(crate) struct Predecessor {
    pid: Pid,
    tasks: Vec<Pid>,
}

impl Table {
    /// Returns the entry of `process`, which the next process of its entity can find.
    fn add(&mut self, process: &dyn AnyProcess) -> &mut Leftover {
        let owner = process.pid();
        if let Some(entity) = entity_of(process) {
            self.owners.insert(entity, owner);
        }
        self.by_owner.entry(owner).or_default()
    }
}

impl Leftovers {
    #[inline]
    fn is_empty(&self) -> bool {
        self.count.load(Ordering::Acquire) == 0
    }

    fn change<T>(&self, change: impl FnOnce(&mut Table) -> T) -> T {
        let mut table = self.table.lock();
        let changed = change(&mut table);
        self.count.store(table.by_owner.len(), Ordering::Release);
        changed
    }
}

impl LocalNode {
    /// Ends `tasks`, and lets the end of `owner` wait for them. `owner` must be ending.
    #[doc(hidden)]
    pub fn end_tasks_of(&self, owner: Pid, mut tasks: Vec<Pid>) {
        tasks.retain(|task| self.is_alive(*task));
        if !tasks.is_empty()
            && let Some(process) = self.process(owner)
        {
            let leftovers = &self.inner().leftovers;
            leftovers.change(|table| table.add(&*process).tasks.clone_from(&tasks));
        }
        for task in tasks {
            // The queued calls of a task stay open, unless the program has cancelled it.
            if let Some(process) = self.process(task)
                && !process.mailbox().header.is_asked_to_exit()
            {
                process.mailbox().mark_lost_parent();
            }
            self.end_process(task, ExitReason::Shutdown);
        }
    }

    /// If `owner` is an entity, lets its next process wait for the children that it owns. `owner` must
    /// be ending.
    #[doc(hidden)]
    pub fn delay_next_entity(&self, owner: Pid) {
        if let Some(process) = self.process(owner)
            && process.key().is_some()
            && process.mailbox().has_owned()
        {
            self.inner().leftovers.change(|table| {
                table.add(&*process);
            });
        }
    }

    /// Lets the end of `owner` wait for `thread`. `owner` must be ending.
    #[doc(hidden)]
    pub fn end_after_thread(&self, owner: Pid, thread: ThreadEnd) {
        if self.is_alive(owner) {
            self.inner().leftovers.change(|table| {
                table.by_owner.entry(owner).or_default().thread = Some(thread);
            });
        }
    }

    #[inline]
    pub(crate) fn has_leftovers(&self, owner: Pid) -> bool {
        let leftovers = &self.inner().leftovers;
        !leftovers.is_empty() && leftovers.table.lock().by_owner.contains_key(&owner)
    }

    /// Waits for the leftovers of `owner`, and returns the calls that they have left unanswered.
    pub(crate) async fn leftovers_ended(&self, owner: &dyn AnyProcess) -> Option<DroppedReplies> {
        let pid = owner.pid();
        let Leftover { tasks, thread } = self.inner().leftovers.change(|table| {
            let leftover = table.by_owner.entry(pid).or_default();
            Leftover {
                tasks: leftover.tasks.clone(),
                thread: leftover.thread.take(),
            }
        });

        let unanswered = match thread {
            Some(thread) => thread.await,
            None => None,
        };
        if let Some(task) = self.first_overdue(tasks).await {
            let server = owner.origin().process_type().server_type();
            report!(
                warn, self, EventKind::SlowEnd, %pid, server?, %task,
                "a task of an ended server blocks its thread, for example in `Drop`: no longer \
                 waiting for it, so its ports and files may still be in use"
            );
        }
        unanswered
    }

    pub(crate) fn forget_leftovers(&self, owner: &dyn AnyProcess) {
        let pid = owner.pid();
        let _dropped_without_lock = self.inner().leftovers.change(|table| {
            if let Some(entity) = entity_of(owner)
                && table.owners.get(&entity) == Some(&pid)
            {
                table.owners.remove(&entity);
            }
            table.by_owner.remove(&pid)
        });
    }

    /// Returns the previous process of the same entity, if it has left tasks or children.
    pub(crate) fn predecessor(&self, process: &dyn AnyProcess) -> Option<Predecessor> {
        let leftovers = &self.inner().leftovers;
        if leftovers.is_empty() {
            return None;
        }
        let entity = entity_of(process)?;
        let table = leftovers.table.lock();
        let pid = *table.owners.get(&entity)?;
        let tasks = table.by_owner.get(&pid)?.tasks.clone();
        Some(Predecessor { pid, tasks })
    }

    /// Waits until the entity `next` can start.
    pub(crate) async fn wait_for_predecessor(&self, next: Pid, predecessor: Predecessor) {
        let Predecessor { pid, tasks } = predecessor;
        let _logged_by_its_owner = self.first_overdue(tasks).await;

        // The children move from the first of these states to the second, so check in this order.
        let has_children = self.process(pid).is_some_and(|process| {
            process.mailbox().has_owned() || process.mailbox().is_stopping_owned()
        });
        if has_children && let Some(next) = self.process(next) {
            let _wait = next.note_wait_for(pid);
            // A node that stops kills the entity, so that its mailbox can move.
            tokio::select! {
                biased;
                () = poll_fn(|cx| next.mailbox().poll_killed(cx)) => {}
                _reason = self.ended(pid) => {}
            }
        }
    }

    /// Waits until `tasks` have ended. Returns the first one that has not ended in time.
    async fn first_overdue(&self, mut tasks: Vec<Pid>) -> Option<Pid> {
        let all_ended = async {
            while let Some(task) = tasks.last() {
                self.ended(*task).await;
                tasks.pop();
            }
        };
        let _in_time = timeout(TASKS_TIMEOUT, all_ended).await;
        tasks.pop()
    }
}

fn entity_of(process: &dyn AnyProcess) -> Option<Entity> {
    let key = process.key()?.clone();
    Some((process.origin().process_type().server_type()?, key))
}
