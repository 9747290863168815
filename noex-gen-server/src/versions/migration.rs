//! `Migration`: a function between a state and an older format of it.

use std::fmt;

use bytes::Bytes;
use noex_core::codec::shape::Probe;
use noex_core::codec::{decode_state, digest, encode_state};
use noex_core::{CallError, Wire};

use super::state_codec::Digest;

/// Converts a server's state `S` to or from an older format. `#[migrate]` generates migrations for
/// you. Use this type directly if you implement [`GenServer`](crate::GenServer) by hand.
///
/// A conversion can run several times for one state, so it must have no side effects.
///
/// # Reading old formats
/// A `#[migrate(from = 2)]` function reads format 2, and any lower format that has no function of
/// its own. If no function applies, the state is decoded directly as `S`. `Store::read` follows the
/// same rules. If the function panics, the state can't be loaded.
///
/// Every such function returns `S`. To chain two migrations, have the function for format 0 build a
/// value of format 1, and pass it to the function for format 1.
///
/// A stored state can have a field that the function's parameter type lacks. To avoid losing it,
/// noex keeps the whole old state in an extra field of the migrated state, such as `noex.format_0`.
/// To remove that field, pass its name to `Store::drop_fields`.
///
/// # Writing an old format
/// With a `#[migrate(to)]` function, noex only writes the old format if the state survives a round
/// trip through that function and the `from` function. It writes the new format if the `to`
/// function panics, or if `from` returns random values.
///
/// # Later fields and ordered maps
/// A field that a later release has added to a durable state goes away with its struct, for example
/// when a handler removes the map entry. If a handler replaces a struct, as with
/// `*self = Self::default()`, the new struct gets the later fields of the old one. To erase them,
/// use `cx.delete_state()`.
///
/// If the order of a map matters, use an ordered map in the old type too. The check whether a state
/// fits ignores the order of map entries, so a downgrade from an `IndexMap` to a `HashMap` loses
/// the order.
///
/// # Examples
/// ```
/// use noex::gen_server::{Migration, StateCodec};
/// use noex::prelude::*;
///
/// #[derive(Serialize, Deserialize)]
/// struct WalletV0 {
///     euros: u64,
/// }
///
/// #[derive(Serialize, Deserialize)]
/// struct Wallet {
///     cents: u64,
/// }
///
/// impl From<WalletV0> for Wallet {
///     fn from(old: WalletV0) -> Self {
///         Self { cents: old.euros * 100 }
///     }
/// }
///
/// impl From<&Wallet> for WalletV0 {
///     fn from(new: &Wallet) -> Self {
///         Self { euros: new.cents / 100 }
///     }
/// }
///
/// // In `impl GenServer for Wallet`:
/// const STATE_CODEC: Option<StateCodec<Wallet>> = Some(StateCodec::durable(1).migrations(const {
///     &[Migration::from_format::<WalletV0>(0), Migration::to_format::<WalletV0>(0)]
/// }));
/// ```
pub struct Migration<S> {
    pub(super) format: u32,
    pub(super) direction: Direction<S>,
}

pub(super) enum Direction<S> {
    From(Upgrade<S>),
    To(Downgrade<S>),
}

pub(super) struct Upgrade<S> {
    pub(super) decode: fn(&[u8]) -> Result<S, CallError>,
    /// Decodes a state as the old type, and encodes it again.
    pub(super) reload: fn(&[u8]) -> Result<Bytes, CallError>,
    /// Finds the shape of the old type.
    pub(super) probe: Probe,
}

pub(super) struct Downgrade<S> {
    pub(super) encode: fn(&S) -> Result<Bytes, CallError>,
    pub(super) digest: Digest<S>,
}

impl<S: Wire> Migration<S> {
    /// Creates a migration that decodes states stored in the given `format` as `Old`, and converts
    /// them to `S`. The migration also applies to older formats that have no migration of their
    /// own.
    #[must_use]
    pub const fn from_format<Old: Wire + Into<S>>(format: u32) -> Self {
        Self::decoding::<Old>(format, |data| decode_state::<Old>(data).map(Old::into))
    }

    /// Creates a migration that writes the state as an `Old`, in the given `format`. The migration
    /// only applies if converting the state to `Old` and back leaves it unchanged. Otherwise, the
    /// state is written in the server's current format.
    #[must_use]
    pub const fn to_format<Old: Wire + for<'a> From<&'a S>>(format: u32) -> Self {
        Self::encoding(format, |state| encode_state(&Old::from(state)))
    }

    #[doc(hidden)]
    #[must_use]
    pub const fn decoding<Old: Wire>(
        format: u32,
        decode: fn(&[u8]) -> Result<S, CallError>,
    ) -> Self {
        let reload = |data: &[u8]| encode_state(&decode_state::<Old>(data)?);
        let probe = Probe::of::<Old>();
        let direction = Direction::From(Upgrade {
            decode,
            reload,
            probe,
        });
        Self { format, direction }
    }

    #[doc(hidden)]
    #[must_use]
    pub const fn encoding(format: u32, encode: fn(&S) -> Result<Bytes, CallError>) -> Self {
        let digest = digest::<S>;
        let direction = Direction::To(Downgrade { encode, digest });
        Self { format, direction }
    }
}

impl<S> fmt::Debug for Migration<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.direction {
            Direction::From(_) => write!(f, "Migration(from = {})", self.format),
            Direction::To(_) => write!(f, "Migration(to = {})", self.format),
        }
    }
}
