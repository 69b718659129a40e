//! Sessions are not stored: a session token is the session, encrypted with the sealing key.
//!
//! A token is the base64url of the sealing key's number and the ciphertext, which also authenticates the access key id.
//! The plaintext is the numbers of [`Session`] in big-endian order, followed by its texts, one per line. Tokens outlive a
//! rolling upgrade, so another layout needs another sealing label.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hikyaku_metadata::{
    IamRoleKey, IamRoleRecord, IssuerRecord, SealedSecret, SealingKeys, StaysSealed, TenantId,
};
use zeroize::Zeroizing;

use crate::trust::check_subject;

/// How the access key ids of sessions begin, as in AWS.
pub const SESSION_KEY_PREFIX: &str = "ASIA";

/// The temporary credentials of an assumed role.
#[derive(Clone, PartialEq, Eq)]
pub struct Session {
    /// The cluster that issued it. A restored copy has the same sealing key, but another id.
    pub cluster: u128,
    /// The role's unique id.
    pub role_id: u128,
    /// The issuer's unique id.
    pub issuer_id: u128,
    /// The role's generation.
    pub generation: u64,
    /// When it began, in seconds since the epoch.
    pub issued_at_s: u64,
    /// When it ends, in seconds since the epoch.
    pub expires_at_s: u64,
    /// The role's tenant and name.
    pub role: IamRoleKey,
    /// The `RoleSessionName`, which the client chose.
    pub name: String,
    /// The secret access key.
    pub secret: Zeroizing<String>,
    /// The subject of the token that was exchanged.
    pub subject: String,
}

impl Session {
    /// The session token for this access key id.
    pub fn seal(&self, keys: &SealingKeys, access_key_id: &str) -> String {
        let texts = [
            &*self.role.name,
            &*self.name,
            &**self.secret,
            &*self.subject,
        ];
        let texts = Zeroizing::new(texts.join("\n"));
        let ids = [self.cluster, self.role_id, self.issuer_id].map(u128::to_be_bytes);
        let tenant = self.role.tenant.number();
        let numbers =
            [self.generation, self.issued_at_s, self.expires_at_s, tenant].map(u64::to_be_bytes);
        let state =
            Zeroizing::new([ids.as_flattened(), numbers.as_flattened(), texts.as_bytes()].concat());
        let sealed = keys.seal_session(access_key_id, &state);
        URL_SAFE_NO_PAD.encode([&sealed.key.to_be_bytes()[..], &sealed.bytes[..]].concat())
    }

    /// Decrypts the session token of an access key id. The session may have ended.
    pub fn open(token: &str, access_key_id: &str, keys: &SealingKeys) -> Result<Self, StaysSealed> {
        let sealed = decode_token(token).ok_or(StaysSealed::Damaged)?;
        Self::decode(&keys.open_session(access_key_id, &sealed)?).ok_or(StaysSealed::Damaged)
    }

    /// The number of the sealing key that a token names.
    pub fn sealing_key_of(token: &str) -> Option<u32> {
        decode_token(token).map(|sealed| sealed.key)
    }

    /// Whether the current records of its role, and of the issuer that the role names, still allow it.
    pub fn is_allowed_by(&self, role: &IamRoleRecord, issuer: &IssuerRecord) -> bool {
        (role.id, role.generation, issuer.id) == (self.role_id, self.generation, self.issuer_id)
            && check_subject(&self.subject, role).is_ok()
    }

    fn decode(mut state: &[u8]) -> Option<Self> {
        let mut id = || take(&mut state).map(u128::from_be_bytes);
        let (cluster, role_id, issuer_id) = (id()?, id()?, id()?);
        let mut number = || take(&mut state).map(u64::from_be_bytes);
        let (generation, issued_at_s, expires_at_s) = (number()?, number()?, number()?);
        let tenant = TenantId::from_number(number()?)?;
        let mut texts = str::from_utf8(state).ok()?.splitn(4, '\n');
        Some(Self {
            cluster,
            role_id,
            issuer_id,
            generation,
            issued_at_s,
            expires_at_s,
            role: IamRoleKey::new(tenant, texts.next()?),
            name: texts.next()?.to_owned(),
            secret: Zeroizing::new(texts.next()?.to_owned()),
            subject: texts.next()?.to_owned(),
        })
    }
}

fn decode_token(token: &str) -> Option<SealedSecret> {
    let bytes = URL_SAFE_NO_PAD.decode(token).ok()?;
    let (key, bytes) = bytes.split_first_chunk()?;
    Some(SealedSecret {
        key: u32::from_be_bytes(*key),
        bytes: bytes.to_vec(),
    })
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use hikyaku_metadata::{SEALING_KEY_BYTES, SealingKey};

    use super::*;

    /// As release 0.13.0 issues it.
    const TOKEN: &str = "hl0-5WEH-LECUolRi0ObR0gps2FeX4uRaZu3pLvd_m1woBEfdfhgR09qEFCq1cOLewf_gQxOgA-04SCae1vf-oHxEb\
                         riEN3mjkQH3nw21lkDcQ436qTop_78-ORmfJsTfVKtZ48v22FURz4i4DqSxZTEARAqm3PTRjUYQgacF4lI";

    fn keys() -> SealingKeys {
        SealingKeys::new(
            SealingKey::new(Zeroizing::new([1; SEALING_KEY_BYTES])),
            None,
        )
    }

    #[test]
    fn the_format_is_pinned() {
        let session = Session {
            cluster: 1,
            role_id: 2,
            issuer_id: 3,
            generation: 4,
            issued_at_s: 5,
            expires_at_s: 6,
            role: IamRoleKey::new(TenantId::from_number(7).unwrap(), "orders"),
            name: "pod".to_owned(),
            secret: Zeroizing::new("secret".to_owned()),
            subject: "shop:orders".to_owned(),
        };
        assert_eq!(session.seal(&keys(), "ASIA1"), TOKEN);
        assert!(Session::open(TOKEN, "ASIA1", &keys()) == Ok(session));
    }

    #[test]
    fn a_token_opens_only_unaltered_and_for_its_own_key_id() {
        let keys = keys();
        assert!(Session::open(TOKEN, "ASIA2", &keys).is_err());
        for index in 0..TOKEN.len() {
            let (before, rest) = TOKEN.split_at(index);
            let other = if rest.starts_with('A') { "B" } else { "A" };
            for token in [before.to_owned(), [before, other, &rest[1..]].concat()] {
                assert!(Session::open(&token, "ASIA1", &keys).is_err(), "{token}");
            }
        }
    }
}
