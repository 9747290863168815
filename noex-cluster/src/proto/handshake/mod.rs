//! Pure: the handshake, in which two nodes prove that they know the cluster secret and agree on
//! keys.
//!
//! The protocol is `Noise_XXpsk0_25519_AESGCM_SHA256` of the Noise Protocol Framework (revision
//! 34). The pre-shared key is mixed in before the first message, so a node without the secret gets
//! no answer. The traffic keys are derived from ephemeral keys, so a secret that leaks later does
//! not decrypt recorded traffic. We add a plaintext preamble before the first message, by which
//! connections of other programs are recognised at once. Message 1 has no payload, messages 2 and 3
//! carry a [`Hello`] each.
//!
//! On the wire, a connection starts with `NOEX` and the version of the handshake. Three messages
//! follow, each after its length in two bytes. [`Dialling`] and [`Accepting`] return the bytes to
//! write. [`take_first`], [`take_second`] and [`take_third`] split the received bytes into
//! messages. An acceptor that does not support the dialler's version answers with the versions that
//! it supports, and closes the connection.
//!
//! One thing is not pure: snow takes the ephemeral keys from the random number generator of the
//! operating system, because no other code may choose or see them.

mod supported_versions;
mod preamble;
mod first_messages;
mod hello;
mod crypto;
mod noise;
mod dialling;
mod accepting;
mod channel;
mod error;
mod transcripts;
#[cfg(test)]
mod tests;

pub(crate) use accepting::{Accepted, Accepting};
pub(crate) use channel::{Channel, Opener, RecordError, Sealer};
pub(crate) use crypto::{Crypto, PATTERN};
pub(crate) use dialling::{Dialled, Dialling, InvalidSecondMessage};
pub(crate) use error::HandshakeError;
pub(crate) use first_messages::FirstMessages;
pub(crate) use hello::{Hello, Purpose};
pub(crate) use preamble::{FirstMessage, take_first, take_second, take_third, version_refusal};
pub use supported_versions::NextVersion;
pub(crate) use supported_versions::SupportedVersions;
