//! Pure: `ByKey`, the order of a function with `per`, in which keys take turns.
//!
//! A job that can't begin when it is read is *filed*: later pages leave it out, and it gets a
//! ticket under its key. Only some keys are in memory. Each other one has a stored *turn*.
//!
//! A paused key of an earlier `per` is *held*: its jobs keep that key until the pause ends.
//!
//! The share of retries holds for all keys together, and within each key, so that many keys with
//! hanging jobs can't crowd out a healthy one. A head is only written with the first ticket, for an
//! earlier ticket, and when its key leaves memory. Otherwise each job would cost three more rows.
//!
//! A new job waits until the older ones are filed, whatever their keys are. Picking a job takes a
//! step for each key in memory.

use std::mem;
use std::time::Duration;

use noex_core::sorted::{SortedMap, SortedSet, sort};
use noex_gen_server::durable::{JobId, Per};

use super::audit::Audit;
use super::key_lines::{KeyLines, Waiting};
use super::order::{Order, OrderNotice, Read};
use super::share::Share;
use crate::backend::auxiliary::{MessageId, NextAttempt};
use crate::backend::auxiliary_tables::{PAGE_BYTES, PAGE_ROWS};
use crate::backend::{JobState, KeyHash, RowLane, StoredTime};
use crate::jobs::functions::{Controls, JobKey, Setting};
use crate::jobs::rows::{
    Head, LineKind, NextCommit, Page, PagePart, QueueRow, Sought, StoredJob, Ticket, Write, only,
};

/// How many keys stay in memory although none of their jobs runs.
const IDLE_KEYS_MAX: usize = 2 * PAGE_ROWS;

/// More stay if fewer than this many of them have new jobs.
const NEW_KEYS_MIN: usize = PAGE_ROWS;

/// How many tickets of a key are read after one that named no job.
const VOID_TICKETS: usize = 64;

/// How often the first page includes the [front](ByKey::page_parts).
const FRONT_INTERVAL: Duration = Duration::from_secs(1);

/// The clocks of two nodes can differ by this much.
const SKEW: Duration = Duration::from_secs(1);

/// The time between two keys that join the end of the line together.
const TICK: Duration = Duration::from_micros(1);

#[derive(Debug)]
pub(super) struct ByKey {
    /// `None` if the function only has held keys. All other jobs then share one key.
    per: Option<Per>,
    key_of: JobKey,
    give_up_after: Option<Duration>,
    /// The setting of each key, and the keys that have one of their own. These have to stay in
    /// memory while they wait, because the stored turns are sorted for one rate.
    usual: Setting,
    unusual: SortedMap<KeyHash, Setting>,
    held: SortedSet<KeyHash>,
    keys: SortedMap<KeyHash, KeyLines>,
    /// No turn of another key sorts before this lane. `None` if there is no such turn.
    unread: Option<RowLane>,
    /// The new jobs of the keys that may have a head.
    arrivals: SortedMap<KeyHash, Vec<StoredJob>>,
    reading: Reading,
    audit: Audit,
    /// Whether more jobs may follow those of the last page.
    has_more: bool,
    front_read_at: StoredTime,
    /// The key of the job that was popped last, and those of the running attempts.
    popped: KeyHash,
    attempts: SortedMap<JobId, KeyHash>,
    /// The attempts of an earlier queue, until the heads of their keys are read.
    adopted: SortedMap<JobId, (KeyHash, LineKind)>,
    /// The time since 1970.
    now: Duration,
    /// The turns, heads and tickets for the next commit, and the jobs that get another `due`.
    writes: Vec<Write>,
    moved: SortedMap<MessageId, StoredJob>,
}

/// The reads of a round, in their order. Each needs the answer to the one before it.
#[derive(Debug)]
enum Reading {
    /// A page of the audit, and the jobs of its tickets. No job is in a line yet.
    Audit,
    AuditedJobs,
    /// The keys that have waited longest outside of memory.
    Turns,
    /// The keys of new jobs, if they are not in memory.
    Heads,
    /// The fronts of these lines, each with the number of its wanted tickets.
    Tickets(Vec<(KeyHash, LineKind, usize)>),
    /// The jobs of these tickets.
    Jobs(Vec<(KeyHash, LineKind, Ticket)>),
    Done,
}

