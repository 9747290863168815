//! Pure: whether a changed key type leads to other stored states.
//!
//! A key is encoded with its structs as arrays, so its bytes have the positions of fields, and the
//! names of variants.

use super::description::{Field, Shape};
use super::paths::joined;

/// Describes the first change that gives existing keys other bytes, or their bytes another meaning.
pub(super) fn key_change(old: &Shape, new: &Shape) -> Option<String> {
    change_at("", old, new)
}

fn change_at(path: &str, old: &Shape, new: &Shape) -> Option<String> {
    match (old, new) {
        (Shape::Struct(old) | Shape::Tuple(old), Shape::Struct(new) | Shape::Tuple(new)) => {
            change_of_fields(path, old, new)
        }
        (Shape::Enum(old), Shape::Enum(new)) => change_of_variants(path, old, new),
        (Shape::List(old), Shape::List(new)) => change_at(path, old, new),
        (Shape::Map(old_key, old), Shape::Map(new_key, new)) => {
            change_at(path, old_key, new_key).or_else(|| change_at(path, old, new))
        }
        _ if old == new || may_share_bytes(old, new) || may_share_bytes(new, old) => None,
        _ if path.is_empty() => Some("it has another type".to_owned()),
        _ => Some(format!("`{path}` has another type")),
    }
}

/// Whether values of two different kinds can have the same bytes.
fn may_share_bytes(one: &Shape, other: &Shape) -> bool {
    if let (Shape::Enum(variants), Shape::Text) = (one, other) {
        // Only a variant without fields is encoded as a text.
        let may_be_text = |variant: &Field| matches!(variant.shape, Shape::Unit | Shape::Unknown);
        return variants.iter().any(may_be_text);
    }
    matches!(
        (one, other),
        (Shape::Unknown | Shape::Recursive(_), _)
            | (Shape::Enum(_), Shape::Map(..))
            | (Shape::List(_), Shape::Tuple(_) | Shape::Struct(_))
            | (Shape::Map(..), Shape::Struct(_))
            | (Shape::Bytes, Shape::WideInteger)
    )
}

fn change_of_fields(path: &str, old: &[Field], new: &[Field]) -> Option<String> {
    let path_of = |index: usize, field: &Field| match field.name.as_str() {
        "" => joined(path, &index.to_string()),
        name => joined(path, name),
    };

    for (from, field) in old.iter().enumerate() {
        if !field.name.is_empty()
            && let Some(to) = new.iter().position(|other| other.name == field.name)
            && to != from
        {
            return Some(format!(
                "`{}` has moved from position {} to {}",
                path_of(from, field),
                from + 1,
                to + 1
            ));
        }
    }

    // If no field is marked, the probe may not have found out which ones are written.
    let is_marked = old.iter().any(|field| field.is_written);
    let is_skipped = |field: &Field| is_marked && !field.name.is_empty() && !field.is_written;
    for index in 0..old.len().max(new.len()) {
        let change = match (old.get(index), new.get(index)) {
            (Some(old), Some(new)) if is_skipped(old) && new.is_written => Some(format!(
                "`{}` is always written, but existing keys leave it out if it has no value",
                path_of(index, new)
            )),
            (Some(old), Some(new)) => change_at(&path_of(index, new), &old.shape, &new.shape),
            (Some(old), None) if old.is_written => {
                Some(format!("`{}` is removed", path_of(index, old)))
            }
            (None, Some(new)) if new.is_written => Some(format!(
                "`{}` is new, and is written even if it has no value",
                path_of(index, new)
            )),
            _ => None,
        };
        if change.is_some() {
            return change;
        }
    }
    None
}

fn change_of_variants(path: &str, old: &[Field], new: &[Field]) -> Option<String> {
    for variant in old {
        let path = joined(path, &variant.name);
        if let Some(same) = new.iter().find(|other| other.name == variant.name) {
            let change = change_at(&path, &variant.shape, &same.shape);
            if change.is_some() {
                return change;
            }
            continue;
        }

        // Removing a variant changes no key that the program can still make.
        let is_renamed = |other: &&Field| {
            let is_new = old.iter().all(|known| known.name != other.name);
            let is_alike = change_at("", &variant.shape, &other.shape).is_none();
            other.is_written && (other.has_name(&variant.name) || is_new && is_alike)
        };
        if variant.is_written
            && let Some(renamed) = new.iter().find(is_renamed)
        {
            return Some(format!(
                "the variant `{path}` is gone, and `{}` is new; a renamed variant needs \
                 #[serde(rename = {:?})]",
                renamed.name, variant.name
            ));
        }
    }
    None
}
