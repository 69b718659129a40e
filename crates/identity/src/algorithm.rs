//! The signature algorithms of tokens (RFC 7518 and 8037). Only asymmetric ones are accepted.

use aws_lc_rs::signature::{self as verifiers, RsaParameters, VerificationAlgorithm};

/// An algorithm, with the kind of key that it needs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Algorithm {
    /// The value of `alg`.
    pub name: &'static str,
    pub scheme: Scheme,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Scheme {
    Rsa(&'static RsaParameters),
    Curve {
        /// The value of `crv`.
        curve: &'static str,
        coordinate_bytes: usize,
        verifier: &'static dyn VerificationAlgorithm,
    },
}

const fn rsa(name: &'static str, parameters: &'static RsaParameters) -> Algorithm {
    Algorithm {
        name,
        scheme: Scheme::Rsa(parameters),
    }
}

const fn on_curve(
    name: &'static str,
    curve: &'static str,
    coordinate_bytes: usize,
    verifier: &'static dyn VerificationAlgorithm,
) -> Algorithm {
    Algorithm {
        name,
        scheme: Scheme::Curve {
            curve,
            coordinate_bytes,
            verifier,
        },
    }
}

pub(crate) static ALGORITHMS: [Algorithm; 10] = [
    rsa("RS256", &verifiers::RSA_PKCS1_2048_8192_SHA256),
    rsa("RS384", &verifiers::RSA_PKCS1_2048_8192_SHA384),
    rsa("RS512", &verifiers::RSA_PKCS1_2048_8192_SHA512),
    rsa("PS256", &verifiers::RSA_PSS_2048_8192_SHA256),
    rsa("PS384", &verifiers::RSA_PSS_2048_8192_SHA384),
    rsa("PS512", &verifiers::RSA_PSS_2048_8192_SHA512),
    on_curve("ES256", "P-256", 32, &verifiers::ECDSA_P256_SHA256_FIXED),
    on_curve("ES384", "P-384", 48, &verifiers::ECDSA_P384_SHA384_FIXED),
    on_curve("ES512", "P-521", 66, &verifiers::ECDSA_P521_SHA512_FIXED),
    on_curve("EdDSA", "Ed25519", 32, &verifiers::ED25519),
];

impl Algorithm {
    pub fn from_name(name: &str) -> Option<Self> {
        ALGORITHMS
            .into_iter()
            .find(|algorithm| algorithm.name == name)
    }

    /// The `kty` and `crv` of its keys.
    pub fn key_type(self) -> (&'static str, Option<&'static str>) {
        match self.scheme {
            Scheme::Rsa(_) => ("RSA", None),
            Scheme::Curve {
                curve: "Ed25519", ..
            } => ("OKP", Some("Ed25519")),
            Scheme::Curve { curve, .. } => ("EC", Some(curve)),
        }
    }
}