/// The key with the lowest one is next: its running attempts if they count, and since when it
/// waits.
type Rank = (usize, Duration);

impl Order for ByKey {
    fn handle_page(&mut self, page: Page) {
        self.has_more = page.is_full && !page.jobs.is_empty();
        if page.is_full && page.first.is_in_front() {
            // The front may have more.
            self.front_read_at = StoredTime::ZERO;
        }

        let may_have_tickets = self.may_have_jobs();
        for mut row in page.jobs {
            if row.state() != JobState::Filed {
                let key = self.key_of_row(&row);
                if self.unread.is_none() {
                    // All stored keys are in memory, so this one needs no search for its head.
                    self.load(key, None);
                }
                self.arrivals.entry(key).or_default().push(row);
            } else if may_have_tickets {
                // Its time is over, but it gets another attempt. It must not hide those that don't.
                row.file_last();
                self.moved.insert(row.row_id.clone(), row);
            } else {
                // No ticket leads to it, so it is read again like a new job.
                self.unfile(NextAttempt::at(row.since), row);
            }
        }
    }

    fn waiting(&self) -> usize {
        if self.may_have_jobs() { usize::MAX } else { 0 }
    }

    /// Also returns `None` if the next job has not been read. The next round then reads it.
    fn pop(&mut self, share: Share) -> Option<StoredJob> {
        let only_new = self.must_retries_wait(share);
        let (_, key) = self.candidates(share, only_new).min()?;
        let lines = self.keys.get_mut(&key)?;
        let kind = if only_new {
            LineKind::Other
        } else {
            lines.next_kind()
        };
        let Waiting { ticket, mut row } = lines.pop(kind)?;
        if row.state() == JobState::Filed {
            self.writes.push(ticket.removal());
            row.due = ticket.due();
        }
        self.popped = key;
        Some(row)
    }

    fn poll_page(&mut self) -> bool {
        mem::take(&mut self.has_more)
    }

    /// Reads around the filed jobs. The *front* is the part before them. It has the jobs that
    /// operators have retried, and the filed ones that are too old or that no ticket leads to.
    fn page_parts(&mut self, start: NextAttempt, now: StoredTime) -> Vec<PagePart> {
        let unfiled = PagePart::AfterFront(start);
        if now.abs_diff(self.front_read_at) < FRONT_INTERVAL {
            return vec![unfiled];
        }

        self.front_read_at = now;
        let patience = self.give_up_after.unwrap_or(Duration::MAX);
        let since = now.to_duration().saturating_sub(patience);
        // The `due` of a filed job has only whole seconds.
        let too_old = StoredTime::floor(since.saturating_sub(Duration::from_secs(1)));
        // A later `start` means that it is slow to pass the rows of ended jobs.
        if self.may_have_jobs() || !start.is_in_front() {
            vec![unfiled, PagePart::FrontUntil(too_old)]
        } else {
            vec![unfiled, PagePart::Front]
        }
    }

    fn poll_read(&mut self, count: usize, share: Share, now: StoredTime) -> Option<Read> {
        self.handle_time(now);
        loop {
            let ranges = match &self.reading {
                Reading::Audit => self.audit.seek_page(self.now),
                Reading::AuditedJobs => self.audit.seek_jobs(),
                Reading::Turns => self.seek_turns(count, share),
                Reading::Heads => self.seek_heads(),
                Reading::Tickets(_) => self.seek_tickets(count, share),
                Reading::Jobs(tickets) => tickets
                    .iter()
                    .map(|(.., ticket)| only(&ticket.job))
                    .collect(),
                Reading::Done => return None,
            };
            if !ranges.is_empty() {
                return Some(Read::Ranges(ranges));
            }
            self.handle_ranges(Vec::new());
        }
    }

    fn popped_key(&self) -> Option<KeyHash> {
        self.per.map(|_| self.popped)
    }

