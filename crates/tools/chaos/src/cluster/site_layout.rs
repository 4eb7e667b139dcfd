//! The two ways to spread a local cluster over sites.

use clap::ValueEnum;

/// The sites of a local cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum SiteLayout {
    /// The sites room-a and room-b, and the last node as their witness
    Rooms,
    /// The main site east with three nodes, and the standby site west
    Standby,
}

impl SiteLayout {
    /// The two cluster sizes, in nodes, that this layout supports.
    #[must_use]
    pub fn sizes(self) -> [u16; 2] {
        match self {
            Self::Rooms => [3, 5],
            Self::Standby => [4, 6],
        }
    }

    /// Returns the site and the role of node `number` (counted from 1) in a cluster of `nodes` nodes.
    #[must_use]
    pub fn place(self, number: usize, nodes: usize) -> (&'static str, &'static str) {
        match self {
            Self::Rooms if number == nodes => ("witness", "witness"),
            Self::Rooms => (if number <= nodes / 2 { "room-a" } else { "room-b" }, "broker"),
            Self::Standby if number <= 3 => ("east", "broker"),
            Self::Standby => ("west", "standby"),
        }
    }

    /// Returns the TOML that ends a node's `[node]` section: its `site` and `role`, if there is a layout. `listeners` is appended, unless
    /// the node is a witness.
    #[must_use]
    pub fn configuration(layout: Option<Self>, number: usize, nodes: usize, listeners: &str) -> String {
        let Some((site, role)) = layout.map(|layout| layout.place(number, nodes)) else {
            return listeners.to_owned();
        };
        format!("site = \"{site}\"\nrole = \"{role}\"\n{}", if role == "witness" { "" } else { listeners })
    }
}
