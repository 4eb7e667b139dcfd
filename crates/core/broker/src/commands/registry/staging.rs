//! Fills and empties the stage, where the next rights of users wait for a switch (`stores/registry/stage.rs`).

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::commands::registry::MAX_EDITS;
use crate::stores::registry::RegistryHead;
use crate::stores::registry::annotation::AnnotationKind::{
    BarredUser, StagedUser as Staged, StagingRun, Switched,
};
use crate::stores::registry::answer::{RejectReason, Unchanged};
use crate::stores::registry::rows::RegistryRow;
use crate::stores::registry::stage::{Bar, StagedUser};
use crate::stores::registry::user::User;
use crate::stores::registry::user_edit::UserEdit;
use crate::values::effect::effects::Effects;
use crate::values::old_rule::OldRule;

/// Bounds the stage. A file can replace all of the two million users that a cluster takes by default.
const MAX_STAGED: usize = 4_000_000;

impl Broker {
    /// The run of `quartet apply` that has staged users, if any.
    #[must_use]
    pub fn staging_run(&self) -> Option<&str> {
        self.registry.annotation(&StagingRun.of(""))
    }

    pub(super) fn stage(
        &mut self,
        run: Box<str>,
        users: Vec<(Box<str>, StagedUser)>,
    ) -> Result<(), Unchanged> {
        let stage = &self.registry.users.stage;
        RejectReason::Missing.unless(!self.cluster.replays(OldRule::BeforeSwitches))?;
        RejectReason::Exists
            .unless(self.staging_run().is_none_or(|other| *other == *run) && !stage.is_in_force())?;
        RejectReason::Full.unless(stage.len() + users.len() <= MAX_STAGED)?;
        self.registry.put(RegistryRow::Annotation(StagingRun.of(""), run));
        for (name, user) in users {
            self.registry.put(RegistryRow::Annotation(Staged.of(&name), user.text()));
        }
        Ok(())
    }

    pub(super) fn put_stage_into_force(&mut self, effects: &mut Effects) {
        self.registry.put(RegistryRow::Annotation(Switched.of(""), "".into()));
        self.registry.set_head(RegistryHead { regrouped_at: self.cluster.index, ..self.registry.head });
        self.recheck_messages();
        let barred =
            self.registry.users.stage.iter().take(MAX_EDITS).filter(|(_, user)| user.bar != Bar::None);
        for name in Vec::from_iter(barred.map(|(name, _)| name.clone())) {
            self.recheck_user(&name, None, effects);
        }
        if self.registry.users.stage.len() > MAX_EDITS {
            self.begin_sweep();
        }
    }

    /// Ends a user's switched rights and its bar, if this edit says what they are to be.
    pub(super) fn finish_user(&mut self, edit: &mut UserEdit) {
        let users = &self.registry.users;
        let lifts_bar =
            edit.is_disabled.is_some() || edit.secret.is_some() && users.stage.bar(&edit.name) == Bar::Secret;
        if users.is_unfinished(&edit.name) && (edit.groups.is_some() || lifts_bar) {
            let groups = edit
                .groups
                .get_or_insert_with(|| users.groups_in_force(&edit.name).cloned().unwrap_or_default());
            self.leave_stage(&edit.name, groups.names());
        }
    }

    /// Ends the switched rights of a user whose record gets these groups.
    pub(super) fn leave_stage(&mut self, name: &str, groups: &[Box<str>]) {
        self.registry.delete_annotation(BarredUser.of(name));
        if let Some(staged) = self.registry.users.switched(name) {
            self.recheck_if_regrouped(name, staged.groups.names() != groups);
            self.registry.delete_annotation(Staged.of(name));
        }
    }

    pub(super) fn unstage(&mut self, run: &str, effects: &mut Effects) {
        if self.staging_run() != Some(run) {
            return;
        }
        for name in
            Vec::from_iter(self.registry.users.stage.iter().take(MAX_EDITS).map(|(name, _)| name.clone()))
        {
            match self.registry.users.switched(&name).cloned().zip(self.registry.users.get(&name).cloned()) {
                Some((StagedUser { groups, bar }, user)) => {
                    // A barred user must not regain its access under the new ACL.
                    if bar != Bar::None {
                        self.registry.put(RegistryRow::Annotation(BarredUser.of(&name), bar.text().into()));
                    }
                    self.put_user(User { groups, ..User::clone(&user) }, Some(&user), effects);
                }
                None => self.recheck_if_regrouped(&name, self.registry.users.stage.is_in_force()),
            }
            self.registry.delete_annotation(Staged.of(&name));
        }
        if self.registry.users.stage.len() == 0 {
            self.registry.delete_annotation(Switched.of(""));
            self.registry.delete_annotation(StagingRun.of(""));
        }
    }
}
