//! `Coordinator`: the distributed child that edits the list.
//!
//! It works in rounds. A round merges the replicas that are new, applies all waiting requests,
//! commits, sends the changes to the replicas, and replies. It never waits for a child.

use std::hash::BuildHasher;
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use foldhash::quality::FixedState;
use noex_core::inspect::Role;
use noex_core::log::Escaped;
use noex_core::mailbox::Info;
use noex_core::sorted::{SortedMap, SortedSet, sort};
use noex_core::{Creation, EventKind, ExitReason, LocalNode, Pid, ReplyTo, report, task};
use noex_durable::Store;
use noex_gen_server::{Context, Flow, GenServer, StartError};
use noex_registry::{GroupEvent, Registry};
use noex_supervisor::ChildSpec;
use noex_supervisor::parts::{MachineTimer, Tasks, Tick};
use noex_supervisor::supervisor::StartChildError;
use tokio::time::Instant;

use super::followers::Followers;
use super::info::DynamicChildInfo;
use super::list::{Change, List, page_of};
use super::message::{Answer, CoordinatorCall, Failed, Listing, Note, Request, Subject, part_size};
use super::names::{COORDINATOR_ID, helper_name, item_of};
use super::page::{ChildId, Entry, Tag};
use super::replica::RETRY_DELAY;
use super::stored_list::StoredList;
use crate::clock::now;
use crate::host::local_name;

/// How long a replica can be out of reach before that is logged.
const STALL_LOG_DELAY: Duration = Duration::from_secs(10);

/// How often the stored list is read again. A page that no request touches could stay stale forever.
const VERIFY_INTERVAL: Duration = Duration::from_secs(30);

pub(crate) struct Coordinator {
    node: LocalNode,
    registry: Arc<Registry>,
    supervisor: Arc<str>,
    list: List,
    stored: Option<StoredList>,
    followers: Followers,
    last_tag: Tag,
    /// The requests for the next round.
    requests: Vec<Queued>,
    /// The entries that the next round removes.
    ended: SortedMap<(ChildId, Tag), End>,
    /// The changes of the round in progress.
    changes: Vec<Change>,
    /// The answers that wait until all replicas are current.
    answers: Vec<(ReplyTo<Answer>, Answer)>,
    first_starts: SortedMap<ChildId, FirstStart>,
    is_round_planned: bool,
    retry: MachineTimer,
    tasks: Tasks,
    /// When to log that some replicas are still not current.
    log_stall_at: Option<Instant>,
}

struct Queued {
    id: ChildId,
    request: Request,
    reply: ReplyTo<Answer>,
    deadline: Option<Instant>,
}

/// A `start_child` that waits for the child's `init`.
struct FirstStart {
    tag: Tag,
    reply: ReplyTo<Answer>,
    failures: usize,
    deadline: Option<Instant>,
}

/// How a host has learned that a child has ended.
#[derive(Clone, Copy)]
enum End {
    Certain,
    /// This host can't reach the one that has started the child, and has no store to fence it.
    PresumedBy(Creation),
}

/// Posted by the coordinator to itself, so that the calls in its mailbox share one round.
struct BeginRound;

/// Posted when it is time to verify the stored list.
struct Verify;

impl Coordinator {
    pub(crate) fn spec(supervisor: Arc<str>) -> ChildSpec {
        ChildSpec::new(COORDINATOR_ID, move || Self::start(Arc::clone(&supervisor)))
    }

    fn plan_round(&mut self, cx: &Context<Self>) {
        if !self.is_round_planned {
            self.is_round_planned = true;
            self.node.post(cx.pid(), Info::Other(Box::new(BeginRound)));
        }
    }

    fn verify_later(&mut self, pid: Pid) {
        let node = self.node.clone();
        self.tasks.spawn(async move {
            node.sleep_or_rest(VERIFY_INTERVAL).await;
            node.post(pid, Info::Other(Box::new(Verify)));
        });
    }

