//! Pure: `ByKey`, which decides the order of the jobs of a function with `per`.
//!
//! A job that can't begin when it is read is *filed*: later pages leave it out, and it gets a
//! ticket under its key. Only some keys are in memory. Each other one has a stored *turn*.
//!
//! Before each commit, the shell reads what the methods `seek_…` return, in their order here.

use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;

use bytes::Bytes;
use noex_gen_server::durable::{JobId, Per};

use super::key_lines::{KeyLines, Waiting};
use super::oldest_first::Kind;
use super::pace::Pace;
use super::turn_rows::{Head, KeyHash, Sought, Ticket, only, pace_of_turn, turns_from};
use crate::backend::StoredTime;
use crate::backend::auxiliary::{Message, MessageId};
use crate::backend::auxiliary_tables::{PAGE_BYTES, PAGE_ROWS};
use crate::jobs::functions::{Controls, JobKey, Setting};
use crate::jobs::rows::Write;

/// How many keys stay in memory although none of their jobs runs.
const IDLE_KEYS_MAX: usize = 2 * PAGE_ROWS;

/// How many tickets of a key are read after one that named no job.
const VOID_TICKETS: usize = 64;

/// The clocks of two nodes can differ by this much.
const SKEW: Duration = Duration::from_secs(1);

/// The time between two keys that join the end of the line together.
const TICK: Duration = Duration::from_micros(1);

#[derive(Debug)]
pub(crate) struct ByKey {
    per: Per,
    key_of: JobKey,
    /// The setting of each key, and the keys that have one of their own. These have to stay in
    /// memory while they wait, because the stored turns are sorted for one rate.
    usual: Setting,
    unusual: BTreeMap<KeyHash, Setting>,
    keys: BTreeMap<KeyHash, KeyLines>,
    /// No turn of another key sorts before this lane. `None` if there is no such turn.
    unread: Option<Bytes>,
    /// The new jobs of the keys that may have a head.
    arrivals: BTreeMap<KeyHash, Vec<Message>>,
    /// The lines that are being read, each with the number of its wanted tickets.
    sought: Vec<(KeyHash, Kind, usize)>,
    /// The tickets that this has found.
    tickets: Vec<(KeyHash, Kind, Ticket)>,
    attempts: BTreeMap<JobId, (KeyHash, Kind)>,
    /// The time since 1970.
    now: Duration,
    /// The turns, heads and tickets for the next commit.
    writes: Vec<Write>,
}

/// A job that may begin.
#[derive(Debug)]
pub(crate) struct Picked {
    pub(crate) row: Message,
    pub(crate) kind: Kind,
    pub(crate) key: Option<KeyHash>,
}

/// The key with the lowest one is next: its running attempts if they count, and since when it
/// waits.
type Rank = (usize, Duration);

impl ByKey {
    pub(crate) fn new(per: Per, key_of: JobKey, may_have_turns: bool) -> Self {
        Self {
            per,
            key_of,
            usual: Setting::new(per.limit, per.rate),
            unusual: BTreeMap::new(),
            keys: BTreeMap::new(),
            unread: may_have_turns.then(|| KeyHash::MIN.turn(Pace::default())),
            arrivals: BTreeMap::new(),
            sought: Vec::new(),
            tickets: Vec::new(),
            attempts: BTreeMap::new(),
            now: Duration::ZERO,
            writes: Vec::new(),
        }
    }

    pub(crate) fn handle_time(&mut self, now: StoredTime) {
        let now = now.to_duration();
        if now + SKEW < self.now {
            self.now = now;
            for lines in self.keys.values_mut() {
                lines.pace.rewind(now);
            }
        }
        self.now = self.now.max(now);
    }

    pub(crate) fn handle_controls(&mut self, controls: &Controls) {
        let declared = Setting::new(self.per.limit, self.per.rate);
        self.usual = controls.each_key.over(declared);
        let before = mem::take(&mut self.unusual);
        for (key, setting) in controls.keys_for(self.key_of) {
            let key = KeyHash::of(self.per.name, &key);
            let setting = setting.over(self.usual);
            self.unusual.insert(key, setting);
            // Its stored turn may be too late for its new rate.
            if setting.rate != self.usual.rate && before.get(&key) != Some(&setting) {
                self.arrivals.entry(key).or_default();
            }
        }
        for (key, lines) in &mut self.keys {
            lines.setting = *self.unusual.get(key).unwrap_or(&self.usual);
        }
    }

    /// Takes due jobs that are not filed.
    pub(crate) fn handle_new_jobs(&mut self, jobs: Vec<Message>) {
        for row in jobs {
            let key = self.key_of_row(&row);
            if self.unread.is_none() {
                self.load(key, None);
            }
            self.arrivals.entry(key).or_default().push(row);
        }
    }

    /// Returns `true` unless it is certain that no job waits.
    pub(crate) fn may_have_jobs(&self) -> bool {
        self.unread.is_some()
            || !self.arrivals.is_empty()
            || self.keys.values().any(KeyLines::has_jobs)
    }

