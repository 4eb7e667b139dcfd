//! The ways in which a client loses its connection and resumes its session.
//!
//! A case that interrupts a handshake repeats for each [`Cut`]. In the modes `home` and `round_robin` only the connection is lost, in three
//! ways. In the mode `moved` the client's node is killed.

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{Client, Connect, DEADLINE};

use crate::stage::{Stage, Way};

/// How a connection ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cut {
    /// The client closes the socket, without DISCONNECT.
    Fin,
    /// The client resets the socket.
    Reset,
    /// The socket stays open and silent until the next connection takes the session over.
    TakenOver,
    /// The node is killed with -9 the first time; later cuts only move the client to another node.
    Node,
}

impl Stage {
    /// Returns the kinds of connection loss that a case must test in the current mode.
    pub(crate) fn cuts(&self) -> &'static [Cut] {
        match self.way() {
            Way::Home | Way::RoundRobin => &[Cut::Fin, Cut::Reset, Cut::TakenOver],
            Way::Moved => &[Cut::Node],
        }
    }

    /// Ends a connection and opens the next with `connect`, which resumes the session unless it asks for a clean start. Packets that were
    /// received but not examined are lost.
    ///
    /// # Errors
    ///
    /// Fails if the client is rejected, its session is missing, or the old connection stays open after the takeover.
    pub(crate) async fn cut(&self, cut: Cut, client: Client, connect: &Connect) -> Result<Client> {
        let mut half_open = None;
        match cut {
            Cut::Fin => drop(client),
            Cut::Reset => client.reset()?,
            Cut::TakenOver => half_open = Some(client),
            Cut::Node => {
                self.step([]).await?;
                drop(client);
            }
        }
        let next = self.connect(connect).await.with_context(|| format!("after {cut:?}"))?;
        let is = next.session_present();
        let wrong = if connect.clean { is } else { next.lacks_session() };
        ensure!(!wrong, "after {cut:?} Session Present is {is}, Clean Start {}", connect.clean);
        if let Some(mut old) = half_open {
            old.closed_within(DEADLINE).await.context("the connection that was taken over")?;
        }
        Ok(next)
    }
}