    async fn run_round(&mut self) -> Result<(), ExitReason> {
        self.merge_outdated().await?;

        for ((id, tag), end) in take(&mut self.ended) {
            match end {
                End::Certain => self.remove(&id, Some(tag)),
                End::PresumedBy(host) => self.hide(id, tag, host),
            }
        }
        let are_current = self.followers.are_current();
        for queued in take(&mut self.requests) {
            // A caller that has given up may have sent the opposite request since.
            let is_late = queued.deadline.is_some_and(|at| at <= Instant::now());
            if are_current && !is_late {
                self.handle_request(queued);
            } else {
                queued.reply.send(Answer::Later);
            }
        }

        let changes = take(&mut self.changes);
        self.commit(changes.iter().map(Change::page).collect())
            .await?;
        self.followers.send(None, &changes).await;

        if self.followers.are_current() {
            self.log_stall_at = None;
            for (reply, answer) in take(&mut self.answers) {
                reply.send(answer);
            }
        } else {
            self.retry_later();
            self.log_stall();
        }
        if self.followers.has_unproven() {
            self.retry_later();
        }
        Ok(())
    }

    /// Exchanges whole lists with the replicas that are new, or may have missed a change.
    async fn merge_outdated(&mut self) -> Result<(), ExitReason> {
        let copies = self.followers.read_outdated().await;
        let mut changed = SortedSet::new();
        for copy in copies.values() {
            changed.extend(self.list.merge(&copy.pages, self.node.wall_clock()));
        }
        if !changed.is_empty() || copies.values().any(|copy| copy.has_switched) {
            // Another coordinator may have received the outcomes.
            self.release_first_starts();
        }

        self.commit(changed.clone()).await?;
        for replica in self.followers.current() {
            let changes = match copies.get(&replica) {
                Some(copy) => self.list.missing_in(&copy.pages),
                None => changed
                    .iter()
                    .map(|page| self.list.whole_page(*page))
                    .collect(),
            };
            self.followers.send(Some(replica), &changes).await;
        }
        Ok(())
    }

    async fn commit(&mut self, pages: SortedSet<usize>) -> Result<(), ExitReason> {
        match &mut self.stored {
            Some(stored) if !pages.is_empty() => stored.write(&self.list, pages).await,
            Some(_) | None => Ok(()),
        }
    }

    fn handle_request(&mut self, queued: Queued) {
        let Queued {
            id,
            request,
            reply,
            deadline,
        } = queued;
        if let Some(start) = self.first_starts.get(&id)
            && start.deadline.is_some_and(|at| at <= Instant::now())
        {
            // Its caller has given up. This one learns that the child exists, so the child stays.
            self.first_starts.remove(&id);
        }

        let found = self.list.entries(&id).first().map(|entry| entry.tag);
        match request {
            Request::Start(args) if found.is_none() => return self.add(id, args, reply, deadline),
            // The answer depends on whether the first start succeeds.
            Request::Start(_) if self.first_starts.contains_key(&id) => {
                return reply.send(Answer::Later);
            }
            Request::Remove => self.remove(&id, None),
            Request::Start(_) | Request::Find => {}
        }
        let answer = Answer::Found(found, self.followers.all());
        self.answers.push((reply, answer));
    }

    fn add(&mut self, id: ChildId, args: Bytes, reply: ReplyTo<Answer>, deadline: Option<Instant>) {
        self.last_tag.count += 1;
        let tag = self.last_tag;
        let entry = Entry { tag, args };
        // A hidden child with this id must not come back beside the new one.
        self.remove(&id, None);
        self.make_room(&id, &entry);
        if !self.has_room(&id, &entry) {
            let error = StartChildError::MaxChildren(self.list.len());
            return reply.send(Answer::Started(Err(error)));
        }

        let start = FirstStart {
            tag,
            reply,
            failures: 0,
            deadline,
        };
        self.first_starts.insert(Arc::clone(&id), start);
        let host = self.next_host();
        self.change(Change::Add { id, entry, host });
    }

