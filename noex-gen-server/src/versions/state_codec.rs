//! `StateCodec`: how the state of a server is encoded, and in which formats.

use std::any::Any;
use std::fmt;
use std::hash::RandomState;
use std::panic::RefUnwindSafe;

use noex_core::codec::shape::Probe;
use noex_core::codec::{StateHasher, Unchecked};
use noex_core::{CallError, Wire, codec};

use super::migration::{Direction, Migration};
use crate::durable::{HasLog, HasView, View, view_of};

/// Encodes and decodes the state of a server; see
/// [`GenServer::STATE_CODEC`](crate::GenServer::STATE_CODEC).
pub struct StateCodec<S> {
    pub(super) encode: Encode<S>,
    pub(super) decode: fn(&[u8]) -> Result<S, CallError>,
    pub(super) probe: Probe,
    /// The paths of the fields that are declared as removed.
    pub(super) removed: &'static [&'static str],
    /// An array of migrations. Its type is erased, because this struct would else need `S: 'static`.
    migrations: &'static dyn Erased,
    as_slice: fn(&dyn Any) -> &[Migration<S>],
    pub(super) has_migrations: bool,
    pub(crate) format: u32,
    pub(crate) is_durable: bool,
    /// Set if the server has a log. Fails if the bytes are not an entry of it.
    pub(crate) check_entry: Option<CheckEntry>,
    pub(crate) view: Option<ViewOf<S>>,
}

/// Fails if the bytes are not an entry of a log.
pub type CheckEntry = fn(&[u8]) -> Result<(), CallError>;

/// See [`codec::encode_to_store`].
type Encode<S> = fn(&S, usize, Option<&StateHasher>) -> Result<Unchecked, CallError>;

/// Returns the view of a state, or why it is bad.
type ViewOf<S> = fn(&S) -> Result<View, String>;

trait Erased: Any + Sync + RefUnwindSafe {}

impl<T: Any + Sync + RefUnwindSafe> Erased for T {}

/// See [`codec::digest`].
pub(super) type Digest<S> = fn(&S, &RandomState) -> Option<u64>;

impl<S: Wire> StateCodec<S> {
    /// Encodes the state in the same way as a message, using the state's `Serialize` and
    /// `Deserialize` implementations.
    pub const SERDE: Self = Self {
        encode: codec::encode_to_store,
        decode: codec::decode_state,
        probe: Probe::of::<S>(),
        removed: &[],
        migrations: &(),
        as_slice: |_| &[],
        has_migrations: false,
        format: 0,
        is_durable: false,
        check_entry: None,
        view: None,
    };

    /// Like [`SERDE`](Self::SERDE), but tags the state with the version number `format`. The
    /// program rejects any state that was written with a higher format number.
    #[must_use]
    pub const fn movable(format: u32) -> Self {
        Self {
            format,
            ..Self::SERDE
        }
    }

    /// Like [`SERDE`](Self::SERDE), but also keeps the state in the node's store, under the
    /// [protocol name](crate::GenServer::protocol), which the server must define. `format` is the
    /// version number of the state's format. The program does not load a state that was stored with
    /// a higher format number.
    #[must_use]
    pub const fn durable(format: u32) -> Self {
        Self {
            is_durable: true,
            ..Self::movable(format)
        }
    }

    /// Declares that the durable state has lost these fields, and that their stored values may be
    /// erased: `StateCodec::durable(0).removed(&["nick", "address.zip"])`. Without this, a program
    /// does not start if it has lost a field and gained one that could hold the same value.
    ///
    /// A path has the stored names of the fields and variants that lead to the field. Lists, maps
    /// and options add nothing to it.
    ///
    /// # Panics
    /// Panics if the codec is not durable. In a const context, the panic becomes a compile error.
    #[must_use]
    pub const fn removed(mut self, paths: &'static [&'static str]) -> Self {
        assert!(
            self.is_durable,
            "only a durable server declares removed fields"
        );
        self.removed = paths;
        self
    }

    /// Sets the [migrations](Migration) that convert the state to and from older formats.
    ///
    /// # Panics
    /// Panics if a migration's format is not older than the current one, if two migrations read the
    /// same format, or if more than one migration writes an older format. In a const context, the
    /// panic becomes a compile error.
    #[must_use]
    pub const fn migrations<const N: usize>(self, migrations: &'static [Migration<S>; N]) -> Self {
        let mut rest = migrations.as_slice();
        while let [first, later @ ..] = rest {
            assert!(
                first.format < self.format,
                "a migration must name an older format: raise the format number of the server"
            );

            let mut others = later;
            while let [other, tail @ ..] = others {
                match (&first.direction, &other.direction) {
                    (Direction::From(_), Direction::From(_)) => assert!(
                        first.format != other.format,
                        "two migrations are from the same format: remove one of them"
                    ),
                    (Direction::To(_), direction) => assert!(
                        matches!(direction, Direction::From(_)),
                        "a state is written in one older format at most: remove a migration"
                    ),
                    (Direction::From(_), Direction::To(_)) => {}
                }
                others = tail;
            }
            rest = later;
        }

        Self {
            migrations,
            has_migrations: N > 0,
            as_slice: |all| {
                all.downcast_ref::<[Migration<S>; N]>()
                    .expect("the array is set together with this function")
            },
            ..self
        }
    }
}

impl<S: HasLog> StateCodec<S> {
    /// Enables the [log](HasLog) of a durable server: `StateCodec::durable(0).with_log()`.
    ///
    /// # Panics
    /// Panics if the codec is not durable. In a const context, the panic becomes a compile error.
    #[must_use]
    pub const fn with_log(mut self) -> Self {
        assert!(self.is_durable, "only a durable server has a log");
        self.check_entry = Some(|data| codec::decode_state::<S::Entry>(data).map(drop));
        self
    }
}

impl<S: HasView> StateCodec<S> {
    /// Enables the [view](HasView) of a durable server: `StateCodec::durable(0).with_view()`.
    ///
    /// # Panics
    /// Panics if the codec is not durable. In a const context, the panic becomes a compile error.
    #[must_use]
    pub const fn with_view(mut self) -> Self {
        assert!(self.is_durable, "only a durable server has a view");
        self.view = Some(view_of::<S>);
        self
    }
}

impl<S> StateCodec<S> {
    pub(super) fn all_migrations(&self) -> &'static [Migration<S>] {
        (self.as_slice)(self.migrations)
    }
}

impl<S> fmt::Debug for StateCodec<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StateCodec")
    }
}
