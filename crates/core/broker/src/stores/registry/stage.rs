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

/// Keeps a user from rights that are not meant for it, until its record is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Bar {
    /// The user gets in as before.
    #[default]
    None,
    /// The user is going to be removed, disabled or moved, so none of its clients gets in.
    Whole,
    /// Its secret is going to end, so no client gets in with that.
    Secret,
}

impl Bar {
    /// All bars, in the order of their numbers in the log.
    pub const ALL: [Self; 3] = [Self::None, Self::Whole, Self::Secret];

    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::None => "",
            Self::Whole => "whole",
            Self::Secret => "secret",
        }
    }

    fn read(text: &str) -> Self {
        Self::ALL.into_iter().find(|bar| bar.text() == text).unwrap_or(Self::Whole)
    }
}

/// What a user may do from the switch on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct StagedUser {
    /// Its groups.
    pub groups: UserGroups,
    /// Which of its clients are kept out.
    pub bar: Bar,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Stage {
    users: BTreeMap<Box<str>, StagedUser>,
    is_in_force: bool,
    /// The bars that an interrupted run has left.
    left_bars: BTreeMap<Box<str>, Bar>,
}

impl StagedUser {
    /// The first line is the bar, and each further line a group.
    pub(crate) fn text(&self) -> Box<str> {
        let first = self.bar.text();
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
        } else if *kind == AnnotationKind::BarredUser {
            match text {
                Some(text) => self.left_bars.insert(name.clone(), Bar::read(text)),
                None => self.left_bars.remove(name),
            };
        } else if *kind == AnnotationKind::StagedUser {
            match text.map(|text| text.split('\n')) {
                Some(mut lines) => self.users.insert(
                    name.clone(),
                    StagedUser { bar: Bar::read(lines.next().unwrap_or_default()), groups: lines.collect() },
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

    pub(crate) fn bar(&self, name: &str) -> Bar {
        self.left_bars.get(name).copied().or_else(|| Some(self.in_force(name)?.bar)).unwrap_or_default()
    }

    pub(super) fn first_unfinished(&self) -> Option<&str> {
        self.users
            .keys()
            .next()
            .filter(|_| self.is_in_force)
            .or(self.left_bars.keys().next())
            .map(|name| &**name)
    }

    #[inline]
    pub(super) fn in_force(&self, name: &str) -> Option<&StagedUser> {
        if self.is_in_force { self.users.get(name) } else { None }
    }
}
