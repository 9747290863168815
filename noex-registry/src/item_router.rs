//! `ItemRouter`: takes the messages for the names of items, which must wait while these move.

use noex_core::{LocalNode, Pid, Target};
use noex_gen_server::holding_address::Unplaced;
use noex_gen_server::mail::Mail;

/// Keeps the messages for the names of items in order. Implemented by noex-placement.
pub trait ItemRouter: Send + Sync {
    /// Returns where a message for `name` goes, or `None` if it goes straight to `holder`.
    fn detour(&self, node: &LocalNode, name: &str, holder: Option<Pid>) -> Option<Detour>;

    /// Sends messages from a mailbox to the holder of `name`, before those that wait for it.
    fn forward(&self, node: &LocalNode, name: &str, mail: Vec<Mail>);

    /// Takes out those of the messages that wait for `name` which are `wanted`. That function runs
    /// under a lock.
    fn withdraw(&self, name: &str, wanted: &mut dyn FnMut(&Mail) -> bool) -> Vec<Mail>;
}

/// The way of a message through an [`ItemRouter`].
#[derive(Debug)]
#[expect(
    clippy::exhaustive_enums,
    reason = "noex-placement creates each variant"
)]
pub enum Detour {
    /// The message is for another node.
    Encoded(Target),
    /// The message has to wait.
    Held(Unplaced),
}
