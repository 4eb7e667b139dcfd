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
    /// The numbers of nodes that it can have.
    #[must_use]
    pub fn sizes(self) -> [u16; 2] {
        match self {
            Self::Rooms => [3, 5],
            Self::Standby => [4, 6],
        }
    }

    /// The site and the role of a node, counted from 1.
    #[must_use]
    pub fn place(self, number: usize, nodes: usize) -> (&'static str, &'static str) {
        match self {
            Self::Rooms if number == nodes => ("witness", "witness"),
            Self::Rooms => (if number <= nodes / 2 { "room-a" } else { "room-b" }, "broker"),
            Self::Standby if number <= 3 => ("east", "broker"),
            Self::Standby => ("west", "standby"),
        }
    }

    /// The last keys of a node's section `[node]`, and then `listeners` unless it is a witness.
    #[must_use]
    pub fn configuration(layout: Option<Self>, number: usize, nodes: usize, listeners: &str) -> String {
        let Some((site, role)) = layout.map(|layout| layout.place(number, nodes)) else {
            return listeners.to_owned();
        };
        format!("site = \"{site}\"\nrole = \"{role}\"\n{}", if role == "witness" { "" } else { listeners })
    }
}
