//! What the operator sets up for the clients: a user with an ACL, a link, and the limit of a queue.

use quartet_admin::access::{LoadAccessList, NewAccessList};
use quartet_admin::backlog::{ChangeQueueRule, Holder, RuleValues};
use quartet_admin::links::PutLink;
use quartet_admin::sessions::FindSession;
use quartet_admin::users::{AddUser, UserFields};

use crate::cluster::Cluster;
use crate::{client, history};

pub(crate) const USER: &str = "plant";
pub(crate) const SECRET: &str = "k7Qm2xVd9RbT4wZp8NcH3sLf6YgJ5uEa";

impl Cluster {
    /// Only the user may publish to the subscribers.
    pub(crate) fn add_user_and_acl(&mut self) {
        self.ask(|| AddUser {
            body: UserFields {
                name: USER.to_owned(),
                secret: Some(SECRET.to_owned()),
                ..UserFields::default()
            },
        });
        let text = format!(
            "allow user {USER} all #\nallow everyone publish unheard/#\nallow everyone receive plant/#\n"
        );
        self.ask(|| LoadAccessList {
            dry_run: false,
            body: NewAccessList { text: text.clone(), replaces: None },
        });
    }

    pub(crate) fn add_link(&mut self) {
        let body = r#"{"to": "local://", "filters": ["relay/#"], "topic": "plant/{topic.3}/{topic.4}"}"#;
        self.ask(|| PutLink { name: "relay".to_owned(), body: body.to_owned() });
    }

    pub(crate) fn limit_queue(&mut self, client: usize, messages: u64, when_full: &str) {
        history::with(|history| history.clients[client].undelivered = Some(0));
        self.ask(|| ChangeQueueRule {
            holder: Holder::Session,
            name: client::name(client),
            body: RuleValues {
                messages: Some(messages.to_string()),
                when_full: Some(when_full.to_owned()),
                ..RuleValues::default()
            },
        });
    }

    /// Notes what `quartet client show` says about each queue with a limit.
    pub(crate) fn read_undelivered(&mut self) {
        for client in 0..history::with(|history| history.clients.len()) {
            if history::with(|history| history.clients[client].undelivered.is_some()) {
                let found = self.ask(|| FindSession { client_id: client::name(client) });
                let counted = found.state.map_or(0, |state| state.queue.undelivered.values().sum());
                history::with(|history| history.clients[client].undelivered = Some(counted));
            }
        }
    }
}
