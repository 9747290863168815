//! Casts sent by a durable server. They are held back until the server's state is stored.

use std::sync::Arc;

use noex_core::mailbox::Mailbox;
use noex_core::trace::carrying;
use noex_core::{CallError, EventKind, LocalNode, Target, TraceContext};
use noex_core::{effects, explorer, report};
use tokio::time::Instant;

use super::durability::Installed;
use crate::cast::{Mode, TIMEOUT_DEFAULT};
use crate::{Address, CastError, CastWait, Dest, GenServer};

/// The released log target, on which users filter.
const LOG: &str = "noex_gen_server::store::held_cast";

/// Holds a cast until the sender's state is stored. Fails at once if the cast would be refused now.
#[cold]
#[inline(never)]
pub(crate) fn hold_cast<S: GenServer>(
    to: &dyn Dest<S>,
    message: S::Cast,
    mode: Mode,
) -> Result<(), CastError<S::Cast>> {
    let to = match owned(to) {
        Ok(to) => to,
        Err(error) => return Err(CastError::of(message, error)),
    };

    explorer::did(|| format!("sends a plain cast to {}", S::protocol()));
    let held = Instant::now();
    let mut unsent = None;
    if let Some(node) = LocalNode::current()
        && let Some(installed) = node.extension::<Installed>()
    {
        unsent = Some(installed.held_casts.subscribe());
        installed.plain_casts.check::<S>(&node, &*to, &message);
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
        if let Err(error) = CastWait::new(&*to, message)
            .mode(mode)
            .timeout(timeout)
            .await
        {
            report_dropped(S::protocol(), &error);
        }
    })));
    Ok(())
}

/// Fails if a cast to `address` would be refused now.
fn check_address<S: GenServer>(address: &Address<S>) -> Result<(), CallError> {
    match address {
        Address::Local(process) => check_room(process.mailbox()),
        Address::Unplaced(entity) => check_table(&entity.node, &entity.target()),
        Address::Remote { node, target } => {
            check_table(node, target)?;
            match node.node_of(target.creation()) {
                Some(_) => Ok(()),
                None => Err(CallError::NoConnection { sent: false }),
            }
        }
    }
}

/// Fails if a mailbox of this node would refuse a cast now. A held cast that passes this check is
/// queued later even if the mailbox has become full by then.
fn check_room<M>(mailbox: &Mailbox<M>) -> Result<(), CallError> {
    if mailbox.is_sealed() {
        Err(CallError::NoProcess)
    } else if mailbox.is_refusing() {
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
fn report_dropped<C>(to: &str, error: &CastError<C>) {
    if !matches!(error, CastError::NoProcess(_))
        && let Some(node) = LocalNode::current()
    {
        let trace = TraceContext::current().unwrap_or_default();
        let trace_id = trace.trace_id();
        let baggage = trace.baggage_text();
        report!(
            target: LOG, warn, node, EventKind::CastDropped, to, %error, trace_id, baggage,
            "cast of a durable server dropped: it could not be sent after the state was stored"
        );
    }
}

/// Returns an address that can be kept until the cast is sent.
fn owned<S: GenServer>(to: &dyn Dest<S>) -> Result<Box<dyn Dest<S> + Send + Sync>, CallError> {
    if !effects::has_room() {
        return Err(CallError::Full);
    }
    let address = to.route().and_then(|address| {
        check_address(&address)?;
        Ok(address)
    });
    match (address, to.to_boxed()) {
        (Ok(_) | Err(CallError::Draining), Some(name)) => Ok(name),
        (Err(CallError::NoProcess), Some(name)) if to.as_entity().is_some() => Ok(name),
        (Ok(address), None) => Ok(Box::new(Resolved(address))),
        (Err(error), _) => Err(error),
    }
}

/// An address that has already been resolved, and is not looked up again.
struct Resolved<S: GenServer>(Address<S>);

impl<S: GenServer> Dest<S> for Resolved<S> {
    fn resolve(&self) -> Result<Address<S>, CallError> {
        Ok(match &self.0 {
            Address::Local(process) => Address::Local(Arc::clone(process)),
            Address::Unplaced(entity) => Address::Unplaced(entity.clone()),
            Address::Remote { node, target } => Address::Remote {
                node: node.clone(),
                target: target.clone(),
            },
        })
    }
}
