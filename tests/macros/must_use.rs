//! The compiler warns about discarding a value that disconnects when it is dropped.

#![deny(unfulfilled_lint_expectations)]

use noex::Connection;
use noex::registry::{Listener, PresenceWatcher};

#[test]
fn a_discarded_connection_listener_or_watcher_is_a_warning() {
    #[expect(unused_must_use, reason = "this warning is tested")]
    let _: fn(fn() -> Connection<u8>) = |open| {
        open();
    };
    #[expect(unused_must_use, reason = "this warning is tested")]
    let _: fn(fn() -> Listener<u8>) = |open| {
        open();
    };
    #[expect(unused_must_use, reason = "this warning is tested")]
    let _: fn(fn() -> PresenceWatcher<u8>) = |open| {
        open();
    };
}