    fn handle_notice(&mut self, notice: OrderNotice<'_>) {
        match notice {
            OrderNotice::Ranges(found) => self.handle_ranges(found),
            OrderNotice::Controls(controls) => self.handle_controls(controls),
            OrderNotice::Begun(id, kind) => {
                self.now += TICK;
                let now = self.now;
                self.load(self.popped, None).handle_begun(kind, now);
                self.attempts.insert(id, self.popped);
            }
            OrderNotice::Spawned(id, now) => {
                let lines = self.load(self.attempts[&id], None);
                // Without a rate, the pace is only the key's place among those that wait.
                if lines.setting.rate.is_some() {
                    lines.pace.settle(now.to_duration());
                }
            }
            OrderNotice::Adopted(row, kind) => {
                let key = self.key_of_row(row);
                self.arrivals.entry(key).or_default();
                self.adopted.insert(row.id, (key, kind));
            }
            OrderNotice::Ended(id, kind) => {
                if self.adopted.remove(&id).is_none() {
                    let key = self.attempts.remove(&id).expect("it has begun");
                    self.load(key, None).handle_ended(kind);
                }
            }
            OrderNotice::Page(..) | OrderNotice::LeftRetries | OrderNotice::Waits(..) => {}
        }
    }

    /// Files the new jobs that have not begun, and forgets all rows, so that none gets stale.
    fn end_round(&mut self, commit: &mut NextCommit) {
        for row in mem::take(&mut self.moved).into_values() {
            commit.put(row);
        }
        for lines in self.keys.values_mut() {
            for Waiting { ticket, mut row } in lines.put_back() {
                if row.state() != JobState::Filed && !commit.has(&row.row_id) {
                    self.writes.push(ticket.write(StoredTime::floor(self.now)));
                    row.file();
                    commit.put(row);
                }
            }
        }
        self.tidy();
        commit.order_writes.append(&mut self.writes);

        let has_heads = self.keys.values().any(|lines| lines.stored.is_some());
        self.audit
            .schedule(has_heads || self.unread.is_some(), self.now);
        self.reading = Reading::Audit;
    }

    /// Returns when the rate of a key lets its next job begin, or rows may have to be removed.
    fn poll_timeout(&self) -> Option<StoredTime> {
        let stored = self.keys.values().filter(|lines| lines.stored.is_some());
        let unread = self.unread.iter().map(|lane| self.ready_at(lane));
        let times = stored
            .map(KeyLines::ready_at)
            .chain(unread)
            .chain(self.audit.due);
        let next = times.filter(|time| *time > self.now).min()?;
        Some(StoredTime::ceil(next))
    }

    fn is_paused(&self, job: &StoredJob) -> bool {
        let setting = self.unusual.get(&self.key_of_row(job));
        setting.is_some_and(|setting| setting.is_paused)
    }

    fn files_jobs(&self) -> bool {
        true
    }
}

impl ByKey {
    pub(super) fn new(
        per: Option<Per>,
        key_of: JobKey,
        give_up_after: Option<Duration>,
        may_have_turns: bool,
    ) -> Self {
        Self {
            per,
            key_of,
            give_up_after,
            usual: per.map_or_else(Setting::default, |per| Setting::new(per.limit, per.rate)),
            unusual: SortedMap::new(),
            held: SortedSet::new(),
            keys: SortedMap::new(),
            unread: may_have_turns.then(|| KeyHash::MIN.turn(Duration::ZERO)),
            arrivals: SortedMap::new(),
            reading: Reading::Audit,
            audit: Audit::default(),
            has_more: false,
            front_read_at: StoredTime::ZERO,
            popped: KeyHash::MIN,
            attempts: SortedMap::new(),
            adopted: SortedMap::new(),
            now: Duration::ZERO,
            writes: Vec::new(),
            moved: SortedMap::new(),
        }
    }

    fn handle_time(&mut self, now: StoredTime) {
        let now = now.to_duration();
        if now + SKEW < self.now {
            // The clock has gone back.
            self.now = now;
            for lines in self.keys.values_mut() {
                lines.pace.rewind(now);
            }
        }
        self.now = self.now.max(now);
    }

    fn handle_controls(&mut self, controls: &Controls) {
        let before = mem::take(&mut self.unusual);
        if let Some(per) = self.per {
            self.usual = controls.each_key.over(Setting::new(per.limit, per.rate));
            for (key, setting) in controls.keys_for(self.key_of) {
                let key = KeyHash::of(per.name, &key);
                let setting = setting.over(self.usual);
                self.unusual.insert(key, setting);
                // Its stored turn may be too late for its new rate.
                if setting.rate != self.usual.rate && before.get(&key) != Some(&setting) {
                    self.arrivals.entry(key).or_default();
                }
            }
        }

        self.held = SortedSet::new();
        let paused = Setting {
            is_paused: true,
            ..self.usual
        };
        for key in controls.held_keys(self.per.map(|per| per.name)) {
            self.held.insert(key);
            self.unusual.insert(key, paused);
        }

        for (key, lines) in &mut self.keys {
            lines.setting = *self.unusual.get(key).unwrap_or(&self.usual);
        }
    }

