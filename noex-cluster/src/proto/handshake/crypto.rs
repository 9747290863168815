//! Pure: the cryptography for `snow`, the crate that implements the Noise protocol. X25519 comes
//! from `curve25519-dalek`, which supports static keys, and everything else from `ring`.

use curve25519_dalek::MontgomeryPoint;
use snow::Error;
use snow::params::{CipherChoice, DHChoice, HashChoice};
use snow::resolvers::{CryptoResolver, RingResolver};
use snow::types::{Cipher, Dh, Hash, Random};
use zeroize::Zeroizing;

/// The handshake, in the notation of the Noise Protocol Framework.
pub(crate) const PATTERN: &str = "Noise_XXpsk0_25519_AESGCM_SHA256";

const KEY_SIZE: usize = 32;

/// Provides snow with the cryptographic primitives of [`PATTERN`].
pub(crate) struct Crypto;

impl CryptoResolver for Crypto {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        RingResolver.resolve_rng()
    }

    fn resolve_dh(&self, choice: &DHChoice) -> Option<Box<dyn Dh>> {
        if *choice == DHChoice::Curve25519 {
            Some(Box::new(X25519::default()))
        } else {
            None
        }
    }

    fn resolve_hash(&self, choice: &HashChoice) -> Option<Box<dyn Hash>> {
        RingResolver.resolve_hash(choice)
    }

    fn resolve_cipher(&self, choice: &CipherChoice) -> Option<Box<dyn Cipher>> {
        RingResolver.resolve_cipher(choice)
    }
}

/// A key pair for the Diffie-Hellman function of RFC 7748.
#[derive(Default)]
struct X25519 {
    private: Zeroizing<[u8; KEY_SIZE]>,
    public: [u8; KEY_SIZE],
}

impl X25519 {
    fn derive_public(&mut self) {
        self.public = MontgomeryPoint::mul_base_clamped(*self.private).to_bytes();
    }
}

impl Dh for X25519 {
    fn name(&self) -> &'static str {
        "25519"
    }

    fn pub_len(&self) -> usize {
        KEY_SIZE
    }

    fn priv_len(&self) -> usize {
        KEY_SIZE
    }

    fn set(&mut self, private: &[u8]) {
        self.private.copy_from_slice(private);
        self.derive_public();
    }

    fn generate(&mut self, rng: &mut dyn Random) -> Result<(), Error> {
        rng.try_fill_bytes(&mut *self.private)?;
        self.derive_public();
        Ok(())
    }

    fn pubkey(&self) -> &[u8] {
        &self.public
    }

    fn privkey(&self) -> &[u8] {
        &*self.private
    }

    fn dh(&self, public: &[u8], out: &mut [u8]) -> Result<(), Error> {
        // snow's buffers are sized for the largest key of any algorithm, so only use the first 32
        // bytes.
        let public = public.first_chunk().ok_or(Error::Dh)?;
        let shared = MontgomeryPoint(*public).mul_clamped(*self.private);
        out[..KEY_SIZE].copy_from_slice(shared.as_bytes());
        Ok(())
    }
}
