//! Pure: `Channel`, the encrypted stream after the handshake, split into records.
//!
//! A record consists of its length in two bytes and up to 65,535 bytes of ciphertext. Its number is
//! not sent, because both ends count the records. So a record can't be decrypted if it was changed,
//! replayed or reordered, or if one before it was lost.
//!
//! An empty record announces that all records after it use the next key, which is derived from the
//! current one by Noise's `REKEY` (section 4.2). The record numbers start at 0 again. The sender
//! decides when to change the key, and the receiver refuses a key that was used for far too long.
//! So no number is used twice with the same key, and a leaked key decrypts neither data that was
//! sent under former keys nor the other direction.
//!
//! A new handshake within a session would protect it again after its keys have leaked, but both
//! sides would have to agree on one moment in both directions.

use std::fmt;
use std::time::{Duration, Instant};

use bytes::{Buf, BufMut, BytesMut};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, Tag, UnboundKey};
use snow::HandshakeState;
use thiserror::Error;
use zeroize::Zeroizing;

use super::noise::Side;
use crate::proto::wire::put_large;

/// The size of a record's authentication tag.
const TAG_SIZE: usize = 16;
/// The maximum size of the plaintext in one record. Noise allows 65,535 bytes including the tag.
const PLAIN_SIZE_MAX: usize = 65_535 - TAG_SIZE;
/// The size of a record's length field.
const LENGTH_SIZE: usize = 2;

/// How many bytes a key may encrypt, and for how long it may be used, before it is replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct KeyLife {
    pub(super) size: u64,
    pub(super) time: Duration,
}

/// The limits for the use of a key, as recommended for SSH (RFC 4253, section 9). A record has at
/// least 18 bytes, so a key encrypts fewer than 2^26 records. AES-GCM allows 2^32.
pub(super) const KEY_LIFE: KeyLife = KeyLife {
    size: 1 << 30,
    time: Duration::from_hours(1),
};

/// The factor by which the peer may exceed a key's size limit before its records are refused. The
/// margin is needed because the sender decides when to change the key.
const PEER_TOLERANCE: u64 = 2;

/// Both directions of an encrypted stream. They are independent, so the reader and the writer can
/// own one each.
#[derive(Debug)]
pub(crate) struct Channel {
    /// Encrypts what this node sends.
    pub(crate) sealer: Sealer,
    /// Decrypts what this node receives.
    pub(crate) opener: Opener,
}

/// Encrypts what this node sends.
#[derive(Debug)]
pub(crate) struct Sealer {
    key: Key,
    life: KeyLife,
    /// When the key was first used.
    used_since: Option<Instant>,
}

/// Decrypts what this node receives.
#[derive(Debug)]
pub(crate) struct Opener {
    key: Key,
    life: KeyLife,
}

/// A key, and how much it has been used.
struct Key {
    cipher: Box<LessSafeKey>,
    records: u64,
    size: u64,
}

/// A record can't be decrypted. The connection must be closed, because nothing after it can be
/// trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub(crate) enum RecordError {
    /// The record is shorter than its authentication tag.
    #[error("record of {0} bytes is too short")]
    Short(usize),
    /// The record was changed, replayed, reordered or forged.
    #[error("record is not authentic: it was changed, replayed, reordered or forged")]
    Forged,
    /// The peer should have changed its key much earlier.
    #[error("the peer did not change its encryption key in time")]
    Overused,
}

impl Channel {
    /// Creates the channel from this side's state of a finished handshake.
    pub(super) fn new(mut state: HandshakeState, side: Side) -> Self {
        let (dialler, acceptor) = state.dangerously_get_raw_split();
        let dialler = Zeroizing::new(dialler);
        let acceptor = Zeroizing::new(acceptor);
        let (own, peer) = match side {
            Side::Dialler => (dialler, acceptor),
            Side::Acceptor => (acceptor, dialler),
        };
        Self {
            sealer: Sealer {
                key: Key::new(&own),
                life: KEY_LIFE,
                used_since: None,
            },
            opener: Opener {
                key: Key::new(&peer),
                life: KEY_LIFE,
            },
        }
    }

    /// Replaces the limits for the use of keys.
    #[cfg(test)]
    pub(super) fn with_life(mut self, life: KeyLife) -> Self {
        self.sealer.life = life;
        self.opener.life = life;
        self
    }
}

