//! Tells the [explorer](noex_core::explorer) of a test what a server does. Without the feature
//! `testing`, none of this is compiled for a server's type.

use std::any::type_name;

use noex_core::CallError;
use noex_core::codec::text_of;
use noex_core::explorer::{self, Callback, IS_BUILT, Message, Sent};

use crate::durable::is_durable;
use crate::hosting::server_process::ServerProcess;
use crate::{Context, GenServer, StartError};

impl<S: GenServer> Context<S> {
    #[inline]
    pub(crate) fn announce_start(&self) {
        if IS_BUILT && explorer::is_installed() {
            let is_durable = const { is_durable::<S>() };
            announce_start(
                &**self.process(),
                type_name::<S>(),
                S::protocol(),
                is_durable,
            );
        }
    }

    #[inline]
    pub(crate) fn announce_call(&self, call: &S::Call) {
        if IS_BUILT && explorer::is_installed() {
            let message = Message {
                name: &|| S::call_name(call),
                text: &|| text_of(call),
            };
            self.announce(Callback::Call(message, S::MUTATING_CALLS));
        }
    }

    #[inline]
    pub(crate) fn announce_cast(&self, cast: &S::Cast) {
        if IS_BUILT && explorer::is_installed() {
            self.announce(Callback::Cast(Message {
                name: &|| S::__cast_name(cast),
                text: &|| text_of(cast),
            }));
        }
    }

    #[inline]
    pub(crate) fn announce(&self, callback: Callback<'_>) {
        if IS_BUILT && let Some(explorer) = explorer::current() {
            let stored_name = if const { is_durable::<S>() } {
                Some(self.keeper().name())
            } else {
                None
            };
            explorer.handler_begins(self.pid(), stored_name, callback);
        }
    }

    #[inline]
    pub(crate) fn announce_end(&self) {
        if IS_BUILT && let Some(explorer) = explorer::current() {
            explorer.handler_ends(self.pid());
        }
    }
}

#[inline]
pub(crate) fn announce_sent_cast<S: GenServer>(cast: &S::Cast) {
    if IS_BUILT && let Some(explorer) = explorer::current() {
        explorer.sends(Sent::Cast(type_name::<S>(), S::__cast_name(cast)));
    }
}

#[inline]
pub(crate) fn announce_refused_cast(server: fn() -> &'static str, error: &CallError) {
    explorer::with(|explorer| explorer.cast_fails(server(), error));
}

#[cold]
pub(crate) fn announce_refused_start(server: &'static str, error: &StartError) {
    if matches!(error, StartError::AlreadyStarted { .. }) {
        explorer::with(|explorer| explorer.name_is_taken(server));
    }
}

fn announce_start(
    process: &dyn ServerProcess,
    server: &'static str,
    protocol: &'static str,
    is_durable: bool,
) {
    explorer::with(|explorer| {
        explorer.server_starts(explorer::Server {
            pid: process.pid(),
            parent: process.parent(),
            node: process.node(),
            type_name: server,
            protocol,
            key: process.key(),
            is_durable,
        });
    });
}
