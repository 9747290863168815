//! Pure: what the story of a test says about the changes of a handler.

use noex_core::codec::text_of;
use noex_core::explorer::Effect;
use noex_gen_server::durable::Change;

use crate::backend::json_of;
use crate::messages::cast_name;

pub(super) fn effect_of(change: &Change<'_>) -> Option<Effect> {
    Some(Effect::Other(match change {
        Change::Alarm(Some(_)) => "sets its alarm".into(),
        Change::Alarm(None) => "removes its alarm".into(),
        Change::Message(to, cast, _) => {
            let name = cast_name(cast).unwrap_or_else(|| "a cast".into());
            format!("delivers {name} to {} {:?}", to.protocol, to.key)
        }
        Change::Timer { name, .. } | Change::Series { name, .. } => format!("sets timer {name:?}"),
        Change::CancelTimer(name) => format!("removes timer {name:?}"),
        Change::CancelJob(function, _) => format!("cancels {}", function.name),
        Change::Delete { .. } => return Some(Effect::Deletes),
        Change::ReadOnly | Change::MustOnlyRead | Change::TrimLog(_) | Change::Invalid(_) => {
            return None;
        }
    }))
}

/// Returns a text such as `starts refund(euros: 20)`. The `arguments` are a stored cast, so the text
/// has their stored names, which the next version reads.
pub(super) fn start_of_job(function: &str, arguments: Option<&[u8]>) -> String {
    let stored = arguments.map(json_of).unwrap_or_default();
    let message = stored["cast"].as_object();
    let fields = message.and_then(|message| message.values().next()?.as_object());

    let mut shown = Vec::new();
    for (name, value) in fields.into_iter().flatten() {
        if value.is_null() {
            shown.push(format!("{name}: None"));
        } else {
            shown.push(format!("{name}: {}", text_of(value)));
        }
    }
    if shown.is_empty() {
        return format!("starts {function}");
    }
    format!("starts {function}({})", shown.join(", "))
}
