//! Casts sent by a durable server. They are held back until the server's state is stored.

use std::future::poll_fn;

use noex_core::trace::carrying;
use noex_core::{CallError, EventKind, LocalNode, Target, TraceContext};
use noex_core::{effects, explorer, report};
use tokio::time::Instant;

use super::durability::Installed;
use crate::CastError;
use crate::casts::{AnyCast, Mode, Place, Queueing, TIMEOUT_DEFAULT};

/// Holds a cast until the sender's state is stored. Fails at once if the cast would be refused now.
#[cold]
pub(crate) fn hold_cast(
    cast: &mut dyn AnyCast,
    mode: Mode,
    if_exists: bool,
) -> Result<(), CallError> {
    if !effects::has_room() {
        return Err(CallError::Full);
    }
    let place = match checked_place(cast, mode, if_exists) {
        // A name can still lead to a server when the cast is sent.
        Err(CallError::Draining) => Err(CallError::Draining),
        Err(CallError::NoProcess) if cast.to().as_entity().is_some() => Err(CallError::NoProcess),
        place => Ok(place?),
    };
    let is_to_sender = matches!(place, Ok(Place::Local)) && cast.process().is_current();
    let durable_names = cast.durable_names();
    let protocol = cast.protocol();
    let mut cast = cast.take_owned(place)?;

    explorer::did(|| format!("sends a plain cast to {protocol}"));
    let held = Instant::now();
    let mut unsent = None;
    if let Some(node) = LocalNode::current()
        && let Some(installed) = node.extension::<Installed>()
    {
        unsent = Some(installed.held_casts.subscribe());
        if let Some((name, receiver)) = durable_names
            && !is_to_sender
        {
            installed.plain_casts.report_once(&node, name, receiver);
        }
    }

    effects::hold_cast(Box::pin(carrying(async move {
        let _unsent = unsent;
        // Count the time-out of a plain cast from when it was held. Otherwise the waits of many
        // casts to the same missing server would add up.
        let timeout = if mode == Mode::HeldCast {
            TIMEOUT_DEFAULT.saturating_sub(held.elapsed())
        } else {
            TIMEOUT_DEFAULT
        };
        let mut queueing = Queueing::new(mode, timeout);
        queueing.if_exists = if_exists;
        if let Err(error) = poll_fn(|cx| cast.poll(&mut queueing, cx)).await {
            report_dropped(protocol, &CastError::of((), error));
        }
    })));
    Ok(())
}

/// Finds the server of a cast. Fails if the cast would be refused now.
fn checked_place(cast: &mut dyn AnyCast, mode: Mode, if_exists: bool) -> Result<Place, CallError> {
    let place = cast.place(if_exists)?;
    match &place {
        Place::Local => check_room(cast, mode)?,
        Place::Unplaced(entity) => check_table(&entity.node, &entity.target())?,
        Place::Remote { node, target } => {
            check_table(node, target)?;
            if node.node_of(target.creation()).is_none() {
                return Err(CallError::NoConnection { sent: false });
            }
        }
    }
    Ok(place)
}

/// Fails if a mailbox of this node would refuse a cast now. A held cast that passes this check is
/// queued later even if the mailbox has become full by then.
fn check_room(cast: &mut dyn AnyCast, mode: Mode) -> Result<(), CallError> {
    while cast.process().refuses_cast() {
        if !cast.follow_name() {
            return Err(CallError::NoProcess);
        }
    }
    let process = cast.process();
    if process.is_refusing() || (mode == Mode::HeldCast && process.is_last_place_claimed()) {
        Err(CallError::Full)
    } else {
        Ok(())
    }
}

/// Like [`check_room`], if `target` leads to the table of an entity or a distributed child.
fn check_table(node: &LocalNode, target: &Target) -> Result<(), CallError> {
    match node.keyed_table_of(target) {
        Some((table, to)) if table.is_full(to) => Err(CallError::Full),
        Some(_) | None => Ok(()),
    }
}

/// Logs that a held cast was not sent. As with any cast, nothing is logged if the receiver has
/// ended.
fn report_dropped(to: &str, error: &CastError<()>) {
    if !matches!(error, CastError::NoProcess(_))
        && let Some(node) = LocalNode::current()
    {
        let trace = TraceContext::current().unwrap_or_default();
        let trace_id = trace.trace_id();
        let baggage = trace.baggage_text();
        report!(
            warn, node, EventKind::CastDropped, to, %error, trace_id, baggage,
            "cast of a durable server dropped: it could not be sent after the state was stored"
        );
    }
}
