//! [`Stage`]: the next rights of users. One log entry cannot change a million users, but it can put their staged rights into force.
//!
//! ```text
//!   rights are staged in many entries ─► one switch puts them into force ─► each user is written, and leaves the stage
//! ```
//! The stage is stored as annotations. This is their index.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::stores::registry::annotation::{AnnotationKey, AnnotationKind};
use crate::stores::registry::user::UserGroups;

/// The first line of a barred user's annotation. Each further line is a group.
const BARRED: &str = "barred";

/// What a user may do from the switch on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct StagedUser {
    /// Its groups.
    pub groups: UserGroups,
    /// Whether it is kept out, because it is going to be removed, disabled or moved to another tenant.
    pub is_barred: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Stage {
    users: BTreeMap<Box<str>, StagedUser>,
    is_in_force: bool,
}

impl StagedUser {
    pub(crate) fn text(&self) -> Box<str> {
        let first = if self.is_barred { BARRED } else { "" };
        Vec::from_iter([first].into_iter().chain(self.groups.names().iter().map(|name| &**name)))
            .join("\n")
            .into()
    }
}

impl Stage {
    /// Follows a change of an annotation. `None` deletes it.
    pub(super) fn index(&mut self, AnnotationKey(kind, name): &AnnotationKey, text: Option<&str>) {
        if *kind == AnnotationKind::Switched {
            self.is_in_force = text.is_some();
        } else if *kind == AnnotationKind::StagedUser {
            match text.map(|text| text.split('\n')) {
                Some(mut lines) => self.users.insert(
                    name.clone(),
                    StagedUser { is_barred: lines.next() == Some(BARRED), groups: lines.collect() },
                ),
                None => self.users.remove(name),
            };
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.users.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Box<str>, &StagedUser)> {
        self.users.iter()
    }

    pub(crate) fn is_in_force(&self) -> bool {
        self.is_in_force
    }

    #[inline]
    pub(super) fn in_force(&self, name: &str) -> Option<&StagedUser> {
        if self.is_in_force { self.users.get(name) } else { None }
    }
}
