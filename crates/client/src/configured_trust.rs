//! Finds the CA bundle of the AWS settings.

use crate::environment::variable;
use crate::profile::Profile;
use crate::trust::{BUNDLE_SETTING, BUNDLE_VARIABLE, Trust};
use std::path::Path;

impl Trust {
    /// The first of `ca_file`, `AWS_CA_BUNDLE` and the profile's `ca_bundle`. `profile` defaults to `AWS_PROFILE`.
    pub fn configured(ca_file: Option<&Path>, profile: Option<&str>) -> Self {
        let bundle = || variable(BUNDLE_VARIABLE).or_else(|| bundle_of(profile));
        Self::choose(ca_file, bundle)
    }

    /// The same for a profile that overrides the environment.
    pub fn of_profile(ca_file: Option<&Path>, profile: &str) -> Self {
        let bundle = || bundle_of(Some(profile)).or_else(|| variable(BUNDLE_VARIABLE));
        Self::choose(ca_file, bundle)
    }
}

/// A profile that cannot be read has no bundle. The search for credentials reports it.
fn bundle_of(profile: Option<&str>) -> Option<String> {
    Profile::selected(profile).ok()?.text(BUNDLE_SETTING)
}
