//! Pure: finds the changes of a state that look like renamed fields.

use super::description::{Field, Shape};
use super::paths::for_each_struct;

/// A struct has lost a field, and gained one that could hold its value.
pub(super) struct Rename {
    /// The path of the lost field.
    pub(super) lost: String,
    pub(super) lost_name: String,
    /// The path of the gained field.
    pub(super) gained: String,
}

/// Whether a type could hold the values of another one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fit {
    No,
    Unknown,
    Yes,
}

/// Returns the renames between the `recorded` shapes and `shape`, except for `removed` fields.
pub(super) fn renames(
    shape: &Shape,
    recorded: &[(usize, &Shape)],
    removed: &[String],
) -> Vec<Rename> {
    let mut found: Vec<Rename> = Vec::new();
    for_each_struct(shape, recorded, &mut |versions| {
        for (_, old) in versions.lost() {
            let lost = versions.path_of(&old.name);
            if removed.contains(&lost) || found.iter().any(|known| known.lost == lost) {
                continue;
            }

            let fitting: Vec<String> = versions
                .gained()
                .filter(|new| fit(&old.shape, &new.shape) == Fit::Yes)
                .map(|new| versions.path_of(&new.name))
                .collect();
            // If several fields are renamed, they have most likely kept their order.
            let is_free = |path: &&String| found.iter().all(|known| known.gained != **path);
            if let Some(gained) = fitting.iter().find(is_free).or_else(|| fitting.first()) {
                found.push(Rename {
                    lost,
                    lost_name: old.name.clone(),
                    gained: gained.clone(),
                });
            }
        }
    });
    found
}

/// Returns the path of a stored name that a `current` shape still reads as an alias, and that `shape`
/// lacks. `all` has the shapes of the format, with the same numbers as `current`.
pub(super) fn lost_alias(
    shape: &Shape,
    all: &[(usize, &Shape)],
    current: &[(usize, &Shape)],
    removed: &[String],
) -> Option<String> {
    let mut found = None;
    for_each_struct(shape, all, &mut |versions| {
        let fields = || {
            let others = versions.others.iter();
            others.flat_map(|(number, fields)| fields.iter().map(move |field| (*number, field)))
        };
        let is_current = |number| current.iter().any(|(other, _)| *other == number);
        let is_still_read = |name: &str| {
            fields().any(|(number, field)| {
                is_current(number)
                    && field.has_name(name)
                    && field.partner_in(versions.own).is_some()
            })
        };

        // Only the single name of a field is known to have been written.
        for (_, old) in fields().filter(|(_, field)| field.aliases.is_empty()) {
            let path = versions.path_of(&old.name);
            if old.partner_in(versions.own).is_none()
                && !removed.contains(&path)
                && is_still_read(&old.name)
            {
                found.get_or_insert(path);
            }
        }
    });
    found
}

fn fit(old: &Shape, new: &Shape) -> Fit {
    match (old, new) {
        (Shape::Unknown, _) | (_, Shape::Unknown) | (Shape::Text, Shape::Enum(_)) => Fit::Unknown,
        (Shape::List(old), Shape::List(new)) => fit(old, new),
        (Shape::Bytes, Shape::List(element)) | (Shape::List(element), Shape::Bytes) => {
            fit(element, &Shape::Integer)
        }
        (Shape::Map(old_key, old), Shape::Map(new_key, new)) => {
            fit_of_all(&[fit(old_key, new_key), fit(old, new)])
        }
        (Shape::Tuple(old), Shape::Tuple(new)) if old.len() == new.len() => {
            let pairs = old.iter().zip(new);
            let fits: Vec<Fit> = pairs
                .map(|(old, new)| fit(&old.shape, &new.shape))
                .collect();
            fit_of_all(&fits)
        }
        (Shape::Struct(old), Shape::Struct(new)) => fit_of_all(&fits_by_name(old, new)),
        (Shape::Enum(old), Shape::Enum(new)) => {
            let fits = fits_by_name(old, new);
            [Fit::Yes, Fit::Unknown]
                .into_iter()
                .find(|best| fits.contains(best))
                .unwrap_or(Fit::No)
        }
        (Shape::Enum(old), Shape::Text) if old.iter().any(|old| old.shape == Shape::Unit) => {
            Fit::Yes
        }
        (Shape::Integer, Shape::WideInteger | Shape::Float) => Fit::Yes,
        _ if old == new => Fit::Yes,
        (Shape::Recursive(_), _) | (_, Shape::Recursive(_)) => Fit::Unknown,
        _ => Fit::No,
    }
}

fn fits_by_name(old: &[Field], new: &[Field]) -> Vec<Fit> {
    let fit_of = |field: &Field| match field.partner_in(new) {
        Some(partner) => fit(&field.shape, &partner.shape),
        None => Fit::No,
    };
    old.iter().map(fit_of).collect()
}

/// The known parts of a value decide whether it fits.
fn fit_of_all(parts: &[Fit]) -> Fit {
    [Fit::No, Fit::Yes]
        .into_iter()
        .find(|decisive| parts.contains(decisive))
        .unwrap_or(Fit::Unknown)
}
