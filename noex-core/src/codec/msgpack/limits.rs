//! Pure: how deeply a value can be nested. A deeper one could overflow the stack of a thread.

use crate::codec::error::Error;

/// The maximum number of nested lists, maps, structs and variants with fields in a value, both when
/// it is encoded and when it is decoded. Levels are counted like the brackets in JSON.
pub const DEPTH_MAX: usize = 128;

/// The maximum number of nested options and newtypes. They leave no bytes, so a type such as
/// `struct Chain(Option<Box<Chain>>)` would otherwise recurse forever.
pub(in crate::codec) const WRAPPERS_MAX: usize = 8 * DEPTH_MAX;

/// The current depth of an encoder or a decoder.
#[derive(Debug, Default)]
pub(in crate::codec) struct Depth {
    levels: usize,
    wrappers: usize,
}

impl Depth {
    #[inline]
    pub(in crate::codec) fn enter(&mut self) -> Result<(), Error> {
        if self.levels == DEPTH_MAX {
            return Err(Error::too_deep());
        }
        self.levels += 1;
        Ok(())
    }

    #[inline]
    pub(in crate::codec) const fn leave(&mut self) {
        self.levels -= 1;
    }

    #[inline]
    pub(super) fn enter_wrapper(&mut self) -> Result<(), Error> {
        if self.wrappers == WRAPPERS_MAX {
            return Err(Error::too_many_wrappers());
        }
        self.wrappers += 1;
        Ok(())
    }

    #[inline]
    pub(super) const fn leave_wrapper(&mut self) {
        self.wrappers -= 1;
    }
}
