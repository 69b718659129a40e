//! AWS's `config` file, which the command line reads.

use hikyaku_client::profile::Profile;

use crate::memory::Bound;
use crate::target::{Seen, Target};

const SEEDS: [&str; 3] = [
    "[default]\nregion = eu-north-1\n",
    "[default] # ours\r\n; region = no\r\nREGION=us-east-1\r\n\r\n[profile shop]\r\nregion=eu-west-1\r\n",
    "[default]\nregion = local\nservices = own\ns3 =\n  addressing_style = path\n\
     [services own]\nsqs =\n  endpoint_url = http://127.0.0.1:9324\n",
];

#[rustfmt::skip] // a table
const WORDS: &[&str] = &[
    "[default]\n", "[services own]\n", "[", "]", "=", "\n", "\r\n", "  ", "\t", "#", ";", "\"", "\u{feff}", "\u{130}",
    "\u{a0}", "region", "services", "s3 =\n", "addressing_style",
];

const KEYS: [&str; 3] = ["region", "services", "s3.addressing_style"];

/// A setting is part of one line of the file, and an error names that line. The target never loads an access key,
/// because that would run the file's `credential_process`.
pub const CONFIG: Target = Target {
    name: "profile_files",
    seeds: || SEEDS.map(|seed| seed.as_bytes().to_vec()).to_vec(),
    words: WORDS,
    // A line of three bytes takes an entry of a B-tree and the text of its place.
    memory: Bound {
        fixed: 64 << 10,
        per_byte: 256,
    },
    judge: || Box::new(judge),
};

fn judge(input: &[u8]) -> Seen {
    let Ok(text) = std::str::from_utf8(input) else {
        return Seen::refused("not UTF-8");
    };
    let profile = Profile::of_config(text);
    for key in KEYS {
        match profile.checked(key) {
            Ok(value) => assert_eq!(value, profile.text(key)),
            Err(error) => {
                let message = error.to_string();
                assert!(message.contains(&format!("{key} in line ")), "{message}");
                return Seen::refused(&message);
            }
        }
        if let Some(value) = profile.text(key) {
            assert!(text.lines().any(|line| line.trim_end().ends_with(&value)));
        }
    }
    Seen::accepted(KEYS.map(|key| profile.text(key).is_some()))
}
