//! Pure: what the story of a test says about the changes of a handler.

use noex_core::explorer::Effect;
use noex_gen_server::durable::Change;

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
