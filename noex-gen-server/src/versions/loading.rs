//! What the start of a durable server does with its stored state.

use std::any::Any;

use bytes::Bytes;
use noex_core::CallError;
use noex_core::codec::{Preserved, Tree, preserve, with_field};
use noex_core::process::Contained;

use super::carrier::InexactRow;
use super::encoding::{EncodedState, Storable, check_known, on_trial};
use super::formats::Formats;
use crate::GenServer;

/// The maximum number of paths in an error.
const PATHS_SHOWN_MAX: usize = 16;

/// A stored state, as this program sees it.
#[derive(Debug)]
#[non_exhaustive]
pub struct Loaded<S: ?Sized> {
    /// The decoded state.
    pub state: Box<S>,
    /// What is stored for as long as the state does not change. It has all that was stored before,
    /// and the values that the program has made up for new fields.
    pub row: EncodedState,
    /// The paths of the stored values that the state lacks.
    pub dropped: Vec<String>,
    /// The state in its own format.
    pub own: Bytes,
    /// Whether `row` is what the state alone would be written as, except for the order in maps and sets.
    pub is_exact: bool,
    /// Set if `row` is not exact, and has a format that this program writes.
    pub inexact: Option<InexactRow>,
}

/// Decodes a stored state, and brings its row to the format that this program writes.
///
/// # Errors
/// [`CallError::Codec`] if the state has a newer format, or can't be decoded.
pub fn load<S: GenServer>(stored: &EncodedState) -> Result<Loaded<S>, CallError> {
    let loaded = load_erased::<S>(stored)?;
    let state: Box<dyn Any> = loaded.state;
    Ok(Loaded {
        state: state.downcast().expect("it was decoded as an `S`"),
        row: loaded.row,
        dropped: loaded.dropped,
        own: loaded.own,
        is_exact: loaded.is_exact,
        inexact: loaded.inexact,
    })
}

/// Like [`load`], and forgets the type of the state.
///
/// # Errors
/// The same as [`load`].
pub fn load_erased<S: GenServer>(stored: &EncodedState) -> Result<Loaded<dyn Storable>, CallError> {
    load_with(&const { Formats::of::<S>() }, stored)
}

fn load_with(
    formats: &'static Formats,
    stored: &EncodedState,
) -> Result<Loaded<dyn Storable>, CallError> {
    check_known(stored.format, formats.own)?;
    let state = Contained::new((formats.decode)(stored.format, &stored.data)?);
    let own = state.encode()?;
    let written = formats.choose(&**state, own.clone());

    let reader = |format| formats.upgrade(format).map(|(format, _)| format);
    let is_same_type =
        stored.format <= written.format && reader(stored.format) == reader(written.format);
    let (row, dropped, is_exact) = if is_same_type {
        let format = written.format;
        let preserved = within_type(formats, &stored.data, &written);
        if stored.format < format && preserved.dropped.is_empty() {
            // The new number must not label old names, because it says that an `alias` can go.
            (written.clone(), Vec::new(), true)
        } else {
            let data = preserved.data;
            (
                EncodedState { format, data },
                preserved.dropped,
                preserved.is_exact,
            )
        }
    } else {
        let (row, dropped) = across_types(formats, stored, &written, &own)?;
        let is_exact = row == written;
        (row, dropped, is_exact)
    };

    let in_row_format = if is_exact {
        None
    } else if row.format == written.format {
        Some(written.data)
    } else if row.format == formats.own {
        Some(own.clone())
    } else {
        None
    };
    let inexact = in_row_format.map(|loaded| InexactRow {
        formats,
        row: row.clone(),
        loaded,
    });
    Ok(Loaded {
        state: state.into_inner(),
        row,
        dropped,
        own,
        is_exact,
        inexact,
    })
}

/// Merges a state that is read and `written` with the same type into the `stored` one.
fn within_type(formats: &Formats, stored: &Bytes, written: &EncodedState) -> Preserved {
    preserve(stored, &written.data, &|data| {
        reload(formats, written.format, data)
    })
}

/// Returns the row of a state that is `written` with another type than the one that has read it, and
/// the paths of the values that it lacks.
fn across_types(
    formats: &Formats,
    stored: &EncodedState,
    written: &EncodedState,
    own: &Bytes,
) -> Result<(EncodedState, Vec<String>), CallError> {
    let Some((_, reload_old)) = formats.upgrade(stored.format) else {
        let format = formats.own;
        let data = own.clone();
        let Preserved { data, dropped, .. } =
            within_type(formats, &stored.data, &EncodedState { format, data });
        let row = if dropped.is_empty() {
            written.clone()
        } else {
            EncodedState { format, data }
        };
        return Ok((row, dropped));
    };

    let as_old = |data: &[u8]| on_trial(|| reload_old(data));
    let known = as_old(&stored.data)?;
    let dropped = preserve(&stored.data, &known, &|data| as_old(data).ok()).dropped;
    if dropped.is_empty() {
        return Ok((written.clone(), dropped));
    }

    // The migration has not seen these values, and the new format has no place for them.
    let format = written.format;
    let name = format!("noex.format_{}", stored.format);
    let with_old = with_field(&written.data, &name, &stored.data).map(Bytes::from);
    let is_ignored =
        |data: &Bytes| reload(formats, format, data).is_some_and(|again| again.len() < data.len());
    if let Some(data) = with_old.filter(is_ignored) {
        return Ok((EncodedState { format, data }, dropped));
    }

    let again = on_trial(|| (formats.decode)(stored.format, &stored.data)?.encode())?;
    if is_same(&again, own) {
        return Ok((stored.clone(), dropped));
    }

    let dropped = dropped[..dropped.len().min(PATHS_SHOWN_MAX)].join("`, `");
    let cause = format!("its migration would drop `{dropped}`: add this to the old type");
    Err(CallError::Codec(cause.into()))
}

/// Decodes a state of a format that this program writes, and encodes it in this format again.
pub(super) fn reload(formats: &Formats, format: u32, data: &[u8]) -> Option<Bytes> {
    let again = on_trial(|| {
        let copy = (formats.decode)(format, data)?;
        formats.encode_as(&*copy, format)
    });
    again.ok()
}

fn is_same(one: &[u8], other: &[u8]) -> bool {
    if one == other {
        return true;
    }
    match (Tree::parse(one), Tree::parse(other)) {
        (Some(one), Some(other)) => one.is_same(&other),
        (None, _) | (_, None) => false,
    }
}
