//! The reasons for which a release may be refused, as parts of its error.

use super::release::{DECLARED, Part, Presence, Release};

/// Returns a text for each conflict between `new` and a release that has `stored` data.
pub(super) fn conflicts(stored: &Release, new: &Release) -> Vec<String> {
    let mut found = Vec::new();
    key_changes(&stored.key, &new.key, &mut found);
    if let Some(old) = stored.reader(new.format()) {
        let declared: &[&str] = if new.declares_removals {
            &DECLARED
        } else {
            &[]
        };
        for lost in replaced_fields(old, &new.state) {
            if !declared.contains(&&*lost) {
                found.push(format!("lost `{lost}`"));
            }
        }
    }
    found
}

/// Finds the fields that have changed their position, or give existing keys other bytes.
fn key_changes(old: &Part, new: &Part, found: &mut Vec<String>) {
    let is_required = |field: &Part| field.presence == Presence::Required;
    for index in 0..old.fields.len().max(new.fields.len()) {
        let before = old.fields.get(index);
        let after = new.fields.get(index);
        if let Some(before) = before
            && new
                .field(before.name)
                .is_some_and(|same| Some(same) != after)
        {
            found.push(format!("{}` has moved", before.name));
        }
        match (before, after) {
            (Some(before), Some(after)) if !is_required(before) && is_required(after) => {
                found.push(format!("{}` is always written", after.name));
            }
            (Some(before), Some(after)) if before.kind != after.kind => {
                found.push(format!("{}` has another type", after.name));
            }
            (Some(before), Some(after)) => key_changes(before, after, found),
            (Some(only), None) | (None, Some(only)) if is_required(only) => {
                found.push(format!("{}` is", only.name));
            }
            _ => {}
        }
    }
}

/// Returns the paths of the fields that a struct has lost, if it has gained one that could hold
/// them.
fn replaced_fields(old: &Part, new: &Part) -> Vec<String> {
    let mut paths = Vec::new();
    for field in &old.fields {
        let replaces = |other: &Part| old.field(other.name).is_none() && could_hold(other, field);
        if let Some(same) = new.field(field.name) {
            let inner = replaced_fields(field, same);
            paths.extend(inner.iter().map(|path| format!("{}.{path}", field.name)));
        } else if new.fields.iter().any(replaces) {
            paths.push(field.name.into());
        }
    }
    paths
}

fn could_hold(new: &Part, old: &Part) -> bool {
    let has_place = |field: &Part| {
        new.field(field.name)
            .is_some_and(|same| could_hold(same, field))
    };
    new.kind == old.kind && old.fields.iter().all(has_place)
}