    /// Removes the hidden entries that are in the way of a new one. Each crash leaves some behind.
    fn make_room(&mut self, id: &str, entry: &Entry) {
        let limit = part_size(&self.node);
        let mut hidden = Vec::new();
        if !self.list.has_room(id, entry) {
            hidden = self.list.all_hidden();
        } else if !self.list.has_room_in_page(id, entry, limit) {
            hidden = self.list.all_hidden();
            hidden.retain(|(other, _)| page_of(other) == page_of(id));
        }
        for (id, tag) in hidden {
            self.remove(&id, Some(tag));
        }
    }

    fn has_room(&self, id: &str, entry: &Entry) -> bool {
        if !self.list.has_room(id, entry) {
            return false;
        }
        let limit = part_size(&self.node);
        if self.list.has_room_in_page(id, entry, limit) {
            return true;
        }
        noex_core::info!(
            supervisor = %Escaped(&self.supervisor), child = %Escaped(id), limit,
            "child is not added: its page of the list is full; each page gets a quarter of \
             message_size_max, up to 512 KiB"
        );
        false
    }

    /// Removes all entries of an id, hidden or not, or `only` the one with this tag.
    fn remove(&mut self, id: &ChildId, only: Option<Tag>) {
        let mut tags = self.list.tags(id);
        tags.retain(|tag| only.is_none_or(|only| only == *tag));
        // The running entry goes last, so that no other one starts in between.
        for tag in tags.into_iter().rev() {
            self.fail_first_start(id, tag, StartError::Init(ExitReason::Shutdown).into());
            self.change(Change::Remove {
                id: Arc::clone(id),
                tag,
                at: self.node.wall_clock(),
                hides: false,
            });
        }
    }

    /// Hides a child that `host` presumes to have ended.
    fn hide(&mut self, id: ChildId, tag: Tag, host: Creation) {
        // The note can be older than the end of a partition. If it stays true, its host repeats it.
        let holder = self.registry.item_holder(&item_of(&self.supervisor, &id));
        if holder.is_some_and(|holder| holder.node != host) {
            return;
        }
        self.change(Change::Remove {
            id,
            tag,
            at: self.node.wall_clock(),
            hides: true,
        });
    }

    fn change(&mut self, change: Change) {
        self.list.apply(&change, self.node.wall_clock());
        self.changes.push(change);
    }

    fn handle_note(&mut self, host: Creation, note: Note) {
        let Note {
            id,
            tag,
            subject,
            is_presumed,
        } = note;
        let end = if is_presumed {
            End::PresumedBy(host)
        } else {
            End::Certain
        };
        match subject {
            Subject::Ready => {}
            Subject::Started(pid) => {
                let Some(reply) = self.take_first_start(&id, tag) else {
                    return;
                };
                let answer = Answer::Started(Ok(pid));
                if self.followers.are_current() {
                    reply.send(answer);
                } else {
                    self.answers.push((reply, answer));
                }
            }
            Subject::Failed(failed) => self.start_failed(id, tag, failed, end),
            Subject::Finished => {
                self.fail_first_start(&id, tag, StartChildError::Ignored);
                self.record_end(id, tag, end);
            }
        }
    }

    /// Removes a child that has never run, unless it has yet to try other hosts.
    fn start_failed(&mut self, id: ChildId, tag: Tag, failed: Failed, end: End) {
        let start = match self.first_starts.get_mut(&id) {
            Some(start) if start.tag == tag => start,
            Some(_) | None => return,
        };
        start.failures += 1;
        let per_host = failed.move_after.map_or(0, |limit| limit.max(1) as usize);
        let other_hosts = self.followers.all().len().saturating_sub(1);
        if start.failures > per_host.saturating_mul(other_hosts) {
            let error = match failed.error {
                StartError::Init(ExitReason::Normal) => StartChildError::Ignored,
                error => error.into(),
            };
            self.fail_first_start(&id, tag, error);
            self.record_end(id, tag, end);
        }
    }

