//! The digest of the whole state, by which nodes check that their replicas are equal.

use crate::broker::Broker;
use crate::receivers::sessions;
use crate::values::digest::{DigestHasher, DigestKind, text_digest};

impl Broker {
    /// A 64-bit digest of the state, compared between nodes after the same entry.
    #[must_use]
    pub fn digest(&self) -> u64 {
        let (groups, access) = (self.receivers.groups.digest(), self.acl.access.element(self.acl.text_hash));
        self.combine_digests(
            self.receivers.sessions.digest(),
            self.receivers.ends.digest(),
            self.store.retained.digest(),
            groups,
            access,
        ) ^ self.store.publish_keys.digest()
            ^ self.registry.digest()
            ^ self.receivers.collectors.digest()
            ^ self.receivers.broadcasts.digest()
            ^ self.store.delayed.digest()
            ^ self.receivers.notes.digest()
    }

    /// Computes the digest from scratch. If it differs from [`digest`](Self::digest), the incremental update has a bug.
    #[must_use]
    pub fn recompute_digest(&self) -> u64 {
        let sessions =
            self.receivers.sessions.iter().fold(0, |digest, (slot, session)| {
                digest ^ sessions::element(slot, session.recompute_digest())
            });
        let retained = self.store.retained.recompute_digest();
        let access = self.acl.access.element(text_digest(self.acl.access.list.text()));
        self.combine_digests(
            sessions,
            self.receivers.ends.recompute_digest(),
            retained,
            self.receivers.groups.recompute_digest(),
            access,
        ) ^ self.store.publish_keys.recompute_digest()
            ^ self.registry.recompute_digest()
            ^ self.receivers.collectors.digest()
            ^ self.receivers.broadcasts.digest()
            ^ self.store.delayed.recompute_digest()
            ^ self.receivers.notes.recompute_digest()
    }

    /// Combines the given digests of the large tables with the small or often changing fields, which are hashed on every call.
    fn combine_digests(&self, sessions: u64, ends: u64, retained: u64, groups: u64, access: u64) -> u64 {
        let mut digest = self
            .cluster
            .calendar
            .mix(DigestHasher::new(DigestKind::Header))
            .word(self.cluster.seed)
            .word(u64::from(self.cluster.cluster_version))
            .word(self.cluster.index.0)
            .word(self.cluster.time.0)
            .word(self.store.messages.next().0)
            .word(self.receivers.ends.horizon().0)
            .word(sessions)
            .word(ends)
            .word(groups)
            .word(self.store.retained.next_number())
            .word(retained)
            .word(self.cluster.settings.element())
            .word(self.counts.counters.element())
            .word(self.system.element())
            .word(access)
            .optional(self.acl.recheck_from.map(|id| id.0))
            .finish();
        for (node, stream) in self.cluster.proposal_cursors.iter() {
            digest ^= DigestHasher::new(DigestKind::Stream)
                .word(node.0)
                .word(stream.boot.0)
                .flag(stream.alive)
                .word(stream.cursor.0)
                .flag(stream.short_of_disk)
                .finish();
        }
        for (origin, at) in &self.cluster.ended_boots {
            digest ^= DigestHasher::new(DigestKind::EndedBoot)
                .word(origin.node.0)
                .word(origin.boot.0)
                .word(at.0)
                .finish();
        }
        // Later releases added these parts of the state. Each hashes to 0 while its feature is unused, so that old and new nodes compute
        // the same digest during an upgrade.
        digest ^= self.receivers.full_queues.digest()
            ^ self.store.budget.digest()
            ^ self.receivers.subscriptions.crowds.digest()
            ^ self.receivers.queue_rules.digest()
            ^ self.receivers.collectors.used_positions.digest()
            ^ self.cluster.sites.digest()
            ^ self.cluster.era.map_or(0, |era| era.0.get());
        for (index, node, vote) in self.cluster.votes.iter() {
            digest ^= DigestHasher::new(DigestKind::Vote).word(index.0).word(node.0).word(vote).finish();
        }
        digest
    }
}