impl Sealer {
    /// Appends `plain` to `out`, and encrypts it there. Changes the key when that is due.
    pub(crate) fn seal(&mut self, mut plain: impl Buf, now: Instant, out: &mut BytesMut) {
        while plain.has_remaining() {
            if self.is_key_due(now) {
                self.put_record(&[][..], out);
                self.key.change();
                self.used_since = Some(now);
            }
            self.put_record((&mut plain).take(PLAIN_SIZE_MAX), out);
        }
    }

    fn is_key_due(&mut self, now: Instant) -> bool {
        let since = *self.used_since.get_or_insert(now);
        self.key.size >= self.life.size || now.saturating_duration_since(since) >= self.life.time
    }

    fn put_record(&mut self, plain: impl Buf, out: &mut BytesMut) {
        let size = plain.remaining() + TAG_SIZE;
        out.reserve(LENGTH_SIZE + size);
        out.put_u16(u16::try_from(size).expect("the plaintext leaves room for the tag"));
        let start = out.len();
        put_large(out, plain);
        let tag = self.key.encrypt(self.key.records, &mut out[start..]);
        out.put_slice(tag.as_ref());
        self.key.count(size);
    }
}

impl Opener {
    /// Decrypts the first record of `wire` in place, and moves its plaintext to the end of `plain`.
    /// That needs no copy if `plain` is empty. Returns whether there was a complete record.
    ///
    /// # Errors
    /// [`RecordError`] if the record is invalid. The connection must be closed.
    pub(crate) fn open(
        &mut self,
        wire: &mut BytesMut,
        plain: &mut BytesMut,
    ) -> Result<bool, RecordError> {
        let Some(length) = wire.first_chunk::<LENGTH_SIZE>() else {
            return Ok(false);
        };
        let size = usize::from(u16::from_be_bytes(*length));
        if size < TAG_SIZE {
            return Err(RecordError::Short(size));
        }
        if wire.len() < LENGTH_SIZE + size {
            return Ok(false);
        }
        wire.advance(LENGTH_SIZE);
        let mut record = wire.split_to(size);
        self.open_record(&mut record)?;
        record.truncate(size - TAG_SIZE);
        plain.unsplit(record);
        Ok(true)
    }

    fn open_record(&mut self, record: &mut [u8]) -> Result<(), RecordError> {
        let key = &mut self.key;
        if key.size > self.life.size.saturating_mul(PEER_TOLERANCE) {
            return Err(RecordError::Overused);
        }
        match key
            .cipher
            .open_in_place(nonce(key.records), Aad::empty(), record)
        {
            Ok([]) => key.change(),
            Ok(_) => key.count(record.len()),
            Err(_one_cause_only) => return Err(RecordError::Forged),
        }
        Ok(())
    }
}

impl Key {
    fn new(bytes: &[u8; 32]) -> Self {
        let key = UnboundKey::new(&AES_256_GCM, bytes).expect("the key has the right size");
        Self {
            cipher: Box::new(LessSafeKey::new(key)),
            records: 0,
            size: 0,
        }
    }

    /// Counts a record that was encrypted or decrypted.
    fn count(&mut self, size: usize) {
        self.records += 1;
        self.size += u64::try_from(LENGTH_SIZE + size).expect("records are short");
    }

    /// Replaces this key by the next one.
    fn change(&mut self) {
        let mut next = Zeroizing::new([0; 32]);
        let _tag = self.encrypt(u64::MAX, &mut *next);
        *self = Self::new(&next);
    }

    fn encrypt(&self, number: u64, bytes: &mut [u8]) -> Tag {
        self.cipher
            .seal_in_place_separate_tag(nonce(number), Aad::empty(), bytes)
            .expect("records are short")
    }
}

/// Returns the nonce of a record, as Noise defines it for AES-GCM (section 12.4).
fn nonce(number: u64) -> Nonce {
    let mut bytes = [0; 12];
    bytes[4..].copy_from_slice(&number.to_be_bytes());
    Nonce::assume_unique_for_key(bytes)
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Key")
            .field("records", &self.records)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use snow::params::CipherChoice;
    use snow::resolvers::{CryptoResolver, RingResolver};

    use super::*;

    #[test]
    fn nonces_and_later_keys_are_those_of_snow() {
        let mut key = Key::new(&[7; 32]);
        let mut snow = RingResolver.resolve_cipher(&CipherChoice::AESGCM).unwrap();
        snow.set(&[7; 32]);
        for number in [0, 1, 300] {
            let mut ours = *b"text";
            let mut theirs = [0; 4 + TAG_SIZE];
            snow.encrypt(number, &[], &ours, &mut theirs);
            let tag = key.encrypt(number, &mut ours);
            assert_eq!([&ours, tag.as_ref()].concat(), theirs);
            key.change();
            snow.rekey();
        }
    }
}
