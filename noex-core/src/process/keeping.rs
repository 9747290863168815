//! `Keeping`: the parts of a kept mailbox that depend on the type of its messages.

use std::any::Any;
use std::sync::Arc;

use super::{AnyProcess, Fault, Inbox, Keep, Process, SpawnOptions, refuse};
use crate::call::{CallError, CallGuard};
use crate::mailbox::Incoming;
use crate::node::LocalNode;
use crate::signal::Encoded;

/// The type of the messages in a kept mailbox.
#[doc(hidden)]
pub trait KeptMessage: Send + 'static {
    /// Returns the guard of a call, or `None` for a cast.
    fn call_guard(&self) -> Option<CallGuard>;
}

/// What the type of a supervised child says about its mailbox.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Keeping {
    /// Applies until the supervisor says otherwise.
    pub(super) keep: Keep,
    pub(super) create: fn(&LocalNode, &SpawnOptions) -> Arc<dyn AnyProcess>,
    pub(super) pass_mail: fn(&dyn AnyProcess, &mut dyn Any, &dyn AnyProcess) -> Fault,
    /// Returns what fails the calls that were queued.
    pub(super) refuse_calls: fn(&dyn AnyProcess) -> Box<dyn FnOnce()>,
    pub(super) count_casts: fn(&dyn AnyProcess) -> usize,
}

impl Keeping {
    pub(crate) const fn of<M: KeptMessage>(keep: Keep) -> Self {
        Self {
            keep,
            create: |node, options| Process::<M>::new(node, options, None),
            pass_mail: pass_mail::<M>,
            refuse_calls: refuse_calls::<M>,
            count_casts: count_casts::<M>,
        }
    }
}

fn typed<M: KeptMessage>(process: &dyn AnyProcess) -> &Process<M> {
    match <dyn Any>::downcast_ref(process) {
        Some(process) => process,
        None => unreachable!("the processes of a child have one type"),
    }
}

fn is_call<M: KeptMessage>(item: &Incoming<M>) -> bool {
    match item {
        Incoming::Message(message) => message.call_guard().is_some(),
        Incoming::Encoded(inbound) => inbound.is_call(),
        Incoming::Info(_) => false,
    }
}

fn pass_mail<M: KeptMessage>(
    ending: &dyn AnyProcess,
    inbox: &mut dyn Any,
    next: &dyn AnyProcess,
) -> Fault {
    let Some(inbox) = inbox.downcast_mut::<Inbox<M>>() else {
        unreachable!("it is the inbox of the process")
    };
    let next = typed::<M>(next);
    let note_receiver = |item: &Incoming<M>| match item {
        Incoming::Message(message) => {
            if let Some(guard) = message.call_guard() {
                guard.note_receiver(next);
            }
        }
        Incoming::Encoded(inbound) => inbound.note_receiver(next),
        Incoming::Info(_) => {}
    };
    let mailbox = typed::<M>(ending).mailbox();
    mailbox.pass_to(inbox.batch(), next.mailbox(), next.pid(), note_receiver)
}

fn refuse_calls<M: KeptMessage>(process: &dyn AnyProcess) -> Box<dyn FnOnce()> {
    let mailbox = typed::<M>(process).mailbox();
    let calls = mailbox.refuse_calls(process.pid(), is_call);
    Box::new(move || {
        for call in calls {
            match call {
                Incoming::Encoded(inbound) => inbound.fail(&CallError::NoProcess),
                typed => refuse(typed, true, &CallError::NoProcess),
            }
        }
    })
}

fn count_casts<M: KeptMessage>(process: &dyn AnyProcess) -> usize {
    let mut casts = 0;
    typed::<M>(process).mailbox().peek(usize::MAX, |item| {
        let is_cast = match item {
            Incoming::Encoded(inbound) if inbound.protocol() == Encoded::WAKE_UP_PROTOCOL => false,
            Incoming::Message(_) | Incoming::Encoded(_) => !is_call(item),
            Incoming::Info(_) => false,
        };
        casts += usize::from(is_cast);
    });
    casts
}
