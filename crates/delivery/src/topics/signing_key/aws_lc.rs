//! RSA from AWS-LC, whose private-key operation is blinded and runs in constant time.
//!
//! Signature version 1 of SNS needs SHA-1, with which neither `ring` nor `aws-lc-rs` signs, so this calls the C API.

#![expect(
    unsafe_code,
    reason = "no safe binding of AWS-LC signs with SHA-1 and builds without libclang"
)]

use std::ffi::{c_int, c_uint};
use std::ptr::{self, NonNull};

use aws_lc_sys as sys;
use sha1::{Digest, Sha1};
use sha2::Sha256;

/// The size of AWS's keys.
const KEY_BITS: c_int = 2_048;

/// A PKCS #1 v1.5 signature, which is as long as the modulus.
type Signature = [u8; KEY_BITS as usize / 8];

/// Owns a key of [`KEY_BITS`] bits, which never changes after its generation.
pub(super) struct RsaKey(NonNull<sys::RSA>);

// SAFETY: a key is not tied to the thread that created it.
unsafe impl Send for RsaKey {}
// SAFETY: `rsa.h` allows concurrent signing and encoding, and nothing else is called through a shared reference.
unsafe impl Sync for RsaKey {}

impl RsaKey {
    pub(super) fn generate() -> Self {
        sys::init();
        // SAFETY: the function has no preconditions.
        let key = Self(NonNull::new(unsafe { sys::RSA_new() }).expect("out of memory"));
        // SAFETY: the key is allocated and not yet shared, and the callback is optional.
        let status =
            unsafe { sys::RSA_generate_key_fips(key.0.as_ptr(), KEY_BITS, ptr::null_mut()) };
        assert_eq!(status, 1, "the key size is valid");
        key
    }

    /// The DER encoding of PKCS #1's `RSAPublicKey`.
    pub(super) fn public_key(&self) -> Vec<u8> {
        // SAFETY: the key is valid. Without an output, the function only returns the length.
        let length = unsafe { sys::i2d_RSAPublicKey(self.0.as_ptr(), ptr::null_mut()) };
        let mut der = vec![0; usize::try_from(length).expect("a generated key can be encoded")];
        // SAFETY: the key is unchanged, so the function writes as many bytes as `der` has.
        let written = unsafe { sys::i2d_RSAPublicKey(self.0.as_ptr(), &mut der.as_mut_ptr()) };
        assert_eq!(written, length, "a generated key can be encoded");
        der
    }

    pub(super) fn sign_with_sha1(&self, text: &[u8]) -> Signature {
        self.sign_digest(sys::NID_sha1, &Sha1::digest(text))
    }

    pub(super) fn sign_with_sha256(&self, text: &[u8]) -> Signature {
        self.sign_digest(sys::NID_sha256, &Sha256::digest(text))
    }

    fn sign_digest(&self, algorithm: c_int, digest: &[u8]) -> Signature {
        let mut signature = [0; size_of::<Signature>()];
        let mut length: c_uint = 0;
        // SAFETY: the key and the digest are valid, and the function writes at most the modulus's length.
        let status = unsafe {
            sys::RSA_sign(
                algorithm,
                digest.as_ptr(),
                digest.len(),
                signature.as_mut_ptr(),
                &mut length,
                self.0.as_ptr(),
            )
        };
        assert_eq!(status, 1, "the digest matches its algorithm");
        signature
    }
}

impl Drop for RsaKey {
    fn drop(&mut self) {
        // SAFETY: this is the only owner. The library overwrites the memory before it frees it.
        unsafe { sys::RSA_free(self.0.as_ptr()) }
    }
}
