//! Chooses the format in which a state is written, and the type with which it is read.
//!
//! To decide whether a state fits the old format, noex compares values, and ignores the order in
//! maps and hash sets. The bytes can't show that, because sets and lists have the same encoding.
//! Changes are detected in the state's own encoding, because a migration that builds a new map
//! would cause a write after every handler.
//!
//! A row that moves to a higher format and contains nothing unknown is rewritten from the loaded
//! state. With an old name, it would be lost when the `alias` is removed.
//!
//! An operator does not switch the format for the whole cluster, because until the switch, a state
//! that does not fit the old format could not be stored.

use std::any::{Any, TypeId};
use std::hash::RandomState;

use bytes::Bytes;
use noex_core::codec::{MISSING_FIELD_ADVICE, StateHasher, Unchecked};
use noex_core::effects::discarding;
use noex_core::process::{Contained, catch};
use noex_core::sorted::SortedSet;
use noex_core::{CallError, Panic, report};
use parking_lot::Mutex;

use super::StateCodec;
use super::migration::{Direction, Downgrade, Upgrade};
use crate::GenServer;
use crate::durable::View;
use crate::hosting::moving::cause_of;

/// The maximum size of the encoded state of a durable server.
const STATE_SIZE_MAX: usize = 1 << 20;

/// No node accepts a larger state of a server that moves.
const MOVING_SIZE_MAX: usize = 1 << 30;

/// The servers that have logged a failure of their migration to an older format. It can fail at each
/// write.
static WARNED: Mutex<SortedSet<TypeId>> = Mutex::new(SortedSet::new());

/// A state as bytes, with the number of its format.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs, reason = "it is a plain pair")]
pub struct EncodedState {
    /// The format number.
    pub format: u32,
    /// The encoded value.
    pub data: Bytes,
}

/// Returns the format number that `S` declares.
#[must_use]
pub const fn own_format<S: GenServer>() -> u32 {
    const {
        match S::STATE_CODEC {
            Some(codec) => codec.format,
            None => 0,
        }
    }
}

/// In a `const` block, this keeps the code for migrations out of the programs that have none.
pub(super) const fn has_migrations<S: GenServer>() -> bool {
    matches!(S::STATE_CODEC, Some(codec) if codec.has_migrations)
}

/// Returns the format in which an `S` is written if that loses nothing.
#[must_use]
pub fn written_format<S: GenServer>() -> u32 {
    if const { has_migrations::<S>() }
        && let Some((format, _)) = downgrade::<S>()
    {
        return format;
    }
    own_format::<S>()
}

/// Decodes a state of any format. One that is newer than the program is tried as an `S`.
///
/// # Errors
/// [`CallError::Codec`] if the bytes are not of their type, if the migration panics, or if an `S`
/// has no codec.
pub fn decode<S: GenServer>(format: u32, data: &[u8]) -> Result<Box<S>, CallError> {
    if const { has_migrations::<S>() }
        && let Some(decoded) = decode_old(format, data)
    {
        return decoded;
    }
    let Some(codec) = &S::STATE_CODEC else {
        return Err(not_movable());
    };
    match (codec.decode)(data) {
        Ok(state) => Ok(Box::new(state)),
        Err(error) => Err(undecodable(format, codec.format, error)),
    }
}

/// Decodes a state with the migration for its format, if there is one.
fn decode_old<S: GenServer>(format: u32, data: &[u8]) -> Option<Result<Box<S>, CallError>> {
    let (_, upgrade) = upgrade::<S>(format)?;
    Some(match catch(|| (upgrade.decode)(data)) {
        Ok(decoded) => decoded.map(Box::new),
        Err(panic) => Err(panicked(&panic)),
    })
}

/// Encodes a state in the older format of its migration if that loses nothing, and else in its own.
///
/// # Errors
/// [`CallError::Codec`] if the state can't be encoded, [`CallError::TooLarge`] if it can't move.
pub fn encode<S: GenServer>(state: &S) -> Result<EncodedState, CallError> {
    match state.encode_within(MOVING_SIZE_MAX, None) {
        Ok(own) => Ok(choose_format(state, own.into_bytes())),
        Err(error) => Err(error),
    }
}

