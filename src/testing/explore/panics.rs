//! Lets each panic in a run fail it, also one that noex or tokio catches.

use std::panic::{set_hook, take_hook};
use std::sync::Once;

use noex_core::process::{is_panic_quiet, note_panic};

use super::director::Director;

/// Installs a panic hook. For threads outside of a run, it only calls the previous one.
pub(super) fn install_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let previous = take_hook();
        set_hook(Box::new(move |info| {
            if is_panic_quiet() {
                return;
            }
            let Some(director) = Director::current() else {
                return previous(info);
            };
            let message = info.payload_as_str().unwrap_or("a panic without a message");
            let place = info.location().map(ToString::to_string).unwrap_or_default();
            let mut expected = director.expected_panics.iter();
            if !expected.any(|part| message.contains(part)) {
                director.fail(&place, format!("{message}\n  at {place}"));
            }

            // Shrinking repeats the panic many times, and the report has it.
            if director.is_loud {
                previous(info);
            } else {
                note_panic(info);
            }
        }));
    });
}
