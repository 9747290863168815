//! `World`: the history of a test, and the faults that it has chosen. All nodes of a test run on its
//! thread, so they share a thread-local value.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use noex::prelude::*;
use tokio::time::Instant;
use tracing::Level;
use tracing::subscriber::DefaultGuard;
use tracing_subscriber::fmt::format::Writer;

use crate::history::{Entry, Event, Id, Key, Target};

thread_local! {
    static WORLD: RefCell<World> = RefCell::default();
}

#[derive(Default)]
pub(crate) struct World {
    /// What the next runs of `init` do for a key. The last one is first.
    pub(crate) inits: BTreeMap<Key, Vec<Init>>,
    /// How long each other `init` takes.
    pub(crate) init_time: Duration,
    /// The nodes that can't decode the states of [fragile](is_fragile) keys.
    pub(crate) old_nodes: BTreeSet<String>,
    /// Whether encoding fails for the states of fragile keys.
    pub(crate) is_encoding_broken: bool,
    /// Whether handlers skip their waits.
    pub(crate) is_hurried: bool,
    pub(crate) stopping_nodes: BTreeSet<String>,
    /// The accepted casts that no handler has begun with.
    pub(crate) open_casts: BTreeSet<Id>,
    pub(crate) history: Vec<Entry>,
    pub(crate) steps: Vec<String>,
    last_id: Id,
    began: Option<Instant>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Init {
    Takes(Duration),
    Hangs,
    Fails,
}

impl World {
    fn now(&mut self) -> Duration {
        self.began.get_or_insert_with(Instant::now).elapsed()
    }
}

pub(crate) fn world<T>(access: impl FnOnce(&mut World) -> T) -> T {
    WORLD.with_borrow_mut(access)
}

pub(crate) fn next_id() -> Id {
    world(|world| {
        world.last_id += 1;
        world.last_id
    })
}

pub(crate) fn record(target: Target, event: Event) {
    world(|world| {
        if let Event::Cast { id, .. } = event {
            world.open_casts.insert(id);
        } else if let Event::Began { id, .. } = event {
            world.open_casts.remove(&id);
        }
        let at = world.now();
        world.history.push(Entry { at, target, event });
    });
}

/// Adds a line to the steps, which are printed if the test fails.
pub(crate) fn note(text: &str) {
    world(|world| {
        let at = world.now();
        world.steps.push(format!("{at:>10.3?} {text}"));
    });
}

/// Prints the log lines of this thread up to `level`, with the test's time and the node.
pub(crate) fn print_log(level: Level) -> DefaultGuard {
    let time: fn(&mut Writer<'_>) -> fmt::Result =
        |to| write!(to, "{:>10.3?} {}", world(World::now), current_node());
    let log = tracing_subscriber::fmt().with_max_level(level);
    tracing::subscriber::set_default(log.with_timer(time).with_test_writer().finish())
}

/// Whether the faults of encoding and decoding apply to the state of this key.
pub(crate) const fn is_fragile(key: Key) -> bool {
    key % 2 == 1
}

pub(crate) fn current_node() -> String {
    Node::current().map_or_else(String::new, |node| node.id().name().to_owned())
}

pub(crate) const fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

pub(crate) const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