/// Like [`decode`], but refuses a newer format.
///
/// # Errors
/// The same as [`decode`].
pub fn decode_known<S: GenServer>(format: u32, data: &[u8]) -> Result<Box<S>, CallError> {
    match check_known(format, own_format::<S>()) {
        Ok(()) => decode(format, data),
        Err(error) => Err(error),
    }
}

/// Fails if `format` is newer than the `own` format of the program.
pub(super) fn check_known(format: u32, own: u32) -> Result<(), CallError> {
    if format > own {
        let formats = describe(format, own);
        return Err(CallError::Codec(format!("it {formats}").into()));
    }
    Ok(())
}

/// Returns the part of an error message that names both formats.
#[must_use]
pub fn describe_formats<S: GenServer>(format: u32) -> String {
    describe(format, own_format::<S>())
}

fn describe(format: u32, own: u32) -> String {
    format!("has format {format}, but this program has format {own}")
}

/// Checks the size of the state of a durable server, in its own format.
///
/// # Errors
/// The cause, if the state is too large.
pub fn check_size(own: &[u8]) -> Result<(), String> {
    match own.len() {
        ..=STATE_SIZE_MAX => Ok(()),
        size => Err(too_large(size)),
    }
}

fn too_large(size: usize) -> String {
    format!("it has at least {size} bytes, and the limit is 1 MiB; split it into several entities")
}

/// The state of a durable server, independent of its type.
pub trait Storable: Any + Send {
    /// Encodes the state in its own format, in at most `limit` bytes.
    ///
    /// # Errors
    /// [`CallError::TooLarge`] or [`CallError::Codec`] if that fails.
    fn encode_within(
        &self,
        limit: usize,
        hasher: Option<&StateHasher>,
    ) -> Result<Unchecked, CallError>;

    /// Returns what is stored for the result of `encode_within`.
    ///
    /// # Errors
    /// [`CallError::Codec`] if it could not be loaded again.
    fn to_store(&self, own: Unchecked) -> Result<EncodedState, CallError>;

    /// See [`encode`].
    ///
    /// # Errors
    /// [`CallError::Codec`] if the state can't be encoded.
    fn in_written_format(&self) -> Result<EncodedState, CallError>;

    /// Returns the view, or why it is bad, if the server has one.
    fn stored_view(&self) -> Option<Result<View, String>>;
}

impl dyn Storable {
    /// Encodes the state in its own format, whatever its size. A state must load even if a
    /// migration makes it too large.
    ///
    /// # Errors
    /// [`CallError::Codec`] if that fails.
    pub fn encode(&self) -> Result<Bytes, CallError> {
        self.encode_within(usize::MAX, None)
            .map(Unchecked::into_bytes)
    }

    /// Encodes the state in its own format, for a commit.
    ///
    /// # Errors
    /// The cause, if the state is too large or can't be encoded.
    pub fn encode_for_commit(&self, hasher: &StateHasher) -> Result<Unchecked, String> {
        match self.encode_within(STATE_SIZE_MAX, Some(hasher)) {
            Ok(own) => Ok(own),
            Err(CallError::TooLarge { size, .. }) => Err(too_large(size)),
            Err(error) => Err(cause_of(&error)),
        }
    }
}

impl<S: GenServer> Storable for S {
    fn stored_view(&self) -> Option<Result<View, String>> {
        match S::STATE_CODEC {
            Some(StateCodec {
                view: Some(view), ..
            }) => Some(view(self)),
            _ => None,
        }
    }

    fn in_written_format(&self) -> Result<EncodedState, CallError> {
        encode(self)
    }

    fn encode_within(
        &self,
        limit: usize,
        hasher: Option<&StateHasher>,
    ) -> Result<Unchecked, CallError> {
        match S::STATE_CODEC {
            Some(codec) => (codec.encode)(self, limit, hasher),
            None => Err(not_movable()),
        }
    }

    fn to_store(&self, own: Unchecked) -> Result<EncodedState, CallError> {
        // A state in an older format is decoded before that format is chosen.
        if const { has_migrations::<S>() }
            && let Some(older) = in_older_format(self, own.bytes())
        {
            return Ok(older);
        }
        checked(own, const { own_format::<S>() })
    }
}

fn checked(own: Unchecked, format: u32) -> Result<EncodedState, CallError> {
    let data = own.check()?;
    Ok(EncodedState { format, data })
}

