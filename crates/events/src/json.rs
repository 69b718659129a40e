//! JSON helpers, and the stored form of definitions: a version and a colon, then JSON.
//!
//! Readers ignore unknown members. A member that an older release must not ignore needs a new version.

use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};

const VERSION_1: &str = "1:";

/// Declares structs with AWS's member names. The fields after the semicolon are `Option`s, and omitted if unset.
macro_rules! shapes {
    ($($(#[$meta:meta])+ $name:ident {
        $($(#[$attribute:meta])* $field:ident: $type:ty),*;
        $($(#[$optional_attribute:meta])* $optional:ident: $optional_type:ty),* $(,)?
    })+) => {$(
        #[derive(Clone, Debug, Default, PartialEq, serde::Serialize)]
        $(#[$meta])+
        #[serde(rename_all = "PascalCase")]
        pub struct $name {
            $(
                $(#[$attribute])*
                #[doc = concat!("The member for `", stringify!($field), "`.")]
                pub $field: $type,
            )*
            $(
                $(#[$optional_attribute])*
                #[doc = concat!("The member for `", stringify!($optional), "`.")]
                #[serde(skip_serializing_if = "Option::is_none")]
                pub $optional: Option<$optional_type>,
            )*
        }
    )+};
}

pub(crate) use shapes;

/// Whether a text is one JSON value. The check does not recurse, so it accepts any depth.
pub(crate) fn is_json(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
}

pub(crate) fn to_json(value: &(impl Serialize + ?Sized)) -> String {
    serde_json::to_string(value).expect("all keys are strings")
}

pub(crate) fn encode(definition: &impl Serialize) -> String {
    [VERSION_1, &to_json(definition)].concat()
}

pub(crate) fn decode<T: DeserializeOwned>(stored: &str) -> Option<T> {
    serde_json::from_str(stored.strip_prefix(VERSION_1)?).ok()
}
