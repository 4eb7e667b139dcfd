//! The topics of Sparkplug B: `spBv1.0/GROUP/KIND/NODE[/DEVICE]`.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::{Topic, TopicFilter};

/// The topic prefix under which a "Sparkplug Aware" broker retains a copy (the *certificate*) of each NBIRTH and DBIRTH message.
pub const CERTIFICATES: &str = "$sparkplug/certificates/";
const NAMESPACE: &str = "spBv1.0/";

/// The parsed topic of a Sparkplug B birth, data, command or death message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SparkplugTopic<'a> {
    /// The tenant whose name stands before `spBv1.0`.
    pub tenant: Option<&'a str>,
    /// The group of the edge node.
    pub group: &'a str,
    /// The Sparkplug message type, such as `NBIRTH` or `DDATA`.
    pub kind: &'a str,
    /// The id of the Sparkplug edge node.
    pub node: &'a str,
    /// The device id. Present only for the message types that begin with `D`, such as `DDATA`.
    pub device: Option<&'a str>,
}

impl<'a> SparkplugTopic<'a> {
    /// Parses `spBv1.0/GROUP/KIND/NODE[/DEVICE]`. Returns `None` for any other topic.
    #[must_use]
    pub fn parse(topic: &'a str) -> Option<Self> {
        Self::parse_with(topic, |_| false)
    }

    /// Like [`parse`](Self::parse), but also accepts `TENANT/spBv1.0/…` if `is_tenant` accepts the first level.
    pub fn parse_with(topic: &'a str, is_tenant: impl FnOnce(&str) -> bool) -> Option<Self> {
        let (tenant, topic) =
            split_tenant(topic, NAMESPACE).filter(|(tenant, _)| tenant.is_none_or(is_tenant))?;
        let mut levels = topic.split('/');
        let parsed = Self {
            tenant,
            group: levels.next()?,
            kind: levels.next()?,
            node: levels.next()?,
            device: levels.next(),
        };
        let verb = parsed.kind.strip_prefix(if parsed.device.is_some() { 'D' } else { 'N' })?;
        (levels.next().is_none() && ["BIRTH", "DATA", "CMD", "DEATH"].contains(&verb)).then_some(parsed)
    }

    /// Whether the message type is NBIRTH or DBIRTH.
    #[must_use]
    pub fn is_birth(self) -> bool {
        self.kind.ends_with("BIRTH")
    }

    /// Whether the message type is NDEATH or DDEATH.
    #[must_use]
    pub fn is_death(self) -> bool {
        self.kind.ends_with("DEATH")
    }

    /// Returns the topic for the message type `kind` of the same edge node, without a device level.
    #[must_use]
    pub fn of_node(self, kind: &str) -> String {
        in_tenant(self.tenant, format!("{NAMESPACE}{}/{kind}/{}", self.group, self.node))
    }

    /// Whether the message type is NDATA or DDATA.
    #[must_use]
    pub fn is_data(self) -> bool {
        self.kind.ends_with("DATA")
    }

    /// Returns the topic of the NBIRTH or DBIRTH message that declares this edge node's or device's metrics.
    #[must_use]
    pub fn birth(self) -> String {
        match self.device {
            Some(device) => format!("{}/{device}", self.of_node("DBIRTH")),
            None => self.of_node("NBIRTH"),
        }
    }
}

/// Splits `[TENANT/]{prefix}REST` into the optional tenant and the rest. `None` if `prefix` is in neither position.
fn split_tenant<'a>(text: &'a str, prefix: &str) -> Option<(Option<&'a str>, &'a str)> {
    text.strip_prefix(prefix).map(|rest| (None, rest)).or_else(|| {
        let (tenant, text) = text.split_once('/')?;
        Some((Some(tenant), text.strip_prefix(prefix)?))
    })
}

fn in_tenant(tenant: Option<&str>, topic: String) -> String {
    tenant.map(|tenant| format!("{tenant}/{topic}")).unwrap_or(topic)
}

/// Returns the topic under `$sparkplug/` that holds the retained copy (certificate) of a birth message. For a tenant it begins with
/// `$sparkplug/TENANT/certificates/`.
#[must_use]
pub fn certificate_of(birth: &str) -> String {
    match split_tenant(birth, NAMESPACE) {
        Some((Some(tenant), rest)) => format!("$sparkplug/{tenant}/certificates/{NAMESPACE}{rest}"),
        Some((None, _)) | None => format!("{CERTIFICATES}{birth}"),
    }
}

/// Returns the NBIRTH or DBIRTH topic for a certificate topic under `$sparkplug/`; the inverse of [`certificate_of`].
#[must_use]
pub fn birth_of(certificate: &str) -> Option<String> {
    let (tenant, birth) = split_tenant(certificate.strip_prefix("$sparkplug/")?, "certificates/")?;
    Some(in_tenant(tenant, birth.into()))
}

/// Whether `topic` is an NBIRTH or DBIRTH topic, assuming that any level before `spBv1.0` is a tenant's name.
#[must_use]
pub fn may_be_birth(topic: &Topic) -> bool {
    SparkplugTopic::parse_with(topic.as_str(), |_| true).is_some_and(SparkplugTopic::is_birth)
}

