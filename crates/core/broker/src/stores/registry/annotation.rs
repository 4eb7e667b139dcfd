//! Annotations: metadata on a resource such as a user, a bridge or a limit, mostly to record who created it. The state machine stores the
//! text, and deletes it together with its resource.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::stores::registry::Registry;
use crate::stores::registry::rows::{RegistryKey, RegistryRow};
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
}

/// An annotation's kind, and the name of the annotated resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AnnotationKey(pub AnnotationKind, pub Box<str>);

impl AnnotationKind {
    /// All kinds, in the order of their numbers on disk.
    pub const ALL: [Self; 9] = [
        Self::MadeUser,
        Self::MadeLink,
        Self::MadeUserRule,
        Self::MadeSessionRule,
        Self::MadeSetting,
        Self::AppliedFile,
        Self::DisabledInScope,
        Self::SecretFields,
        Self::MadeTenant,
    ];

    /// The key of this kind of annotation on the resource `name`.
    #[must_use]
    pub fn of(self, name: &str) -> AnnotationKey {
        AnnotationKey(self, name.into())
    }

    /// The kind's number on disk.
    #[must_use]
    pub fn number(self) -> u8 {
        (0..).zip(Self::ALL).find_map(|(number, kind)| (kind == self).then_some(number)).unwrap_or(u8::MAX)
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

    /// Sets the annotations `keys` to `text`, or deletes them for `None`. Returns false, and changes nothing, if the table would
    /// overflow.
    pub(crate) fn annotate(&mut self, keys: Vec<AnnotationKey>, text: Option<&str>) -> bool {
        let Some(text) = text else {
            keys.into_iter().for_each(|key| self.delete_annotation(key));
            return true;
        };
        let fits = self.annotations.len() + keys.len()
            <= 2 * self.users.len() + self.tenants.len() + MAX_OTHER_ANNOTATIONS;
        if fits {
            keys.into_iter().for_each(|key| self.put(RegistryRow::Annotation(key, text.into())));
        }
        fits
    }

    pub(crate) fn delete_annotation(&mut self, key: AnnotationKey) {
        self.delete(RegistryKey::Annotation(key));
    }
}