    /// Seeks the next turns, if they can be among the next `count` jobs.
    pub(crate) fn seek_turns(&self, count: usize, places: usize) -> Vec<Sought> {
        match (&self.unread, self.stored_rank()) {
            (Some(unread), Some(_)) if self.candidates(places).take(count).count() < count => {
                vec![(turns_from(unread.clone()), PAGE_ROWS + 1)]
            }
            _ => Vec::new(),
        }
    }

    pub(crate) fn handle_turns(&mut self, mut rows: Vec<Message>) {
        let rest = rows.split_off(rows.len().min(PAGE_ROWS));
        let mut first_left = None;
        for row in rows {
            let (key, head) = Head::decode(&row);
            if self.ready_at(&row.id.lane) <= self.now {
                self.load(key, Some(head));
            } else if !self.keys.contains_key(&key) {
                first_left.get_or_insert(row.id.lane);
            }
        }
        self.unread = first_left.or_else(|| Some(rest.first()?.id.lane.clone()));
    }

    pub(crate) fn seek_heads(&self) -> Vec<Sought> {
        let keys = self.arrivals.keys();
        let unknown = keys.filter(|key| !self.keys.contains_key(key));
        unknown.map(|key| key.head()).collect()
    }

    pub(crate) fn handle_heads(&mut self, rows: &[Message]) {
        for (key, head) in rows.iter().map(Head::decode) {
            self.load(key, Some(head));
        }
        for (key, jobs) in mem::take(&mut self.arrivals) {
            let lines = self.load(key, None);
            for row in jobs {
                let kind = Kind::of_row(&row);
                let ticket = Ticket::new(key, kind, &row);
                lines.add(kind, Waiting { ticket, row });
            }
        }
    }

    /// Seeks the tickets that are probably those of the next `count` jobs.
    pub(crate) fn seek_tickets(&mut self, count: usize, places: usize) -> Vec<Sought> {
        let count = count.min(PAGE_ROWS);
        let mut next = Vec::from_iter(self.candidates(places));
        next.sort_unstable();
        next.truncate(count);

        let mut shares = Vec::new();
        for (_, key) in &next {
            let room = self.keys[key].room(self.now);
            shares.push((*key, count.div_ceil(next.len()).min(room)));
        }
        let clearing = self.keys.iter_mut().filter(|(_, lines)| lines.is_clearing);
        for (key, lines) in clearing.take(count) {
            lines.is_clearing = false;
            shares.push((*key, VOID_TICKETS));
        }

        let mut ranges = Vec::new();
        for (key, share) in shares {
            for kind in Kind::ALL {
                if let Some(range) = self.keys[&key].seek(key, kind, share) {
                    ranges.push(range);
                    self.sought.push((key, kind, share));
                }
            }
        }
        ranges
    }

    /// Takes the tickets of each line, and seeks their jobs.
    pub(crate) fn seek_jobs(&mut self, found: Vec<Vec<Message>>) -> Vec<Sought> {
        let mut bytes = 0;
        let first_key = self.sought.first().map(|(key, ..)| *key);
        for ((key, kind, share), rows) in mem::take(&mut self.sought).into_iter().zip(found) {
            let mut unread = None;
            for (index, ticket) in rows.into_iter().map(Ticket::decode).enumerate() {
                // The next job is the first one of either line of the first key.
                let may_be_next = index == 0 && Some(key) == first_key;
                let is_full = bytes >= PAGE_BYTES || self.tickets.len() >= 2 * PAGE_ROWS;
                if index == share || (is_full && !may_be_next) {
                    unread = Some(ticket.lane);
                    break;
                }
                bytes += ticket.size;
                self.tickets.push((key, kind, ticket));
            }
            self.load(key, None).set_unread(kind, unread);
        }
        let tickets = self.tickets.iter();
        tickets.map(|(.., ticket)| only(&ticket.job)).collect()
    }

    /// Takes the job of each ticket. Returns the new rows of those that were filed under another
    /// `per`: they must be read like new jobs.
    pub(crate) fn handle_jobs(&mut self, found: Vec<Vec<Message>>) -> Vec<Message> {
        let (mut unfiled, mut void) = (Vec::new(), Vec::new());
        for ((key, kind, ticket), mut rows) in mem::take(&mut self.tickets).into_iter().zip(found) {
            // A job leaves its ticket behind if it is cancelled, parked or too old.
            match rows.pop().filter(|row| row.due.is_filed()) {
                Some(row) if self.key_of_row(&row) == key => {
                    self.load(key, None).add(kind, Waiting { ticket, row });
                    continue;
                }
                Some(row) => {
                    let due = ticket.due();
                    unfiled.push(Message { due, ..row });
                }
                None => {}
            }
            self.writes.push(ticket.removal());
            void.push(key);
        }
        for key in void {
            self.load(key, None).handle_void_ticket();
        }
        unfiled
    }

