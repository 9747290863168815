//! Pure: when the chunks of a map split and merge.
//!
//! This code sees a map through a trait object, so it is compiled once for all types of maps.

/// The most entries that a chunk holds. Tests use small chunks, so that small maps have many.
pub(super) const CHUNK_MAX: usize = if cfg!(test) { 16 } else { 128 };

const HALF: usize = CHUNK_MAX / 2;

/// A chunk with room for this many entries is not worth shrinking.
pub(super) const SMALL_CAPACITY: usize = if cfg!(test) { 4 } else { 8 };

/// Where an entry is. The end of a map is index 0 of the chunk after the last one, so each position
/// has exactly one `Place`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) chunk: usize,
    pub(super) index: usize,
}

impl Place {
    pub(super) const FIRST: Self = Self::new(0, 0);

    #[inline]
    pub(super) const fn new(chunk: usize, index: usize) -> Self {
        Self { chunk, index }
    }

    /// The place after this one, which is in a chunk with `len` entries.
    #[inline]
    pub(super) const fn next(self, len: usize) -> Self {
        if self.index + 1 == len {
            Self::new(self.chunk + 1, 0)
        } else {
            Self::new(self.chunk, self.index + 1)
        }
    }
}

/// A list of chunks of entries.
pub(super) trait Layout {
    /// Returns 0 if there is no such chunk.
    fn len_of(&self, chunk: usize) -> usize;

    fn capacity_of(&self, chunk: usize) -> usize;

    fn apply(&mut self, change: Change);
}

#[derive(Clone, Copy)]
pub(super) enum Change {
    InsertEmptyChunk(usize),
    RemoveEmptyChunk(usize),
    MoveEntry { from: Place, to: Place },
}

/// Makes room for an entry in front of the one at `place`, and returns where to insert it.
pub(super) fn make_room(layout: &mut dyn Layout, place: Place) -> Place {
    let Place { chunk, index } = place;
    if index == 0 && chunk > 0 {
        let before = layout.len_of(chunk - 1);
        if before < CHUNK_MAX {
            return Place::new(chunk - 1, before);
        }
    }

    let len = layout.len_of(chunk);
    if len == 0 {
        // This is the end of the map. Ascending keys thus fill each chunk completely.
        layout.apply(Change::InsertEmptyChunk(chunk));
    } else if len == CHUNK_MAX {
        layout.apply(Change::InsertEmptyChunk(chunk + 1));
        for moved in 0..HALF {
            layout.apply(Change::MoveEntry {
                from: Place::new(chunk, HALF),
                to: Place::new(chunk + 1, moved),
            });
        }
        if index > HALF {
            return Place::new(chunk + 1, index - HALF);
        }
    }
    place
}

/// Tidies up after the entry at `place` was removed, and returns the place of the next entry.
///
/// A map that shrinks frees memory: neighbours merge when they fit into half a chunk, and a chunk
/// that is only a quarter full is replaced with a smaller one. The list of chunks keeps its capacity.
pub(super) fn close_gap(layout: &mut dyn Layout, place: Place) -> Place {
    let Place { chunk, index } = place;
    let len = layout.len_of(chunk);
    if len == 0 {
        layout.apply(Change::RemoveEmptyChunk(chunk));
        return place;
    }

    let mut next = place;
    if len < HALF {
        let before = if chunk > 0 {
            layout.len_of(chunk - 1)
        } else {
            0
        };
        let after = layout.len_of(chunk + 1);
        if before > 0 && before + len <= HALF {
            merge_with_next(layout, chunk - 1);
            next = Place::new(chunk - 1, before + index);
        } else if after > 0 && len + after <= HALF {
            merge_with_next(layout, chunk);
        }
    }

    let len = layout.len_of(next.chunk);
    let capacity = layout.capacity_of(next.chunk);
    if capacity > SMALL_CAPACITY && len <= capacity / 4 {
        layout.apply(Change::InsertEmptyChunk(next.chunk));
        merge_with_next(layout, next.chunk);
    }
    if next.index == len {
        next = Place::new(next.chunk + 1, 0);
    }
    next
}

/// The place before `place`, which must not be the first one.
pub(super) fn before(layout: &dyn Layout, place: Place) -> Place {
    if place.index == 0 {
        Place::new(place.chunk - 1, layout.len_of(place.chunk - 1) - 1)
    } else {
        Place::new(place.chunk, place.index - 1)
    }
}

fn merge_with_next(layout: &mut dyn Layout, chunk: usize) {
    let len = layout.len_of(chunk);
    for moved in 0..layout.len_of(chunk + 1) {
        layout.apply(Change::MoveEntry {
            from: Place::new(chunk + 1, 0),
            to: Place::new(chunk, len + moved),
        });
    }
    layout.apply(Change::RemoveEmptyChunk(chunk + 1));
}