    fn record_end(&mut self, id: ChildId, tag: Tag, end: End) {
        let known = self.ended.entry((id, tag)).or_insert(end);
        if let End::Certain = end {
            *known = end;
        }
    }

    fn fail_first_start(&mut self, id: &str, tag: Tag, error: StartChildError) {
        if let Some(reply) = self.take_first_start(id, tag) {
            self.answers.push((reply, Answer::Started(Err(error))));
        }
    }

    fn take_first_start(&mut self, id: &str, tag: Tag) -> Option<ReplyTo<Answer>> {
        if self.first_starts.get(id)?.tag != tag {
            return None;
        }
        self.first_starts.remove(id).map(|start| start.reply)
    }

    /// Lets the callers ask the hosts for the outcomes of their starts.
    fn release_first_starts(&mut self) {
        for start in take(&mut self.first_starts).into_values() {
            self.answers.push((start.reply, Answer::Added(start.tag)));
        }
    }

    fn check_release(&mut self, id: &str, reply: ReplyTo<bool>) {
        let item = item_of(&self.supervisor, id);
        // A new child with this id only runs after it has got the claim.
        let has_successor =
            !self.list.entries(id).is_empty() && self.registry.whereis(&item).is_some();
        match Store::of(&self.node) {
            Ok(store) if store.backend().is_shared() && !has_successor => {
                let check = async move { reply.send(store.is_unclaimed(&item).await) };
                self.tasks.spawn(task::within(&self.node, check));
            }
            Ok(_) | Err(_) => reply.send(true),
        }
    }

    fn retry_later(&mut self) {
        self.retry.set(Some(now() + RETRY_DELAY));
    }

    fn log_stall(&mut self) {
        let now = Instant::now();
        if now < *self.log_stall_at.get_or_insert(now + STALL_LOG_DELAY) {
            return;
        }
        self.log_stall_at = Some(now + 6 * STALL_LOG_DELAY);
        let supervisor = &self.supervisor;
        for replica in self.followers.outdated() {
            let host = self.node.node_of(replica.creation());
            report!(
                warn, self.node, EventKind::ChildFailed, %supervisor, host?,
                "a host does not confirm the list of children: starts and terminations wait; \
                 repair the connection to that node, or stop it"
            );
        }
    }

    /// Returns the ordinary hosts in turn. If the hosts chose by their loads, they would often
    /// disagree while children are being added, and wait for each other.
    fn next_host(&self) -> Option<Creation> {
        let mut hosts = self.registry.members(&local_name(&self.supervisor));
        hosts.retain(|host| self.followers.is_current(host.creation()));
        sort(&mut hosts);
        let turn = (self.last_tag.count as usize).checked_rem(hosts.len())?;
        Some(hosts[turn].creation())
    }

    /// Lists the children of some pages. Lists none while the list may be incomplete.
    fn listing(&self, first: usize) -> Listing {
        let mut listing = Listing {
            children: Vec::new(),
            next: first,
            total: None,
        };
        if !self.followers.are_merged() {
            return listing;
        }
        listing.total = Some(self.list.len());
        for page in self.list.pages_from(first, part_size(&self.node) / 4) {
            for id in page.ids() {
                let info = DynamicChildInfo::new(&self.node, &self.registry, &self.supervisor, id);
                listing.children.push(info);
            }
            listing.next += 1;
        }
        listing
    }
}

impl GenServer for Coordinator {
    type Args = Arc<str>;
    type Call = CoordinatorCall;

    const __ROLE: Role = Role::Host;
    /// A replica that no longer follows this coordinator.
    type Cast = Pid;

