//! Adds names to a generated certificate without changing its CA.

use super::bundle::Bundle;
use crate::generate::{CA_KEY, Data, issue};
use rcgen::KeyPair;
use rustls::client::verify_server_name;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use std::time::Duration;

/// The names for which the certificate is not valid.
pub fn missing<'a>(bundle: &Bundle, names: &'a [String]) -> Vec<&'a str> {
    let names = names.iter().map(String::as_str);
    names.filter(|name| lacks(bundle, name)).collect()
}

fn lacks(bundle: &Bundle, name: &str) -> bool {
    let host = ServerName::try_from(name.replacen('*', "any-host", 1));
    match (ParsedCertificate::try_from(&bundle.chain[0]), host) {
        (Ok(leaf), Ok(host)) => verify_server_name(&leaf, &host).is_err(),
        _ => false,
    }
}

/// Distinguishes the certificates that any release has generated from one that an operator has stored in their Secret.
pub fn is_generated(bundle: &Bundle) -> bool {
    let is_ours = |ca: &CertificateDer<'_>| String::from_utf8_lossy(ca).contains("hikyaku");
    bundle.authorities.iter().all(is_ours) && !lacks(bundle, "localhost")
}

/// The bundle with a certificate for `names`; `None` unless `data` has the key of one of its CAs.
///
/// The validity stays, so that the certificate is renewed before its CA expires.
pub fn reissue(bundle: &Bundle, data: &Data, names: &[String]) -> Option<Bundle> {
    let ca_key = KeyPair::from_pem(str::from_utf8(data.get(CA_KEY)?).ok()?).ok()?;
    let validity = bundle.validity()?;
    let [from, until] =
        [validity.from, validity.until].map(|at| Duration::from_secs(at.unix_seconds()));
    let [leaf, key] = issue(&ca_key, names, &(from..until)).ok()?;
    let reissued = Bundle {
        authorities: bundle.authorities.clone(),
        chain: vec![CertificateDer::from_pem_slice(leaf.as_bytes()).ok()?],
        key: key.into_bytes(),
    };
    let is_trusted = reissued
        .verify(&[], UnixTime::since_unix_epoch(from))
        .is_ok();
    (is_trusted && missing(&reissued, names).is_empty()).then_some(reissued)
}
