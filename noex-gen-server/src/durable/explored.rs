//! Tells the [explorer](noex_core::explorer) of a test which callbacks a durable server runs.

use noex_core::codec::text_of;
use noex_core::explorer;
use noex_core::mailbox::Info;
use serde::Serialize;

use super::{Alarm, is_durable};
use crate::{Context, GenServer};

impl<S: GenServer> Context<S> {
    /// Announces the handler of a call or a cast.
    #[inline]
    pub(crate) fn announce(&self, message: &impl Serialize) {
        if const { is_durable::<S>() } {
            explorer::with(|_| self.announce_callback(&text_of(message)));
        }
    }

    #[inline]
    pub(crate) fn announce_info(&self, info: &Info) {
        if const { is_durable::<S>() } {
            explorer::with(|_| match info {
                Info::Other(other) if other.is::<Alarm>() => self.announce_callback("alarm"),
                _ => self.announce_callback("info"),
            });
        }
    }

    #[inline]
    pub(crate) fn announce_callback(&self, name: &str) {
        if const { is_durable::<S>() } {
            explorer::with(|told| told.handler_begins(self.pid(), self.keeper().name(), name));
        }
    }

    #[inline]
    pub(crate) fn announce_end(&self) {
        if const { is_durable::<S>() } {
            explorer::with(|explorer| explorer.handler_ends(self.pid()));
        }
    }
}
