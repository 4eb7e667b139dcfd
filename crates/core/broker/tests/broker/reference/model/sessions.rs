//! How the model's connections and sessions end.

use super::*;

impl Model {
    pub(crate) fn disconnect(&mut self, client: usize, has_will: bool) {
        self.lose_worker(client, 1);
        let session = &mut self.sessions[client];
        (session.is_connected, session.inbox, session.not_granted) = (false, Vec::new(), None);
        let (will, lasts) = (session.will.take().filter(|_| has_will), session.lasts);
        if !lasts {
            session.ways.clear();
        }
        will.into_iter().for_each(|will| self.publish_unasked(will, client, Feature::Will));
        if !lasts {
            self.end_session(client);
        }
    }

    pub(crate) fn end_session(&mut self, client: usize) {
        self.lose_worker(client, 2);
        self.sessions[client] = Session::default();
        self.debts.retain_mut(|debt| match debt.owner {
            // At QoS 2 no other member may get it.
            Owner::Group(name) => {
                !matches!(debt.holder.take_if(|holder| holder.0 == client), Some((.., 2)))
                    && self.sessions.iter().any(|session| session.ways.contains(&Way::Shared(name)))
            }
            owner => owner != Owner::Session(client),
        });
    }
}
