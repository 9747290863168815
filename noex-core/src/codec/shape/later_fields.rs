//! Pure: `LaterFields`, the fields that later programs have added to a state.

use super::description::{Field, Shape};
use super::paths::{Step, Versions, for_each_struct, locate};
use super::shapes::Shapes;
use crate::sorted::SortedSet;

/// The fields that were first recorded after the shapes of a program, and are not declared as
/// removed. The program keeps them when it writes a state.
#[derive(Debug, Clone, Default)]
pub struct LaterFields(Vec<OfFormat>);

#[derive(Debug, Clone)]
struct OfFormat {
    format: u32,
    /// The program's type for this format.
    shape: Shape,
    paths: SortedSet<String>,
}

impl LaterFields {
    /// Returns the fields that `program` keeps. There are none unless it is among the `recorded`.
    #[must_use]
    pub fn of(program: &Shapes, recorded: &[Shapes]) -> Self {
        let mut formats = Vec::new();
        let Some(own) = recorded.iter().position(|entry| entry == program) else {
            return Self(formats);
        };
        if own + 1 == recorded.len() {
            return Self(formats);
        }

        for (format, shape) in program.formats() {
            let others: Vec<(usize, &Shape)> = recorded
                .iter()
                .enumerate()
                .filter_map(|(index, entry)| Some((index, entry.of_format(format)?)))
                .collect();
            let mut paths = SortedSet::new();
            for_each_struct(shape, &others, &mut |versions| {
                for (index, field) in versions.lost() {
                    let path = versions.path_of(&field.name);
                    // A program that adds a removed field again ends its removal.
                    let mut removers = recorded[index..].iter().chain([program]);
                    if is_later(field, versions, own)
                        && !removers.any(|entry| entry.removed.contains(&path))
                    {
                        paths.insert(path);
                    }
                }
            });

            if !paths.is_empty() {
                let shape = shape.clone();
                formats.push(OfFormat {
                    format,
                    shape,
                    paths,
                });
            }
        }
        Self(formats)
    }

    /// Returns `true` if there is no field to keep.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns `true` if `path` leads to a later field in a state of this `format`.
    #[must_use]
    pub fn contains(&self, format: u32, path: &[Step<'_>]) -> bool {
        let Some(later) = self.0.iter().find(|later| later.format == format) else {
            return false;
        };
        let part = locate(&later.shape, path);
        part.is_lacking && later.paths.contains(&part.path)
    }
}

/// Returns `true` if only the shapes after the one with the number `own` have `field`.
///
/// A new name for one of the program's fields does not count. The later program would fail to load
/// a state that has the field under both names.
fn is_later(field: &Field, versions: &Versions<'_>, own: usize) -> bool {
    versions.others.iter().all(|(index, fields)| {
        field
            .partner_in(fields)
            .is_none_or(|same| *index > own && same.partner_in(versions.own).is_none())
    })
}