    async fn init(supervisor: Arc<str>, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        let node = cx.node().clone();
        let pid = cx.pid();
        let registry = Registry::of(&node).expect("its host has checked that");
        let group = helper_name(&supervisor);
        registry
            .monitor_group(&group, pid)
            .map_err(ExitReason::error)?;

        let mut list = List::new();
        let mut stored = None;
        if let Ok(store) = Store::of(&node) {
            let (rows, pages) = StoredList::load(&node, &store, &supervisor).await?;
            list.merge(&pages, node.wall_clock());
            stored = Some(rows);
        }

        let run = FixedState::default().hash_one((pid, node.wall_clock()));
        let mut coordinator = Self {
            followers: Followers::new(
                node.clone(),
                Arc::clone(&registry),
                Arc::clone(&supervisor),
                pid,
            ),
            retry: MachineTimer::new(&node, pid),
            node,
            registry,
            supervisor,
            list,
            stored,
            last_tag: Tag { run, count: 0 },
            requests: Vec::new(),
            ended: SortedMap::new(),
            changes: Vec::new(),
            answers: Vec::new(),
            first_starts: SortedMap::new(),
            is_round_planned: false,
            log_stall_at: None,
            tasks: Tasks::default(),
        };
        coordinator.run_round().await?;
        if coordinator.stored.is_some() {
            coordinator.verify_later(pid);
        }
        cx.trap_exit(true);
        Ok(coordinator)
    }

    async fn handle_call(&mut self, call: CoordinatorCall, cx: &mut Context<Self>) -> Flow {
        match call {
            CoordinatorCall::Request(id, request, reply) => self.requests.push(Queued {
                id,
                request,
                reply,
                deadline: cx.deadline(),
            }),
            CoordinatorCall::List(first, reply) => reply.send(self.listing(first)),
            CoordinatorCall::IsReleased(id, reply) => self.check_release(&id, reply),
            CoordinatorCall::Notes(host, notes, reply) => {
                let is_certain = self.followers.are_merged() && self.followers.is_current(host);
                let mut verdicts = Vec::new();
                for note in notes {
                    let has_ended = self.ended.contains_key(&(Arc::clone(&note.id), note.tag));
                    verdicts
                        .push(is_certain && !has_ended && self.list.should_run(&note.id, note.tag));
                    self.handle_note(host, note);
                }
                reply.send(verdicts);
            }
        }
        if !self.requests.is_empty() || !self.ended.is_empty() {
            self.plan_round(cx);
        }
        Flow::Continue
    }

    async fn handle_cast(&mut self, replica: Pid, _cx: &mut Context<Self>) -> Flow {
        self.followers.forget(replica);
        // Without a delay, two coordinators would compete for it in a busy loop.
        self.retry_later();
        Flow::Continue
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Flow {
        match info {
            Info::Down(down) => {
                self.followers.disconnected(down.pid);
                self.retry_later();
            }
            Info::Other(posted) if posted.is::<BeginRound>() => {
                self.is_round_planned = false;
                if let Err(reason) = self.run_round().await {
                    return Flow::Stop(reason);
                }
            }
            Info::Other(posted) if posted.is::<Verify>() => {
                if let Some(stored) = &self.stored
                    && let Err(reason) = stored.verify().await
                {
                    return Flow::Stop(reason);
                }
                self.verify_later(cx.pid());
            }
            Info::Other(posted) => {
                if posted.is::<Tick>() {
                    self.retry.fired();
                } else if let Some(GroupEvent::Left { pid, .. }) = posted.downcast_ref() {
                    self.followers.forget(*pid);
                }
                self.plan_round(cx);
            }
            _ => {}
        }
        Flow::Continue
    }

    async fn terminate(&mut self, reason: &ExitReason, _cx: &mut Context<Self>) {
        for queued in take(&mut self.requests) {
            queued.reply.send(Answer::Later);
        }
        if *reason == ExitReason::Shutdown {
            self.release_first_starts();
            if !self.answers.is_empty() || !self.ended.is_empty() {
                let _callers_see_the_exit = self.run_round().await;
            }
        }
    }

    fn protocol() -> &'static str {
        "noex.dynamic_coordinator"
    }
}
