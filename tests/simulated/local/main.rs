//! What a program with actors on one node needs.

#![expect(clippy::unwrap_used, reason = "test helpers may panic, like tests")]

mod streams;
mod own_events;
mod event_turns;
mod spawned;
mod pauses;
mod errors;
mod by_hand;
mod local_messages;
mod owners;
mod recipients;
mod adapted;
mod queued_calls;
mod stopped_senders;
mod late_casts;
mod linked_children;
mod pools;
mod next_free;
mod pool_capacity;
mod waiting_senders;
mod kept_mailboxes;
mod restarts;
mod default_restarts;
mod blocked_starts;
mod remote_children;
mod singletons;
mod blocking;
mod endings;
mod threads;
mod nodes;
mod no_node;
mod libraries;
mod recipes;
mod stopping;
mod family;
mod type_names;
mod generic_names;
mod large;
