//! Decides between the values that several clusters have for one setting.
//!
//! The order of backups cannot: the latest may be that of a drill, which still has what production has since changed. A
//! lineage is a version vector, so a value gives way to that of a cluster which had seen it.

use hikyaku_metadata::{InheritedValue, Lineage, Origin, QueueRecord};

use crate::object::Digest;

/// What a value applies to.
#[derive(Clone, Copy)]
pub(super) enum Subject<'a> {
    Deletion,
    Suspension,
    KeyState(&'a str),
    KeyRestrictions(&'a str),
    Policy(&'a QueueRecord),
}

/// The value of a subject in one cluster.
#[derive(Clone, Copy)]
pub(super) struct Version<'a> {
    /// The cluster, and the revision of the record with the value.
    pub recorded: Origin,
    /// `None` for the default: active, unrestricted, or without a policy.
    digest: Option<u64>,
    lineage: &'a Lineage,
    inherited: Option<InheritedValue>,
}

impl Subject<'_> {
    /// Its key in [`Lineage::values`]. The texts are a stored format.
    pub fn digest(self) -> u64 {
        digest(&match self {
            Self::Deletion => "deletion".to_owned(),
            Self::Suspension => "suspension".to_owned(),
            Self::KeyState(id) => format!("state {id}"),
            Self::KeyRestrictions(id) => format!("restrictions {id}"),
            Self::Policy(queue) => format!("policy {} {}", queue.created_at_ms, queue.name),
        })
    }
}

fn digest(text: &str) -> u64 {
    Digest::of(text.as_bytes()).short()
}

impl<'a> Version<'a> {
    /// An empty `value` is the default.
    pub fn new(subject: Subject<'_>, value: &str, recorded: Origin, lineage: &'a Lineage) -> Self {
        Self {
            recorded,
            digest: (!value.is_empty()).then(|| digest(value)),
            lineage,
            inherited: lineage.values.get(&subject.digest()).copied(),
        }
    }

    /// Of a suspension or another subject that is either set or not.
    pub fn of_flag(
        subject: Subject<'_>,
        is_set: bool,
        recorded: Origin,
        lineage: &'a Lineage,
    ) -> Self {
        Self::new(subject, if is_set { "set" } else { "" }, recorded, lineage)
    }

    /// What a cluster stores that is given this value; nothing for the default.
    pub fn to_inherited(self) -> Option<InheritedValue> {
        let origin = self.origin();
        self.digest.map(|digest| InheritedValue { origin, digest })
    }

    fn origin(&self) -> Origin {
        let unchanged = self
            .inherited
            .filter(|value| Some(value.digest) == self.digest);
        unchanged.map_or(self.recorded, |value| value.origin)
    }

    fn has_seen(&self, other: &Self) -> bool {
        let Origin { cluster, revision } = other.origin();
        let covers = |seen: Origin| seen.cluster == cluster && seen.revision >= revision;
        covers(self.recorded)
            || self.inherited.is_some_and(|value| covers(value.origin))
            || self.lineage.clusters.get(&cluster) >= Some(&revision)
    }

    /// Whether its restore gave it the value that the other has, whose record may have changed in other ways.
    fn began_with(&self, other: &Self) -> bool {
        match self.inherited {
            Some(value) => {
                (value.origin.cluster, Some(value.digest)) == (other.origin().cluster, other.digest)
            }
            None => {
                other.digest.is_none()
                    && self.lineage.clusters.contains_key(&other.recorded.cluster)
            }
        }
    }

    fn is_inherited_default(&self) -> bool {
        self.digest.is_none()
            && self.inherited.is_none()
            && !self.lineage.is_empty()
            && self.lineage.values.len() < Lineage::VALUES_MAX
    }
}

/// A version in which a flag is set, unless each was cleared by a cluster that had seen it. `may_clear` is given the
/// cluster that cleared it, and the one that has it set.
pub(super) fn flag_in_force<'a>(
    versions: &[Version<'a>],
    may_clear: impl Fn(u128, u128) -> bool,
) -> Option<Version<'a>> {
    let is_cleared = |set: &Version<'a>| {
        versions.iter().any(|other| {
            other.digest.is_none()
                && other.has_seen(set)
                && may_clear(other.recorded.cluster, set.recorded.cluster)
        })
    };
    versions
        .iter()
        .copied()
        .find(|version| version.digest.is_some() && !is_cleared(version))
}

/// The last of the versions that no other replaces, with its value, and whether those differ.
pub(super) fn value_in_force<'a, T: Copy>(
    versions: &[(Version<'a>, T)],
) -> Option<(Version<'a>, T, bool)> {
    let rules: [fn(&Version<'a>, &Version<'a>) -> bool; 3] =
        [Version::has_seen, Version::began_with, |_, older| {
            older.is_inherited_default()
        }];
    let mut remaining = versions.to_vec();
    for replaces in rules {
        let mut kept = remaining.clone();
        kept.retain(|(older, _)| {
            !remaining
                .iter()
                .any(|(newer, _)| newer.digest != older.digest && replaces(newer, older))
        });
        if !kept.is_empty() {
            remaining = kept;
        }
    }
    let (version, value) = remaining.pop()?;
    let is_conflict = remaining
        .iter()
        .any(|(other, _)| other.digest != version.digest);
    Some((version, value, is_conflict))
}
