//! What the supervisor knows about its nodes, and the lines that it prints when this changes.
//!
//! ```text
//!                answers, serves                    no answer
//!   Starting ───────────────────► Serving ─────────────────────────► Silent   (stopped, or very busy)
//!      │   └─ answers ─► Unready ◄──┘ no leader, behind, …              │
//!      └────────────────────┴───────── process ended ───────────────────┴────► Down
//! ```

/// The state of a node, as the supervisor sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NodeView {
    /// The node's process runs, but has not answered yet.
    Starting,
    /// The node serves clients.
    Serving {
        /// The node's process id, if it was started from another terminal.
        by_hand: Option<u32>,
    },
    /// The node answers, but does not serve clients.
    Unready {
        /// The reason that the node gives for not serving.
        why: String,
    },
    /// The node's process exists, but does not answer.
    Silent,
    /// The node has no process, as far as we know.
    Down {
        /// A description of how the node's process ended.
        how: String,
    },
}

/// The state of the cluster, as the supervisor sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClusterView {
    /// Name and state of each node, ordered by node number.
    pub(crate) nodes: Vec<(String, NodeView)>,
    /// Name and term of the leader, if there is one.
    pub(crate) leader: Option<(String, u64)>,
    /// The health of the cluster, in one sentence.
    pub(crate) health: String,
}

impl ClusterView {
    /// The lines to print about the changes since `before`.
    pub(crate) fn changes(&self, before: &Self) -> Vec<String> {
        let mut lines = Vec::new();
        for (place, (name, view)) in self.nodes.iter().enumerate() {
            let was = before.nodes.get(place).map(|(_, view)| view);
            if was == Some(view) {
                continue;
            }
            lines.extend(line(name, was, view));
        }
        // Report only a new leader. The health sentence covers the lack of a leader.
        if let Some((name, term)) = self.leader.as_ref().filter(|_| self.leader != before.leader) {
            lines.push(format!("{name} leads (term {term}); the term counts elections"));
        }
        if self.health != before.health {
            lines.push(self.health.clone());
        }
        lines
    }
}

fn line(name: &str, was: Option<&NodeView>, view: &NodeView) -> Option<String> {
    match view {
        NodeView::Starting => {
            matches!(was, Some(NodeView::Down { .. })).then(|| format!("{name} starts again"))
        }
        NodeView::Serving { by_hand: Some(pid) } => {
            Some(format!("{name} serves (pid {pid}, started by hand)"))
        }
        NodeView::Serving { by_hand: None } => Some(format!("{name} serves")),
        // Report this only for a node that has served before. Other nodes are still starting.
        NodeView::Unready { why } => matches!(was, Some(NodeView::Serving { .. } | NodeView::Silent))
            .then(|| format!("{name} does not serve: {why}")),
        NodeView::Silent => Some(format!("{name} does not answer, but its process exists (stopped?)")),
        NodeView::Down { how } => Some(format!("{name} is down: {how}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(views: &[NodeView], leader: Option<(&str, u64)>, health: &str) -> ClusterView {
        let nodes =
            views.iter().enumerate().map(|(i, view)| (format!("node-{}", i + 1), view.clone())).collect();
        ClusterView {
            nodes,
            leader: leader.map(|(name, term)| (name.to_owned(), term)),
            health: health.to_owned(),
        }
    }

    const SERVING: NodeView = NodeView::Serving { by_hand: None };

    #[test]
    fn startup_reports_serving_nodes_then_the_leader_then_health() {
        let starting = cluster(&[NodeView::Starting, NodeView::Starting], None, "");
        assert_eq!(starting.changes(&ClusterView::default()), Vec::<String>::new());
        let unready = NodeView::Unready { why: "no leader is heard".into() };
        let half = cluster(&[SERVING, unready], Some(("node-1", 1)), "degraded: …");
        assert_eq!(
            half.changes(&starting),
            ["node-1 serves", "node-1 leads (term 1); the term counts elections", "degraded: …"]
        );
        let all = cluster(&[SERVING, SERVING], Some(("node-1", 1)), "healthy: …");
        assert_eq!(all.changes(&half), ["node-2 serves", "healthy: …"]);
        assert_eq!(all.changes(&all), Vec::<String>::new());
    }

    #[test]
    fn a_killed_node_and_its_restart_by_hand_are_reported() {
        let before = cluster(&[SERVING, SERVING], Some(("node-2", 1)), "h");
        let dead = cluster(&[SERVING, NodeView::Down { how: "killed by SIGKILL".into() }], None, "h");
        assert_eq!(dead.changes(&before), ["node-2 is down: killed by SIGKILL"]);
        let back = cluster(&[SERVING, NodeView::Serving { by_hand: Some(77) }], Some(("node-1", 2)), "h");
        assert_eq!(
            back.changes(&dead),
            ["node-2 serves (pid 77, started by hand)", "node-1 leads (term 2); the term counts elections"]
        );
    }

    #[test]
    fn a_stopped_process_is_not_reported_as_down() {
        let before = cluster(&[SERVING], None, "h");
        let silent = cluster(&[NodeView::Silent], None, "h");
        assert_eq!(silent.changes(&before), ["node-1 does not answer, but its process exists (stopped?)"]);
        assert_eq!(before.changes(&silent), ["node-1 serves"]);
        let unready = cluster(&[NodeView::Unready { why: "behind in applying the log".into() }], None, "h");
        assert_eq!(unready.changes(&before), ["node-1 does not serve: behind in applying the log"]);
    }
}
