//! `ShapeSource`: finds the shapes of a server type's key and states, without this type.

use noex_core::codec::shape::{Probe, Shape, Shapes};
use noex_core::sorted::{sort, sort_by_key};

use super::encoding::has_migrations;
use super::migration::Direction;
use crate::GenServer;

/// What is needed to find the [`Shapes`] of a server type.
#[derive(Debug, Clone, Copy)]
pub struct ShapeSource {
    key: Option<Probe>,
    format: u32,
    state: Option<Probe>,
    old_types: fn() -> Vec<(u32, Probe)>,
    removed: &'static [&'static str],
}

impl ShapeSource {
    /// Returns the source for `S`. In a `const` block, this generates no code for the type.
    #[must_use]
    pub const fn of<S: GenServer>() -> Self {
        let mut source = Self {
            key: S::KEY_CODEC.probe(),
            format: 0,
            state: None,
            old_types: Vec::new,
            removed: &[],
        };
        if let Some(codec) = S::STATE_CODEC {
            source.format = codec.format;
            source.state = Some(codec.probe);
            source.removed = codec.removed;
        }
        if has_migrations::<S>() {
            source.old_types = old_types::<S>;
        }
        source
    }

    /// Returns the shapes. This decodes made-up values a few times for each field, so keep the
    /// result.
    #[must_use]
    pub fn probe(&self) -> Shapes {
        let mut old_types = (self.old_types)();
        sort_by_key(&mut old_types, |(format, _)| *format);
        let mut removed: Vec<String> = self.removed.iter().map(|path| (*path).into()).collect();
        sort(&mut removed);
        removed.dedup();

        Shapes {
            key: self.key.map_or(Shape::Unknown, Probe::key),
            format: self.format,
            state: self.state.map_or(Shape::Unknown, Probe::state),
            old: old_types
                .iter()
                .map(|(format, probe)| (*format, probe.state()))
                .collect(),
            removed,
        }
    }

    /// Returns the paths of the fields that are declared as removed.
    #[must_use]
    pub const fn removed(&self) -> &'static [&'static str] {
        self.removed
    }
}

/// Returns the types that the migrations of `S` read, with their formats.
fn old_types<S: GenServer>() -> Vec<(u32, Probe)> {
    let mut types = Vec::new();
    if let Some(codec) = S::STATE_CODEC {
        for migration in codec.all_migrations() {
            if let Direction::From(upgrade) = &migration.direction {
                types.push((migration.format, upgrade.probe));
            }
        }
    }
    types
}
