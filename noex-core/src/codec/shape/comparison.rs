//! Pure: decides whether a program may start, given the shapes that its protocol has had.

use super::description::Shape;
use super::key_change::key_change;
use super::renames::{Rename, lost_alias, renames};
use super::shapes::Shapes;

/// An error names at most this many renames.
const RENAMES_SHOWN_MAX: usize = 16;

/// The result of [`compare`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "a caller must handle each")]
pub enum Verdict {
    /// The program starts, and the record stays as it is.
    Recorded,
    /// The program starts, and its shapes are appended to the record. After a rollback, the record
    /// can already have them at an earlier place.
    New,
    /// The program would misread or lose stored data. The text names the fields and the fix.
    Refused(String),
}

/// Compares the shapes of a `program` with the `recorded` ones, which start with the oldest.
#[must_use]
pub fn compare(program: &Shapes, recorded: &[Shapes]) -> Verdict {
    if recorded.last() == Some(program) {
        return Verdict::Recorded;
    }
    // A rollback and a renewed deployment are recorded too, so that the next program is compared
    // with the right shapes.
    if recorded.contains(program) {
        return Verdict::New;
    }

    if let Some(refusal) = refusal_of_key(&program.key, recorded) {
        return Verdict::Refused(refusal);
    }
    for (format, shape) in program.formats() {
        let is_recorded = |entry: &Shapes| entry.of_format(format) == Some(shape);
        if recorded.iter().any(is_recorded) {
            continue;
        }
        let current = current_states(recorded, format);
        let found = renames(shape, &current, &program.removed);
        if !found.is_empty() {
            return Verdict::Refused(refusal_of_state(program, format, &found));
        }

        let all = recorded.iter().enumerate();
        let all = all.filter_map(|(index, entry)| Some((index, entry.of_format(format)?)));
        if let Some(lost) = lost_alias(shape, &Vec::from_iter(all), &current, &program.removed) {
            return Verdict::Refused(format!(
                "it no longer reads `{lost}` in states of format {format}, and those that have not \
                 changed since the rename still have that name. Keep the #[serde(alias)]. If no \
                 such state is left, add `removed = [{lost:?}]` to #[noex::server]"
            ));
        }
    }
    Verdict::New
}

/// Returns the relevant entries that describe today's data: the last one, and after a rollback, all
/// from the first occurrence of the program that was rolled back to.
fn current(recorded: &[Shapes], is_relevant: &dyn Fn(&Shapes) -> bool) -> Vec<usize> {
    let first_of = |index: usize| {
        let earlier = recorded.iter().position(|entry| *entry == recorded[index]);
        earlier.unwrap_or(index)
    };
    let Some(last_relevant) = recorded.iter().rposition(is_relevant) else {
        return Vec::new();
    };
    let start = first_of(last_relevant).min(first_of(recorded.len() - 1));
    (start..=last_relevant)
        .filter(|index| is_relevant(&recorded[*index]) && first_of(*index) == *index)
        .collect()
}

fn current_keys(recorded: &[Shapes]) -> Vec<&Shape> {
    let current = current(recorded, &|entry| entry.key != Shape::Unknown);
    current.iter().map(|index| &recorded[*index].key).collect()
}

fn current_states(recorded: &[Shapes], format: u32) -> Vec<(usize, &Shape)> {
    current(recorded, &|entry| entry.of_format(format).is_some())
        .into_iter()
        .filter_map(|index| Some((index, recorded[index].of_format(format)?)))
        .collect()
}

fn refusal_of_key(key: &Shape, recorded: &[Shapes]) -> Option<String> {
    if recorded.iter().any(|entry| entry.key == *key) {
        return None;
    }
    let current = current_keys(recorded);
    let latest = *current.first()?;
    for old in current {
        // A key that an operator had accepted, and that was rolled back, describes no data.
        if key_change(latest, old).is_none()
            && let Some(change) = key_change(old, key)
        {
            return Some(format!(
                "its key has changed, so calls would reach other states than before: {change}. \
                 The recorded key is {old}, and this program has {key}. Keys can't be migrated: \
                 restore the key type, or use a new `protocol` name"
            ));
        }
    }
    None
}

fn refusal_of_state(program: &Shapes, format: u32, found: &[Rename]) -> String {
    let found = &found[..found.len().min(RENAMES_SHOWN_MAX)];
    let changes: Vec<String> = found
        .iter()
        .map(|rename| format!("lost `{}` and gained `{}`", rename.lost, rename.gained))
        .collect();
    let changes = changes.join(", and ");
    let lost: Vec<&str> = found.iter().map(|rename| rename.lost.as_str()).collect();
    let name = &found[0].lost_name;

    let (subject, alternative) = if format == program.format {
        let next = format.saturating_add(1);
        let migration =
            format!(", or set `format = {next}` and write a #[migrate(from = {format})]");
        ("its state".to_owned(), migration)
    } else {
        let old_type = format!("the type that #[migrate(from = {format})] reads");
        (old_type, String::new())
    };
    format!(
        "{subject} has {changes}. If that is a rename, the stored values would be lost: keep the \
         stored name with #[serde(rename = {name:?})]{alternative}. If the old values may be \
         erased, add `removed = {lost:?}` to #[noex::server], or `.removed(&{lost:?})` to the \
         `StateCodec`"
    )
}