    /// Takes the rows of each range that was sought, and goes on to the next read.
    fn handle_ranges(&mut self, mut found: Vec<Vec<QueueRow>>) {
        match mem::replace(&mut self.reading, Reading::Done) {
            Reading::Audit => {
                if let Some(rows) = found.pop()
                    && self.audit.handle_page(rows, self.now)
                {
                    // Each turn has a head.
                    self.unread = None;
                }
                self.reading = Reading::AuditedJobs;
            }
            Reading::AuditedJobs => {
                for audited in self.audit.handle_jobs(found, &mut self.writes, self.now) {
                    // In memory, a key without jobs loses its head, and one with new jobs can pass
                    // retries.
                    let lines = self.load(audited.key, Some(audited.head));
                    if !audited.may_have_tickets {
                        for kind in LineKind::ALL {
                            lines.set_unread(kind, None);
                        }
                    }
                }
                self.reading = Reading::Turns;
            }
            Reading::Turns => {
                if let Some(turns) = found.pop() {
                    self.handle_turns(turns);
                }
                self.reading = Reading::Heads;
            }
            Reading::Heads => {
                self.handle_heads(found);
                self.reading = Reading::Tickets(Vec::new());
            }
            Reading::Tickets(lines) => self.handle_tickets(lines, found),
            Reading::Jobs(tickets) => self.handle_jobs(tickets, found),
            Reading::Done => {}
        }
    }

    fn unfile(&mut self, due: NextAttempt, mut row: StoredJob) {
        row.due = due;
        self.moved.insert(row.row_id.clone(), row);
    }

    /// Returns `true` unless it is certain that no job waits.
    fn may_have_jobs(&self) -> bool {
        self.unread.is_some()
            || !self.arrivals.is_empty()
            || self.keys.values().any(KeyLines::has_jobs)
    }

    /// Seeks the next turns, if they can be among the next `count` jobs.
    fn seek_turns(&self, count: usize, share: Share) -> Vec<Sought> {
        let Some(unread) = &self.unread else {
            return Vec::new();
        };
        // The keys in memory may have only retries, and hide one with a new job.
        let wanted = if count > 0 && !share.admits_retry() {
            count.max(PAGE_ROWS)
        } else {
            count
        };
        if self.stored_rank().is_none()
            || self.candidates(share, false).take(wanted).count() == wanted
        {
            return Vec::new();
        }
        vec![(unread.clone()..RowLane::TURNS.end, PAGE_ROWS + 1)]
    }

    /// Loads the keys that their rate lets begin. The last row only says where the rest begins.
    fn handle_turns(&mut self, mut rows: Vec<QueueRow>) {
        let rest = rows.split_off(rows.len().min(PAGE_ROWS));
        let mut first_left = None;
        for row in rows {
            let lane = row.id().lane();
            let QueueRow::Turn(turn) = row else { continue };
            if self.ready_at(&lane) <= self.now {
                self.load(turn.key, Some(turn.head));
            } else if !self.keys.contains_key(&turn.key) {
                first_left.get_or_insert(lane);
            }
        }
        self.unread = first_left.or_else(|| Some(rest.first()?.id().lane()));
    }

    fn seek_heads(&self) -> Vec<Sought> {
        let keys = self.arrivals.keys();
        let unknown = keys.filter(|key| !self.keys.contains_key(key));
        unknown.map(|key| only(&key.head())).collect()
    }

    /// Puts the new jobs into the lines of their keys, and counts the adopted attempts.
    fn handle_heads(&mut self, found: Vec<Vec<QueueRow>>) {
        for row in found.into_iter().flatten() {
            if let QueueRow::Head(row) = row {
                self.load(row.key, Some(row.head));
            }
        }
        for (key, jobs) in mem::take(&mut self.arrivals) {
            let lines = self.load(key, None);
            for row in jobs {
                let kind = row.line();
                let ticket = Ticket::new(key, kind, &row);
                lines.add(kind, Waiting { ticket, row });
            }
        }
        for (id, (key, kind)) in mem::take(&mut self.adopted) {
            self.load(key, None).take_place(kind);
            self.attempts.insert(id, key);
        }
    }

