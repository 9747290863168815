//! The start of a durable server: its claim, its row, and the first page of its messages.

use std::future::poll_fn;
use std::mem;
use std::sync::Arc;

use noex_core::effects::Effects;
use noex_core::explorer::{self, Data, Seen};
use noex_core::process::Contained;
use noex_core::sorted::{SortedMap, inserted};
use noex_core::{CallError, ExitReason};
use noex_gen_server::durable::{
    Absent, Demand, Home, Keeper, Opened, StartingServer, StateLocation, wake_up,
};
use noex_gen_server::moving::cause_of;
use noex_gen_server::versions::{DroppedFields, EncodedState};
use parking_lot::Mutex;

use super::birth::begin_life;
use super::calls::look_up;
use super::history_start::{Found, open_history};
use super::later_fields::carry_later_fields;
use super::newer_format::{pass_on, pass_on_undecoded};
use super::post::{PostShell, drop_late_rows};
use super::{Record, Records};
use crate::backend::message_page::has_reached_a_limit;
use crate::backend::{Key, Row, StartRead, StartRows, StoredTime, Version};
use crate::blame::Eviction;
use crate::leases::{Load, StoredState};
use crate::receipts::{ReadAhead, answer_of};

/// Returns the key of a state. Keys share their kind, which saves memory and speeds up comparisons.
pub(super) fn key_of(kind: &'static str, location: &StateLocation) -> Key {
    static KINDS: Mutex<SortedMap<&str, Arc<str>>> = Mutex::new(SortedMap::new());
    let kind = Arc::clone(KINDS.lock().entry(kind).or_insert_with(|| kind.into()));
    Key::new(kind, location.key.clone())
}

pub(super) async fn open(
    records: &Arc<Records>,
    server: &dyn StartingServer,
    location: StateLocation,
    effects: &Arc<Effects>,
) -> Result<Opened, ExitReason> {
    let server_type = server.server_type();
    // The host of an entity has done this.
    if let Home::Named = location.home {
        Box::pin(records.shapes.admit(server.node(), &server_type)).await?;
    }
    let key = key_of(server_type.protocol, &location);
    let calls = Vec::from_iter(server.queued_ids().iter().map(|id| id.hash));
    let start = StartRead {
        key: key.clone(),
        has_log: server_type.has_log,
        has_view: server_type.has_view,
        calls: inserted(calls.iter().copied()),
    };
    let start = if start.is_empty() { None } else { Some(start) };
    // An entity that starts with an empty mailbox has other work, such as an alarm.
    let waiting = match location.home {
        Home::Entity(_) => Some(server.waiting_calls()),
        Home::Named => None,
    };
    let wanted = Load {
        start,
        calls: waiting.filter(|waiting| waiting.demand() != Demand::Always),
    };
    let (open_key, stored) = records
        .conflicts
        .claim_and_read(server.pid(), &location.item, key, wanted)
        .await?;

    let StoredState { row, mut auxiliary } = stored;
    let version = row.as_ref().map_or(Version::NONE, |row| row.version);
    let record = Record::new(
        Arc::clone(records),
        open_key,
        location.home,
        version,
        Arc::clone(effects),
        server_type.message_timeout,
    );
    if records.conflicts.refusal(record.key()).is_some() {
        return Err(Eviction::WrongStore.into());
    }

    let row = row.filter(|row| row.data.is_some());
    if let Some(Row { format, .. }) = row
        && format > server_type.format
    {
        let reason = format!("{record} {}", (server_type.describe_formats)(format));
        explorer::cannot_decode(Data::State, &reason);
        // The next host needs the claim.
        drop(record);
        if let Some(host) = location.host
            && pass_on(server.node(), host, location.item, format).await
        {
            return Err(ExitReason::Moved);
        }
        return Err(ExitReason::error(reason));
    }

    server.attach(Arc::<Record>::clone(&record));
    if let Some(auxiliary) = &mut auxiliary {
        let read = ReadAhead::new(calls, mem::take(&mut auxiliary.receipts));
        record.with_collected(|collected| collected.read_ahead = read);
    }

    if row.is_none() {
        begin_life(&record);
    }
    match location.home {
        Home::Entity(_) => read_first_page(&record, server, row.is_some()).await?,
        // A named server is not started by its messages, and so can't know whether it has some.
        Home::Named if server_type.has_casts => {
            PostShell(&record).accept_wake_ups();
            records
                .scanner
                .add_named_kind(record.node(), &record.key().kind);
            PostShell(&record).wake();
        }
        Home::Named => {}
    }

    if let Some(row) = row {
        return load(&record, server, location, row, auxiliary).await;
    }
    open_history(&record, server_type, Found::NoState, auxiliary).await?;
    if let Home::Entity(_) = location.home
        && answer_without_state(&record, server).await?
    {
        return Ok(Opened::NotNeeded);
    }
    Ok(Opened::NoState)
}

