//! Makes up sample topics that show what a change of the ACL does: whether it opens the cluster, or takes topics from a client.

use alloc::collections::BTreeSet;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use quartet_packet::{Topic, TopicFilter};

use crate::{AccessList, Action, Rule, RuleSubject, Subject};

/// A topic, and a level, that only a wildcard or the default can match.
pub const ANY_TOPIC: &str = "any-topic-that-no-rule-names";

const ANY_USER: &str = "any-user-that-no-rule-names";

impl AccessList {
    /// Whether `new` lets a client that no rule names publish or receive anywhere, while this ACL does not.
    #[must_use]
    pub fn is_opened_by(&self, new: &Self) -> bool {
        let Ok(topic) = Topic::try_from(ANY_TOPIC) else { return false };
        let gains = |user, action| {
            let allows = |list: &Self| list.decide(Subject::new(user, ANY_USER), action, &topic).allowed;
            allows(new) && !allows(self)
        };
        (self.is_loaded() && !new.is_loaded())
            || [ANY_USER, ""]
                .into_iter()
                .any(|user| gains(user, Action::Publish) || gains(user, Action::Receive))
    }
}

/// The rules by which a change may take topics from a subscriber, or from a publisher.
#[derive(Clone, Debug, Default)]
pub struct DecidingRules(Vec<Rule>);

impl DecidingRules {
    /// The `allow` rules that only `old` has, and the `deny` rules that only `new` has. Those of groups count even if they stay, because
    /// their members may change.
    #[must_use]
    pub fn between(old: &AccessList, new: &AccessList, action: Action) -> Self {
        let concerns = |rule: &Rule| if action == Action::Publish { rule.publish } else { rule.receive };
        let mut all = Vec::new();
        for (list, other, allows) in [(old, new, true), (new, old, false)] {
            let common = BTreeSet::from_iter(other.rules().iter().map(Rule::to_string));
            let decides = |rule: &Rule| {
                matches!(rule.subject, RuleSubject::Group(_)) || !common.contains(&rule.to_string())
            };
            all.extend(
                list.rules()
                    .into_iter()
                    .filter(|rule| concerns(rule) && rule.allows() == allows && decides(rule)),
            );
        }
        Self(all)
    }

    /// A topic that `filter` matches, and one more for each rule that may concern this client.
    pub fn samples<'a>(
        &'a self,
        subject: Subject<'a>,
        filter: &'a TopicFilter,
    ) -> impl Iterator<Item = Topic> + 'a {
        let own = self.0.iter().filter(move |rule| match &rule.subject {
            RuleSubject::User(name) => name == subject.user,
            RuleSubject::Client(id) => id == subject.client_id,
            RuleSubject::Everyone | RuleSubject::Anonymous | RuleSubject::Group(_) => true,
        });
        let filters =
            own.map(move |rule| rule.filter.replace("%u", subject.user).replace("%c", subject.client_id));
        filters.chain([String::from("#")]).filter_map(|other| common_topic(filter.pattern(), &other))
    }
}

/// A topic that both filters match, if they overlap.
fn common_topic(one: &str, other: &str) -> Option<Topic> {
    let mut ones = one.split('/').peekable();
    let mut others = other.split('/').peekable();
    let mut levels = Vec::new();
    loop {
        let level = match (ones.peek().copied(), others.peek().copied()) {
            (None, None | Some("#")) | (Some("#"), None) => break,
            (None, Some(_)) | (Some(_), None) => return None,
            (Some("#"), Some("#")) => {
                levels.push(ANY_TOPIC);
                break;
            }
            (Some("+" | "#"), Some("+" | "#")) => ANY_TOPIC,
            (Some("+" | "#"), Some(level)) | (Some(level), Some("+" | "#")) => level,
            (Some(level), Some(same)) if level == same => level,
            (Some(_), Some(_)) => return None,
        };
        levels.push(level);
        ones.next_if(|level| *level != "#");
        others.next_if(|level| *level != "#");
    }
    let topic = Topic::try_from(levels.join("/").as_str()).ok()?;
    // A wildcard in the first level does not match topics that begin with `$` [MQTT-4.7.2-1].
    (topic.is_dollar() == one.starts_with('$')).then_some(topic)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(text: &str) -> AccessList {
        if text.is_empty() { AccessList::default() } else { AccessList::parse(text).expect("valid") }
    }

    #[test]
    fn cluster_is_opened_only_if_a_stranger_gains_all_topics() {
        let devices = "allow everyone all devices/%u/#";
        for (old, new, opens) in [
            (devices, "", true),
            ("default allow", "", true),
            (devices, "default allow", true),
            (devices, "allow everyone receive #", true),
            ("allow everyone all #\ndeny anonymous all #", "allow everyone all #", true),
            (devices, "allow group services all #", false),
            (devices, "allow any-tenant all #", false),
            ("", "allow everyone all #", false),
        ] {
            assert_eq!(list(old).is_opened_by(&list(new)), opens, "{old} -> {new}");
        }
    }

    #[test]
    fn samples_show_the_topics_that_a_subscription_loses() {
        let own = "allow everyone all devices/%u/#\n";
        for (old, new, filter, loses) in [
            ("allow user erp all devices/#", "allow user erp all device/#", "devices/#", true),
            ("allow user erp all devices/#", "allow user erp all device/#", "#", true),
            ("allow user erp all devices/#", "allow user erp all device/#", "devices/erp/+", false),
            ("allow user erp all devices/#", "allow user erp all #", "$share/g/devices/+/state", false),
            ("default allow", "default allow\ndeny everyone all +/secret", "a/#", true),
            ("default allow", "", "a/+", true),
            ("allow user erp all $SYS/#", "", "#", false),
        ] {
            let [old, new] = [old, new].map(|rules| list(&[own, rules].concat()));
            let subject = Subject::new("erp", "erp-1");
            let filter = TopicFilter::try_from(filter).expect("valid");
            let is_lost = |topic: Topic| {
                old.decide(subject, Action::Receive, &topic).allowed
                    && !new.decide(subject, Action::Receive, &topic).allowed
            };
            let rules = DecidingRules::between(&old, &new, Action::Receive);
            assert_eq!(rules.samples(subject, &filter).any(is_lost), loses, "{} for {filter}", new.text());
        }
    }
}