/// Whether this is a Sparkplug `STATE` topic, on which a host application reports whether it is online. Such a message has no metrics.
#[must_use]
pub fn is_host_state(topic: &str) -> bool {
    topic.strip_prefix(NAMESPACE).unwrap_or(topic).starts_with("STATE/")
}

/// Whether the topic is under `$sparkplug/`, where a "Sparkplug Aware" broker publishes birth certificates.
#[must_use]
pub fn is_of_broker(topic: &Topic) -> bool {
    topic.as_bytes().starts_with(b"$sparkplug/")
}

/// Widens a Sparkplug filter to all messages of the edge nodes that it matches. Birth and death messages are needed to interpret the data,
/// and the sequence number `seq` runs across all devices of a node.
#[must_use]
pub fn whole_nodes_of(filter: &TopicFilter) -> TopicFilter {
    let wide = match Vec::from_iter(filter.as_str().split('/'))[..] {
        [first @ ("spBv1.0" | "+"), group, _, "#"] => format!("{first}/{group}/+/#"),
        [first @ ("spBv1.0" | "+"), group, _, node, ..] => format!("{first}/{group}/+/{node}/#"),
        _ => return filter.clone(),
    };
    TopicFilter::try_from(wide.as_str()).unwrap_or_else(|_| filter.clone())
}

/// Returns a filter under `$sparkplug/certificates/` for the retained birth messages of all edge nodes and devices that `filter` matches.
#[must_use]
pub fn certificates_of(filter: &TopicFilter) -> Option<TopicFilter> {
    let levels = filter
        .pattern()
        .split('/')
        .enumerate()
        .map(|(nth, level)| if nth == 2 && level != "#" { "+" } else { level });
    let pattern = Vec::from_iter(levels).join("/");
    let is_sparkplug = pattern.starts_with(NAMESPACE) || pattern.starts_with(['+', '#']);
    TopicFilter::try_from(format!("{CERTIFICATES}{pattern}").as_str()).ok().filter(|_| is_sparkplug)
}

/// Translates a filter under `$sparkplug/` into filters for the original birth topics: at most one for NBIRTH, and one for DBIRTH.
pub fn births_behind(filter: &TopicFilter) -> impl Iterator<Item = TopicFilter> {
    births_among(filter, ["certificates/spBv1.0/+/NBIRTH/+", "certificates/spBv1.0/+/DBIRTH/+/+"])
}

/// Like [`births_behind`], but for certificates under `$sparkplug/TENANT/`. The resulting birth filters begin with the tenant level.
pub fn tenant_births_behind(filter: &TopicFilter) -> impl Iterator<Item = TopicFilter> {
    births_among(filter, ["+/certificates/spBv1.0/+/NBIRTH/+", "+/certificates/spBv1.0/+/DBIRTH/+/+"])
        .filter(|_| !filter.pattern().starts_with(CERTIFICATES))
}

fn births_among(filter: &TopicFilter, certificates: [&'static str; 2]) -> impl Iterator<Item = TopicFilter> {
    // The filter must name `$sparkplug` literally, because a leading wildcard does not match a topic that begins with `$`.
    let rest = filter.pattern().strip_prefix("$sparkplug/");
    certificates.into_iter().filter_map(move |certificates| {
        let mut wanted = rest?.split('/').peekable();
        let mut levels = Vec::new();
        for level in certificates.split('/') {
            levels.push(match wanted.next_if(|wanted| *wanted != "#") {
                None => wanted.peek().map(|_| level)?,
                Some("+") => level,
                Some(name) => (level == "+" || level == name).then_some(name)?,
            });
        }
        let has_no_more_levels = wanted.next().is_none_or(|last| last == "#");
        levels.remove(levels.iter().position(|level| *level == "certificates")?);
        TopicFilter::try_from(levels.join("/").as_str()).ok().filter(|_| has_no_more_levels)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sparkplug_certificate_filter_translates_to_nbirth_and_dbirth_filters() {
        let all = ["spBv1.0/+/NBIRTH/+", "spBv1.0/+/DBIRTH/+/+"];
        for (filter, expected) in [
            ("$share/g/$sparkplug/#", &all[..]),
            ("$sparkplug/+/+/#", &all),
            (
                "$sparkplug/certificates/spBv1.0/north/#",
                &["spBv1.0/north/NBIRTH/+", "spBv1.0/north/DBIRTH/+/+"],
            ),
            ("$sparkplug/certificates/spBv1.0/+/+/edge", &["spBv1.0/+/NBIRTH/edge"]),
            ("$sparkplug/certificates/+/+/NBIRTH/edge/#", &["spBv1.0/+/NBIRTH/edge"]),
            ("$sparkplug/certificates/+/+/+/+/press", &["spBv1.0/+/DBIRTH/+/press"]),
            ("$sparkplug/certificates/+", &[]),
            ("$sparkplug/other/#", &[]),
            ("#", &[]),
        ] {
            let filter = TopicFilter::try_from(filter).expect("a filter");
            let found: Vec<_> = births_behind(&filter).collect();
            assert_eq!(found.iter().map(TopicFilter::as_str).collect::<Vec<_>>(), expected, "{filter:?}");
        }
    }
}
