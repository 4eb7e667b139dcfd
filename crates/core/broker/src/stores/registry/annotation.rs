//! Annotations: metadata on a resource such as a user, a bridge or a limit, mostly to record who created it. The state machine stores the
//! text, and deletes it together with its resource.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::stores::registry::Registry;
use crate::stores::registry::rows::{RegistryKey, RegistryRow};
use crate::values::old_rule::OldRule;
use crate::values::receiver::RuleHolder;

/// Bounds the table of annotations, which may hold two per user, one per tenant, and this many more. That is enough for all bridges,
/// streams, queues, limits and settings.
const MAX_OTHER_ANNOTATIONS: usize = 65_536;

/// What a piece of metadata says about its resource. The `Made…` kinds mark resources that `quartet apply` has created from declarative
/// files. Their text lists the `owner` names of those files, so that a file prunes only its own resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AnnotationKind {
    /// Marks a user that `quartet apply` has created.
    MadeUser,
    /// Marks a bridge, a stream or a work queue that `quartet apply` has created from a declarative file.
    MadeLink,
    /// Marks a user's queue limits that `quartet apply` has set.
    MadeUserRule,
    /// Marks a session's queue limits that `quartet apply` has set.
    MadeSessionRule,
    /// Marks a setting that `quartet apply` has set.
    MadeSetting,
    /// Holds the hash of the last file that `quartet apply` has applied under an `owner` name, so that `--if-changed` can skip the same
    /// file.
    AppliedFile,
    /// Marks a user that was disabled by an API token which manages only some users. Such a token may enable the user again, unless an
    /// operator has disabled it since.
    DisabledInScope,
    /// Lists the fields of a bridge's definition that were given as secrets in the file for `quartet apply`.
    SecretFields,
    /// Marks a tenant that `quartet apply` has created.
    MadeTenant,
    /// Lists the owners whose files declare the present value of a resource, where they differ from those that have made it.
    Declared,
    /// Holds the hash of a declared user's secret that an operator has replaced by hand, so that the file does not bring it back.
    ReplacedSecret,
    /// Names the owner that has pruned a user with sessions. That owner may add the user again.
    PrunedUser,
    /// Names the run of `quartet apply` that has staged users.
    StagingRun,
    /// Says that the staged rights are in force.
    Switched,
    /// Holds the staged rights of a user.
    StagedUser,
    /// Holds the bar that an interrupted run of `quartet apply` has left on a user.
    BarredUser,
    /// Marks queue limits whose rule for a full queue was written by the upgrade to cluster version 9. A file that names no such rule
    /// leaves it in place.
    MigratedRule,
}

/// An annotation's kind, and the name of the annotated resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AnnotationKey(pub AnnotationKind, pub Box<str>);

impl AnnotationKind {
    /// All kinds, in the order of their numbers on disk.
    pub const ALL: [Self; 17] = [
        Self::MadeUser,
        Self::MadeLink,
        Self::MadeUserRule,
        Self::MadeSessionRule,
        Self::MadeSetting,
        Self::AppliedFile,
        Self::DisabledInScope,
        Self::SecretFields,
        Self::MadeTenant,
        Self::Declared,
        Self::ReplacedSecret,
        Self::PrunedUser,
        Self::StagingRun,
        Self::Switched,
        Self::StagedUser,
        Self::BarredUser,
        Self::MigratedRule,
    ];

    /// The key of this kind of annotation on the resource `name`.
    #[must_use]
    pub fn of(self, name: &str) -> AnnotationKey {
        AnnotationKey(self, name.into())
    }

    /// Whether the annotation changes the rights of users. Only staging may write it, because that also closes their connections.
    fn changes_rights(self) -> bool {
        matches!(self, Self::StagingRun | Self::Switched | Self::StagedUser | Self::BarredUser)
    }

    /// The kind's number on disk.
    #[must_use]
    pub fn number(self) -> u8 {
        (0..).zip(Self::ALL).find_map(|(number, kind)| (kind == self).then_some(number)).unwrap_or(u8::MAX)
    }
}

impl AnnotationKey {
    /// For the key of a resource's makers, the key of the owners that declare it.
    #[must_use]
    pub fn declared(&self) -> Self {
        AnnotationKind::Declared.of(&alloc::format!("{}:{}", self.0.number(), self.1))
    }

    /// For the key of the makers of queue limits, the key of their [`AnnotationKind::MigratedRule`].
    #[must_use]
    pub fn migrated(&self) -> Self {
        AnnotationKind::MigratedRule.of(&alloc::format!("{}:{}", self.0.number(), self.1))
    }
}

impl From<&RuleHolder> for AnnotationKey {
    fn from(holder: &RuleHolder) -> Self {
        match holder {
            RuleHolder::User(name) => AnnotationKind::MadeUserRule.of(name.as_str()),
            RuleHolder::Session(id) => AnnotationKind::MadeSessionRule.of(id.as_str()),
        }
    }
}

impl Registry {
    /// The text of an annotation.
    #[must_use]
    pub fn annotation(&self, key: &AnnotationKey) -> Option<&str> {
        self.annotations.get(key).map(|text| &**text)
    }

    /// The names that have an annotation of this kind, ascending from `from`.
    pub fn annotated(&self, kind: AnnotationKind, from: &str) -> impl Iterator<Item = &str> + use<'_> {
        self.annotations
            .range(kind.of(from)..)
            .take_while(move |(key, _)| key.0 == kind)
            .map(|(key, _)| &*key.1)
    }

    /// Whether this many more annotations fit. From cluster version 7 on, each user and tenant may have twice as many.
    pub(crate) fn has_room_for(&self, more: usize, cluster_version: u16) -> bool {
        let factor = if OldRule::BeforeSwitches.holds_at(cluster_version) { 1 } else { 2 };
        self.annotations.len() - self.users.stage.len() + more
            <= factor * (2 * self.users.len() + self.tenants.len()) + MAX_OTHER_ANNOTATIONS
    }

    /// Sets the annotations `keys` to `text`, or deletes them for `None`. Returns false, and changes nothing, if the table would
    /// overflow. Keys that would change the rights of users are left out.
    pub(crate) fn annotate(
        &mut self,
        mut keys: Vec<AnnotationKey>,
        text: Option<&str>,
        cluster_version: u16,
    ) -> bool {
        keys.retain(|key| !key.0.changes_rights());
        let Some(text) = text else {
            keys.into_iter().for_each(|key| self.delete_annotation(key));
            return true;
        };
        let fits = self.has_room_for(keys.len(), cluster_version);
        if fits {
            keys.into_iter().for_each(|key| self.put(RegistryRow::Annotation(key, text.into())));
        }
        fits
    }

    /// With the makers of a resource, this also deletes who declares it, and the mark of an upgrade.
    pub(crate) fn delete_annotation(&mut self, key: AnnotationKey) {
        if self.annotations.contains_key(&key.migrated()) {
            self.delete(RegistryKey::Annotation(key.migrated()));
        }
        self.delete(RegistryKey::Annotation(key.declared()));
        self.delete(RegistryKey::Annotation(key));
    }

    pub(crate) fn move_annotation(&mut self, from: AnnotationKey, to: AnnotationKey) {
        for (from, to) in [(from.declared(), to.declared()), (from.migrated(), to.migrated()), (from, to)] {
            if let Some(text) = self.annotations.get(&from).cloned() {
                self.delete(RegistryKey::Annotation(from));
                self.put(RegistryRow::Annotation(to, text));
            }
        }
    }
}