    /// Seeks the tickets that are probably those of the next `count` jobs.
    fn seek_tickets(&mut self, count: usize, share: Share) -> Vec<Sought> {
        let count = count.min(PAGE_ROWS);
        let mut next = Vec::from_iter(self.candidates(share, self.must_retries_wait(share)));
        sort(&mut next);
        next.truncate(count);

        // The next keys divide the places evenly.
        let mut wanted = Vec::new();
        for (_, key) in &next {
            let room = self.keys[key].room(self.now);
            wanted.push((*key, count.div_ceil(next.len()).min(room)));
        }
        let clearing = self.keys.iter_mut().filter(|(_, lines)| lines.is_clearing);
        for (key, lines) in clearing.take(count) {
            lines.is_clearing = false;
            wanted.push((*key, VOID_TICKETS));
        }

        let mut ranges = Vec::new();
        let mut sought = Vec::new();
        for (key, count) in wanted {
            for kind in LineKind::ALL {
                if let Some(range) = self.keys[&key].seek(key, kind, count) {
                    ranges.push(range);
                    sought.push((key, kind, count));
                }
            }
        }
        self.reading = Reading::Tickets(sought);
        ranges
    }

    /// Takes the tickets of each line, as long as their jobs fit into one read.
    fn handle_tickets(
        &mut self,
        sought: Vec<(KeyHash, LineKind, usize)>,
        found: Vec<Vec<QueueRow>>,
    ) {
        let mut tickets = Vec::new();
        let mut bytes = 0;
        let first_key = sought.first().map(|(key, ..)| *key);
        for ((key, kind, count), rows) in sought.into_iter().zip(found) {
            let mut unread = None;
            for (index, row) in rows.into_iter().enumerate() {
                // The next job is the first one of either line of the first key.
                let may_be_next = index == 0 && Some(key) == first_key;
                let is_full = bytes >= PAGE_BYTES || tickets.len() >= 2 * PAGE_ROWS;
                if index == count || (is_full && !may_be_next) {
                    unread = Some(row.id().lane());
                    break;
                }
                if let QueueRow::Ticket(ticket) = row {
                    bytes += ticket.size;
                    tickets.push((key, kind, ticket));
                }
            }
            self.load(key, None).set_unread(kind, unread);
        }
        self.reading = Reading::Jobs(tickets);
    }

    /// Takes the job of each ticket, and removes the tickets that have none.
    fn handle_jobs(
        &mut self,
        tickets: Vec<(KeyHash, LineKind, Ticket)>,
        found: Vec<Vec<QueueRow>>,
    ) {
        let mut void = Vec::new();
        for ((key, kind, ticket), mut rows) in tickets.into_iter().zip(found) {
            // A job leaves its ticket behind if it is cancelled, parked or too old.
            match rows.pop().and_then(QueueRow::into_filed_job) {
                Some(row) if self.held.contains(&key) || self.key_of_row(&row) == key => {
                    self.load(key, None).add(kind, Waiting { ticket, row });
                    continue;
                }
                // It was filed under another `per`, and is read again like a new job.
                Some(row) => self.unfile(ticket.due(), row),
                None => {}
            }
            self.writes.push(ticket.removal());
            void.push(key);
        }
        for key in void {
            self.load(key, None).handle_void_ticket();
        }
    }

