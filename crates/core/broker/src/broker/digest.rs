//! The digest of the whole state, by which nodes check that their replicas are equal.

use crate::broker::Broker;
use crate::receivers::all::Receivers;
use crate::receivers::sessions;
use crate::stores::acl::Acl;
use crate::stores::cluster::ClusterState;
use crate::stores::cluster::command_stream::CommandStream;
use crate::stores::counts::Counts;
use crate::stores::store::Store;
use crate::values::digest::{DigestHasher, DigestKind, text_digest};

/// Where the digests of the large tables come from.
#[derive(Clone, Copy)]
enum Tables {
    /// Each table updates its digest with every change.
    AsKept,
    Recomputed,
}

impl Broker {
    /// A 64-bit digest of the state, compared between nodes after the same entry.
    #[must_use]
    pub fn digest(&self) -> u64 {
        self.digest_with(Tables::AsKept)
    }

    /// Computes the digest from scratch. If it differs from [`digest`](Self::digest), the incremental update has a bug.
    #[must_use]
    pub fn recompute_digest(&self) -> u64 {
        self.digest_with(Tables::Recomputed)
    }

    /// Combines the digests of the large tables with the small or often changing fields, which are hashed on every call.
    fn digest_with(&self, tables: Tables) -> u64 {
        // The ignored fields are derived from the others, or are not replicated.
        let Self { cluster, receivers, store, acl, registry, system, counts } = self;
        let Receivers {
            sessions,
            groups,
            collectors,
            ends,
            broadcasts,
            full_queues,
            waiters,
            flapping,
            queue_rules,
            queue_rules_changed: _,
            links: _,
            links_with_runner: _,
            notes,
            subscriptions,
        } = receivers;
        let Store {
            messages,
            retained,
            delayed,
            dead_letters,
            budget,
            samples: _,
            publish_keys,
            tenant_quotas: _,
        } = store;
        let Acl { access, text_hash, access_changed: _, recheck_from } = acl;
        let Counts {
            counters,
            faults: _,
            work_left: _,
            filter_steps: _,
            copies: _,
            checked_copies: _,
            at_quotas: _,
        } = counts;
        let ClusterState {
            seed,
            cluster_version,
            settings,
            index,
            time,
            calendar,
            era,
            proposal_cursors,
            ended_boots,
            votes,
            sites,
            mutants: _,
        } = cluster;
        let [of_sessions, of_ends, of_groups, of_retained, of_acl_text, of_later_tables] = match tables {
            Tables::AsKept => [
                sessions.digest(),
                ends.digest(),
                groups.digest(),
                retained.digest(),
                *text_hash,
                publish_keys.digest()
                    ^ registry.digest()
                    ^ delayed.digest()
                    ^ dead_letters.digest()
                    ^ notes.digest(),
            ],
            Tables::Recomputed => [
                sessions.iter().fold(0, |digest, (slot, session)| {
                    digest ^ sessions::digest_part(slot, session.recompute_digest())
                }),
                ends.recompute_digest(),
                groups.recompute_digest(),
                retained.recompute_digest(),
                text_digest(access.list.text()),
                publish_keys.recompute_digest()
                    ^ registry.recompute_digest()
                    ^ delayed.recompute_digest()
                    ^ dead_letters.recompute_digest()
                    ^ notes.recompute_digest(),
            ],
        };
        let mut digest = calendar
            .add_to_digest(DigestHasher::new(DigestKind::Header))
            .word(*seed)
            .word(u64::from(*cluster_version))
            .word(index.0)
            .word(time.0)
            .word(messages.next().0)
            .word(ends.horizon().0)
            .word(of_sessions)
            .word(of_ends)
            .word(of_groups)
            .word(retained.next_number())
            .word(of_retained)
            .word(settings.digest_part())
            .word(counters.digest_part())
            .word(system.digest_part())
            .word(access.digest_part(of_acl_text))
            .optional(recheck_from.map(|id| id.0))
            .finish();
        for (node, CommandStream { boot, alive, cursor, short_of_disk }) in proposal_cursors.iter() {
            digest ^= DigestHasher::new(DigestKind::Stream)
                .word(node.0)
                .word(boot.0)
                .flag(alive)
                .word(cursor.0)
                .flag(short_of_disk)
                .finish();
        }
        for (origin, at) in ended_boots {
            digest ^= DigestHasher::new(DigestKind::EndedBoot)
                .word(origin.node.0)
                .word(origin.boot.0)
                .word(at.0)
                .finish();
        }
        // Later releases added these parts of the state. Each hashes to 0 while its feature is unused, so that old and new nodes compute
        // the same digest during an upgrade.
        digest ^= of_later_tables
            ^ collectors.digest()
            ^ broadcasts.digest()
            ^ full_queues.digest()
            ^ waiters.digest()
            ^ flapping.digest()
            ^ budget.digest()
            ^ subscriptions.crowds.digest()
            ^ queue_rules.digest()
            ^ collectors.used_positions.digest()
            ^ sites.digest()
            ^ era.map_or(0, |era| era.0.get());
        for (index, node, vote) in votes.iter() {
            digest ^= DigestHasher::new(DigestKind::Vote).word(index.0).word(node.0).word(vote).finish();
        }
        digest
    }
}