/// Like [`encode`], for a state that is already encoded in its `own` format.
pub(super) fn choose_format<S: GenServer>(state: &S, own: Bytes) -> EncodedState {
    if const { has_migrations::<S>() }
        && let Some(older) = in_older_format(state, &own)
    {
        return older;
    }
    EncodedState {
        format: const { own_format::<S>() },
        data: own,
    }
}

fn in_older_format<S: GenServer>(state: &S, own: &[u8]) -> Option<EncodedState> {
    let (format, downgrade) = downgrade::<S>()?;
    match on_trial(|| without_loss(state, own, format, downgrade)) {
        Ok(data) => Some(EncodedState {
            format,
            data: data?,
        }),
        Err(error) => {
            report_failed_downgrade::<S>(format, &error);
            None
        }
    }
}

fn report_failed_downgrade<S: GenServer>(format: u32, error: &CallError) {
    let is_first = WARNED.lock().insert(TypeId::of::<S>());
    if is_first {
        report!(
            warn,
            EventKind::DowngradeFailed,
            server = S::protocol(),
            format,
            error = cause_of(error),
            "migration failed: writing the state in the newer format, which older programs \
             can't load; further failures of this server are not logged"
        );
    }
}

/// Returns the state in an older format, if it comes back from that.
fn without_loss<S: GenServer>(
    state: &S,
    own: &[u8],
    format: u32,
    downgrade: &Downgrade<S>,
) -> Result<Option<Bytes>, CallError> {
    let data = (downgrade.encode)(state)?;
    if is_durable_and_too_large::<S>(&data) {
        return Ok(None);
    }
    let key = RandomState::new();
    let digest_after = |format, data: &[u8]| {
        let copy = Contained::new(decode::<S>(format, data)?);
        Ok::<_, CallError>((downgrade.digest)(&copy, &key))
    };
    let back = digest_after(format, &data)?;
    // What does not come back from its own format either, such as a field with
    // `skip_deserializing`, is no loss.
    let is_same = back.is_some()
        && (back == (downgrade.digest)(state, &key)
            || back == digest_after(own_format::<S>(), own)?);
    if is_same { Ok(Some(data)) } else { Ok(None) }
}

fn is_durable_and_too_large<S: GenServer>(data: &[u8]) -> bool {
    S::STATE_CODEC.is_some_and(|codec| codec.is_durable) && data.len() > STATE_SIZE_MAX
}

/// Runs code of the user on copies of a state. A durable server does not send what they cast.
///
/// # Errors
/// The panic of `work`.
pub fn contained<T>(work: impl FnOnce() -> T) -> Result<T, Panic> {
    discarding(|| catch(work))
}

/// Like [`contained`], for code that may run a migration.
pub(super) fn on_trial<T>(work: impl FnOnce() -> Result<T, CallError>) -> Result<T, CallError> {
    contained(work).map_err(|panic| panicked(&panic))?
}

/// Returns the migration that reads `format`, with the format that it names.
pub(super) fn upgrade<S: GenServer>(format: u32) -> Option<(u32, &'static Upgrade<S>)> {
    S::STATE_CODEC?
        .all_migrations()
        .iter()
        .filter_map(|migration| match &migration.direction {
            Direction::From(upgrade) if migration.format >= format => {
                Some((migration.format, upgrade))
            }
            Direction::From(_) | Direction::To(_) => None,
        })
        .min_by_key(|(format, _)| *format)
}

pub(super) fn downgrade<S: GenServer>() -> Option<(u32, &'static Downgrade<S>)> {
    S::STATE_CODEC?
        .all_migrations()
        .iter()
        .find_map(|migration| match &migration.direction {
            Direction::To(downgrade) => Some((migration.format, downgrade)),
            Direction::From(_) => None,
        })
}

fn not_movable() -> CallError {
    CallError::Codec("the server is not movable".into())
}

fn panicked(panic: &Panic) -> CallError {
    CallError::Codec(format!("the migration {panic}").into())
}

/// For a state that is older than the `own` format, replaces the advice for a missing field: a
/// default would hide that the old value is not converted.
fn undecodable(format: u32, own: u32, error: CallError) -> CallError {
    if format >= own {
        return error;
    }
    let cause = cause_of(&error);
    let cause = cause.trim_end_matches(MISSING_FIELD_ADVICE);
    let advice = format!("this program has no `#[migrate(from = {format})]`");
    CallError::Codec(format!("{cause}; {advice}").into())
}