    /// Forgets the keys that have nothing to remember, and stores those that are too many.
    fn tidy(&mut self) {
        let mut idle = Vec::new();
        let now = self.now;
        let writes = &mut self.writes;
        self.keys.retain(|key, lines| {
            if lines.running == 0 && !lines.has_jobs() && lines.ready_at() <= now {
                writes.extend(lines.stored.iter().flat_map(|head| head.removals(*key)));
                return false;
            }
            if lines.is_head_outdated() {
                store_head(*key, lines, now, writes);
            }
            if lines.running == 0 && !self.unusual.contains_key(key) {
                idle.push((lines.pace, *key, lines.has_new_jobs()));
            }
            true
        });

        if idle.len() > IDLE_KEYS_MAX {
            idle.select_nth_unstable(IDLE_KEYS_MAX);
            let (kept, rest) = idle.split_at_mut(IDLE_KEYS_MAX);
            let mut with_new_jobs = kept.iter().filter(|(.., has_new)| *has_new).count();
            sort(rest);
            for (pace, key, has_new) in rest {
                // New jobs can only pass the retries of other keys from memory.
                if *has_new && with_new_jobs < NEW_KEYS_MIN {
                    with_new_jobs += 1;
                    continue;
                }
                let mut lines = self.keys.remove(key).expect("it is idle");
                store_head(*key, &mut lines, now, &mut self.writes);
                let turns = [key.turn(pace.0)].into_iter();
                self.unread = turns.chain(self.unread.take()).min();
            }
        }
    }

    /// Returns `true` if a retry is next, although retries have their share, and another key could
    /// begin a new job.
    fn must_retries_wait(&self, share: Share) -> bool {
        if share.admits_retry() {
            return false;
        }
        let Some((_, next)) = self.candidates(share, false).min() else {
            return false;
        };
        self.keys[&next].next_kind() == LineKind::Retry
            && self.candidates(share, true).any(|(_, key)| key != next)
    }

    /// Returns the keys in memory that can begin a job: either those with new jobs, or those that
    /// come before all stored turns.
    fn candidates(&self, share: Share, only_new: bool) -> impl Iterator<Item = (Rank, KeyHash)> {
        // If running attempts always counted, a rate would starve the keys with slow jobs.
        let is_crowded = 2 * self.attempts.len() >= share.places;
        let stored = self.stored_rank();
        self.keys.iter().filter_map(move |(key, lines)| {
            let (running, since) = match lines.retry_since {
                // The new jobs that have passed a retry don't cost it its turn.
                Some(since) if share.admits_retry() && lines.next_kind() == LineKind::Retry => {
                    (lines.retries, since)
                }
                Some(_) | None => (lines.running, lines.ready_at()),
            };
            let rank = (if is_crowded { running } else { 0 }, since);
            let is_next = if only_new {
                lines.has_new_jobs()
            } else {
                stored.is_none_or(|stored| rank <= stored)
            };
            (is_next && !lines.is_clearing && lines.room(self.now) > 0).then_some((rank, *key))
        })
    }

    /// Returns the best rank that a key can have which is ready, and is not in memory.
    fn stored_rank(&self) -> Option<Rank> {
        let ready_at = self.ready_at(self.unread.as_ref()?);
        (ready_at <= self.now).then_some((0, ready_at))
    }

    fn ready_at(&self, turn: &RowLane) -> Duration {
        match turn.time_of_turn() {
            // The clock has gone back.
            began if began > self.now + SKEW => Duration::ZERO,
            began => began + self.usual.interval(),
        }
    }

    /// Returns the lines of a key. If it is not in memory yet, `stored` is its head.
    fn load(&mut self, key: KeyHash, stored: Option<Head>) -> &mut KeyLines {
        self.keys.entry(key).or_insert_with(|| {
            self.now += TICK;
            let setting = *self.unusual.get(&key).unwrap_or(&self.usual);
            KeyLines::new(setting, stored, self.now)
        })
    }

    /// The jobs that can't be decoded share a key.
    fn key_of_row(&self, row: &StoredJob) -> KeyHash {
        // A job that is new or waits for a retry has no ticket yet that could name its held key.
        if !self.held.is_empty()
            && let Some(last) = row.without_arguments().data.key
            && let last = KeyHash::from_stored(&last)
            && self.held.contains(&last)
        {
            return last;
        }
        let Some(per) = self.per else {
            return KeyHash::of("", "");
        };
        let key = self.key_of.of_row(row).unwrap_or_default();
        KeyHash::of(per.name, &key)
    }
}

fn store_head(key: KeyHash, lines: &mut KeyLines, now: Duration, writes: &mut Vec<Write>) {
    let head = lines.head();
    if lines.stored.as_ref() != Some(&head) {
        writes.extend(lines.stored.iter().flat_map(|old| old.removals(key)));
        writes.extend(head.writes(key, StoredTime::floor(now)));
        lines.stored = Some(head);
    }
}

#[cfg(test)]
#[path = "by_key_tests.rs"]
mod tests;