    /// Returns the next job, unless none can begin or it has not been read.
    pub(crate) fn pop(&mut self, places: usize) -> Option<Picked> {
        let (_, key) = self.candidates(places).min()?;
        let (Waiting { ticket, mut row }, kind) = self.keys.get_mut(&key)?.pop()?;
        if row.due.is_filed() {
            self.writes.push(ticket.removal());
            row.due = ticket.due();
        }
        let key = Some(key);
        Some(Picked { row, kind, key })
    }

    pub(crate) fn handle_begun(&mut self, id: JobId, key: KeyHash, kind: Kind) {
        self.now += TICK;
        let now = self.now;
        self.load(key, None).handle_begun(kind, now);
        self.attempts.insert(id, (key, kind));
    }

    /// Records that the attempt runs from `now` on.
    pub(crate) fn handle_spawned(&mut self, id: JobId, now: StoredTime) {
        if let Some((key, _)) = self.attempts.get(&id)
            && let Some(lines) = self.keys.get_mut(key)
            && lines.setting.rate.is_some()
        {
            lines.pace.settle(now.to_duration());
        }
    }

    pub(crate) fn handle_ended(&mut self, id: JobId) {
        if let Some((key, kind)) = self.attempts.remove(&id) {
            self.load(key, None).handle_ended(kind);
        }
    }

    /// Ends a round. Returns the jobs to file. It skips rows that the next commit changes anyway.
    pub(crate) fn file(&mut self, is_changed: impl Fn(&MessageId) -> bool) -> Vec<Message> {
        let now = StoredTime::floor(self.now);
        let mut unfiled = Vec::new();
        for lines in self.keys.values_mut() {
            for Waiting { ticket, row } in lines.put_back() {
                if !row.due.is_filed() && !is_changed(&row.id) {
                    self.writes.push(ticket.write(now));
                    unfiled.push(row);
                }
            }
        }
        self.tidy();
        unfiled
    }

    pub(crate) fn take_writes(&mut self) -> Vec<Write> {
        mem::take(&mut self.writes)
    }

    /// Returns when the rate of a key lets its next job begin, or its turn can be removed.
    pub(crate) fn poll_timeout(&self) -> Option<StoredTime> {
        let stored = self.keys.values().filter(|lines| lines.stored.is_some());
        let unread = self.unread.iter().map(|lane| self.ready_at(lane));
        let times = stored.map(KeyLines::ready_at).chain(unread);
        let next = times.filter(|time| *time > self.now).min()?;
        Some(StoredTime::ceil(next))
    }

    /// Forgets the keys that have nothing to remember, and stores those that are too many.
    fn tidy(&mut self) {
        let mut idle = Vec::new();
        let (now, writes) = (self.now, &mut self.writes);
        self.keys.retain(|key, lines| {
            if lines.running == 0 && !lines.has_jobs() && lines.ready_at() <= now {
                writes.extend(lines.stored.iter().flat_map(|head| head.removals(*key)));
                return false;
            }
            if lines.is_head_outdated() {
                store_head(*key, lines, now, writes);
            }
            if lines.running == 0 && !self.unusual.contains_key(key) {
                idle.push((lines.pace, *key));
            }
            true
        });

        if idle.len() > IDLE_KEYS_MAX {
            idle.select_nth_unstable(IDLE_KEYS_MAX);
            for (pace, key) in &idle[IDLE_KEYS_MAX..] {
                let mut lines = self.keys.remove(key).expect("it is idle");
                store_head(*key, &mut lines, now, &mut self.writes);
                let turns = [key.turn(*pace)].into_iter();
                self.unread = turns.chain(self.unread.take()).min();
            }
        }
    }

    /// Returns the keys in memory that can begin a job, and come before all stored turns.
    fn candidates(&self, places: usize) -> impl Iterator<Item = (Rank, KeyHash)> {
        // If running attempts always counted, a rate would starve the keys with slow jobs.
        let is_crowded = 2 * self.attempts.len() >= places;
        let stored = self.stored_rank();
        self.keys.iter().filter_map(move |(key, lines)| {
            let running = if is_crowded { lines.running } else { 0 };
            let rank = (running, lines.ready_at());
            let is_next = stored.is_none_or(|stored| rank <= stored) && !lines.is_clearing;
            (is_next && lines.room(self.now) > 0).then_some((rank, *key))
        })
    }

    /// Returns the best rank that a key can have which is ready, and is not in memory.
    fn stored_rank(&self) -> Option<Rank> {
        let ready_at = self.ready_at(self.unread.as_ref()?);
        (ready_at <= self.now).then_some((0, ready_at))
    }

    fn ready_at(&self, turn: &[u8]) -> Duration {
        match pace_of_turn(turn) {
            // The clock has gone back.
            pace if pace.0 > self.now + SKEW => Duration::ZERO,
            pace => pace.next(self.usual.interval()),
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
    fn key_of_row(&self, row: &Message) -> KeyHash {
        let key = self.key_of.of_row(row).unwrap_or_default();
        KeyHash::of(self.per.name, &key)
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