/// Decodes a `row` that has data.
async fn load(
    record: &Record,
    server: &dyn StartingServer,
    location: StateLocation,
    row: Row,
    auxiliary: Option<StartRows>,
) -> Result<Opened, ExitReason> {
    let server_type = server.server_type();
    let stored = EncodedState {
        format: row.format,
        data: row.data.clone().unwrap_or_default(),
    };
    let loaded = match server.load(&stored) {
        Ok(loaded) => loaded,
        Err(error) => return Err(give_up(record, server, location, stored, error).await),
    };
    record.loaded(&stored, &loaded, row.due);
    let state = Contained::new(loaded.state);
    let mut dropped = loaded.dropped;
    if let Some(row) = loaded.inexact {
        Box::pin(carry_later_fields(record, &server_type, row, &mut dropped)).await?;
    }
    explorer::with(|explorer| explorer.sees(Seen::Loads(&record.name(), &|| dropped.clone())));
    DroppedFields::report(server.node(), server_type.protocol, &dropped);

    let found = Found::State(row, state.stored_view());
    open_history(record, server_type, found, auxiliary).await?;
    Ok(Opened::State(state.into_inner()))
}

/// Returns the exit reason of a server that can't decode its state.
async fn give_up(
    record: &Record,
    server: &dyn StartingServer,
    location: StateLocation,
    stored: EncodedState,
    error: CallError,
) -> ExitReason {
    let name = server.server_type().name;
    let cause = cause_of(&error);
    explorer::cannot_decode(Data::State, &format_args!("{record}: {cause}"));
    let reason = format!("{record} can't be loaded as `{name}`: {cause}");
    if let Home::Entity(_) = location.home
        && let Some(host) = location.host
        && pass_on_undecoded(server.node(), host, location.item, stored, reason.clone()).await
    {
        return ExitReason::Moved;
    }
    ExitReason::error(reason)
}

/// Reads the first page of messages of an entity, if it was started by a wake-up.
async fn read_first_page(
    record: &Record,
    server: &dyn StartingServer,
    has_state: bool,
) -> Result<(), ExitReason> {
    let post = PostShell(record);
    if !server.take_wake_up() {
        post.accept_wake_ups();
        // Its timers may be part of a backlog, where the scan would take long to reach them.
        if has_state && record.shared.scanner.is_behind(&record.key().kind) {
            post.wake();
        }
        return Ok(());
    }

    let mut page = post.read_first_page().await.map_err(ExitReason::error)?;
    let was_full = !has_state && has_reached_a_limit(&page);
    if !has_state
        && drop_late_rows(record, &mut page)
            .await
            .map_err(ExitReason::error)?
    {
        record.delete_again()?;
        poll_fn(|cx| record.effects.poll_released(cx)).await;
        // The rest of the page no longer shows that the store has more rows.
        if was_full {
            post.wake();
        }
    }

    post.take_first_page(page);
    if post.is_summoned() && !has_state {
        // `init` runs for a message in the mailbox. It also needs one to get a delay after a
        // failure, and more time if it is slow.
        let _has_other_messages = record.node().try_deliver(record.pid(), wake_up());
    }
    Ok(())
}

/// Answers the calls that are first in the mailbox of an entity without a state, and need none.
/// Returns `true` if there were some, or a wake-up that has found no row, and no other message
/// waits.
async fn answer_without_state(
    record: &Record,
    server: &dyn StartingServer,
) -> Result<bool, ExitReason> {
    let mut has_answered = record.has_post();
    loop {
        // A deleted state keeps its version for as long as its receipts are kept.
        let may_have_receipts = record.version() > Version::NONE;
        let answer = match server.first_message(may_have_receipts) {
            Absent::Empty => return Ok(has_answered),
            Absent::Needed => return Ok(false),
            Absent::Woken if PostShell(record).is_summoned() => return Ok(false),
            Absent::Woken => {
                // This wake-up is newer than the first page. If the entity ends, it is sent again.
                server.take_wake_up();
                PostShell(record).wake();
                has_answered = true;
                continue;
            }
            Absent::Asked => Err(Absent::error()),
            Absent::Lookup { id, if_exists } => {
                let lookup = look_up(record, id.hash, &|| server.queued_ids());
                let read = lookup.await.map_err(ExitReason::error)?;
                let receipts = read.receipts(&id.hash).expect("a lookup has its own id");
                record.with_collected(|collected| collected.read_ahead = read);
                match answer_of(&id, &receipts, StoredTime::ceil(record.lease().now())) {
                    Some(answer) => answer,
                    None if if_exists => Err(Absent::error()),
                    None => return Ok(false),
                }
            }
        };

        if record.lease().is_valid() {
            server.answer_first(answer);
        } else {
            // The node was paused, so another node may have created the state.
            server.answer_first(Err(CallError::NoProcess));
        }
        has_answered = true;
    }
}
