//! [`Births`]: which birth is in force at each record. A birth counts only while the link can know that.
//!
//! | what has happened since the birth | its aliases and types |
//! | --- | --- |
//! | a death, or an NBIRTH of its edge node | have ended |
//! | messages are missing that never reached this cluster | are in doubt until the next birth |
//! | the link's own queue may have dropped a birth | are in doubt, but the cluster's certificate can tell |

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use quartet_broker::{DropNote, LinkNote, Spans};
use quartet_packet::sparkplug::SparkplugTopic;
use quartet_sparkplug::{Birth, Outline};

use super::carried;
use super::context::{Context, Doubt};
use super::scope::Scope;
use super::sequences::{self, Sequences};
use super::timeline::{self, Event, EventKind, Timeline};
use crate::Record;

/// An NDEATH also ends the current birth if its `bdSeq` is ahead by at most this much: a later birth was missed, or the client library
/// increments `bdSeq` for deaths. Any other mismatch is the late will of an old session.
const MISSED_SESSIONS: u8 = 3;

/// The minimum interval in milliseconds before a known birth certificate is written to the link's replicated notes again, because it may be
/// large.
const NOTED_FOR: u64 = 10_000;

/// Looks up the ranges of times or positions in which the link's queue has dropped messages of a given kind.
pub type Drops<'a> = &'a dyn Fn(DropNote<'_>) -> Spans;

/// Tracks the births, deaths and `seq` numbers of the Sparkplug edge nodes whose messages a link decodes.
#[derive(Debug)]
pub struct Births {
    scope: Scope,
    checks_seq: bool,
    timeline: Timeline,
    sequences: Sequences,
    /// The highest message number that the link has seen.
    newest: u64,
}

/// Describes the birth certificate (the cluster's retained copy of a birth) that is needed to decode a record.
#[derive(Debug)]
pub struct WantedCertificate {
    /// The topic of the NBIRTH or DBIRTH.
    pub birth: String,
    /// The message numbers that the certificate may have: it must be older than the record, and newer than every death and every gap in
    /// `seq`.
    pub numbers: Range<u64>,
}

/// A Sparkplug record, with the timeline keys of its own birth, its edge node's birth, and that node's gaps in `seq`.
struct Subject<'a> {
    record: &'a Record,
    topic: SparkplugTopic<'a>,
    outline: Outline,
    own: String,
    node: String,
    breaks: String,
}

impl<'a> Subject<'a> {
    fn of(record: &'a Record) -> Option<Self> {
        let topic =
            record.sparkplug().filter(|topic| topic.is_birth() || !record.message.topic.is_dollar())?;
        // An empty retained payload only deletes a retained message, and is no Sparkplug message.
        if record.message.retain && record.message.payload.is_empty() {
            return None;
        }
        let outline = Outline::read(&record.message.payload);
        Some(Self {
            record,
            topic,
            outline,
            own: topic.birth(),
            node: topic.of_node("NBIRTH"),
            breaks: topic.of_node("BREAK"),
        })
    }

    fn event(&self, kind: EventKind, number: u64) -> Event {
        let topic = if kind == EventKind::Break { &self.breaks } else { &self.own }.clone();
        Event {
            topic,
            position: self.record.position(),
            time: self.record.delivery.time.0,
            kind,
            number,
            session: None,
            former_session: None,
            birth: Arc::default(),
        }
    }
}

impl Births {
    /// Restores the state that earlier runners have stored in the link's notes. `notes` looks those up by key prefix.
    pub fn new(scope: Scope, checks_seq: bool, notes: impl Fn(&str) -> Vec<LinkNote>) -> Self {
        Self {
            scope,
            checks_seq,
            timeline: Timeline::new(notes(timeline::PREFIX)),
            sequences: Sequences::new(&notes(sequences::PREFIX), checks_seq),
            newest: 0,
        }
    }

    /// Updates the known births from a record, and sets `record.context`. If the record's birth is unknown, returns which certificate to
    /// pass to [`recover`](Self::recover).
    pub fn explain(&mut self, record: &mut Record, drops: Drops<'_>) -> Option<WantedCertificate> {
        let (context, wanted) = match (carried::take(record, self.checks_seq), Subject::of(record)) {
            (Some(context), _) => (context, None),
            (None, Some(subject)) if record.message.saved_at().is_some() => (self.of_saved(&subject), None),
            (None, Some(subject)) => self.follow(&subject, drops),
            (None, None) => {
                (Context { is_written: !self.scope.is_only_context(record), ..Context::default() }, None)
            }
        };
        record.context = Some(context.into());
        wanted
    }

    /// Whether the link already knows the wanted certificate, whose message number is `number`. Its payload then need not be read.
    #[must_use]
    pub fn has(&self, wanted: &WantedCertificate, number: u64, record: &Record) -> bool {
        self.timeline.latest(&wanted.birth, record.position()).is_some_and(|own| own.number == number)
    }

    /// Sets the record's context from the birth certificate that `explain` has asked for. `payload` may be `None` if the link already knows
    /// that certificate.
    pub fn recover(&mut self, record: &mut Record, number: u64, payload: Option<&Bytes>) {
        let Some(subject) = Subject::of(record) else { return };
        match (payload, self.latest(&subject.own, &subject)) {
            (Some(payload), _) => self.learn(&subject, EventKind::Certificate, number, payload),
            (None, Some(own))
                if own.kind == EventKind::Birth
                    || (own.kind == EventKind::Certificate
                        && own.time + NOTED_FOR <= record.delivery.time.0) =>
            {
                let again = Event {
                    session: own.session,
                    birth: Arc::clone(&own.birth),
                    ..subject.event(EventKind::Certificate, number)
                };
                self.timeline.add(again, true);
            }
            (None, _) => {}
        }
        if self.latest(&subject.own, &subject).is_some_and(|own| own.number == number) {
            self.check_aliases(&subject);
            record.context =
                Some(self.context(&subject, self.in_force(&subject, record.position()), None).into());
        }
    }

    /// Returns the changed notes, which must be committed in this order before the records are delivered. All records before position
    /// `first_open` are done.
    pub fn take_changes(&mut self, first_open: u64) -> Vec<LinkNote> {
        self.timeline.take_changes(first_open).into_iter().chain(self.sequences.take_changes()).collect()
    }

    fn latest(&self, topic: &str, subject: &Subject<'_>) -> Option<&Event> {
        self.timeline.latest(topic, subject.record.position())
    }

    /// The context for a message that was saved from a lost site and arrives late. It does not update the known births, and is not decoded
    /// with a birth that is newer than itself.
    fn of_saved(&self, subject: &Subject<'_>) -> Context {
        let record = subject.record;
        let in_force = self
            .in_force(subject, record.position())
            .and_then(|own| (own.time <= record.date()).then_some(own).ok_or(Doubt::Unseen));
        Context { is_late: true, ..self.context(subject, in_force, None) }
    }

    fn follow(&mut self, subject: &Subject<'_>, drops: Drops<'_>) -> (Context, Option<WantedCertificate>) {
        let Subject { record, topic, .. } = *subject;
        let (number, position) = (record.delivery.handle.number(), record.position());
        let is_certificate = record.message.topic.is_dollar();
        let is_live = !is_certificate && !self.scope.is_replayed(record);
        self.newest = self.newest.max(number);
        if topic.is_birth() {
            // Identify a birth by the message number of its certificate, which the cluster publishes directly after the birth.
            let number = number + u64::from(!is_certificate);
            if is_live {
                self.learn(subject, EventKind::Birth, number, &record.message.payload);
            } else if self.is_news(subject, number) {
                self.learn(subject, EventKind::Certificate, number, &record.message.payload);
            }
        }
        if is_live && !matches!(topic.kind, "NCMD" | "DCMD" | "NDEATH") {
            self.check_seq(subject, drops);
        }
        // A retained will gets its message number at CONNECT, and so can look like a retained replay. It is live if it follows a live
        // message, because replays come first.
        let follows_live = topic.kind == "NDEATH"
            && self.sequences.get(&subject.node).is_some_and(|last| last.position < position);
        if (is_live || follows_live) && topic.is_death() {
            self.bury(subject);
        }
        let is_event = self.latest(&subject.own, subject).is_some_and(|own| own.position == position);
        let in_force = self.in_force(subject, position - u64::from(topic.is_death()));
        let gap = in_force.ok().filter(|_| !is_event).and_then(|own| self.own_gap(subject, own, drops));
        if gap.is_none() && is_live && topic.is_data() {
            self.check_aliases(subject);
        }
        let mut context =
            self.context(subject, self.in_force(subject, position - u64::from(topic.is_death())), gap);
        context.is_death = is_event && topic.is_death();
        context.ends_values = context.is_death || (is_live && topic.is_birth() && context.is_written);
        context.follows_break =
            self.latest(&subject.breaks, subject).is_some_and(|last| last.position == position);
        if topic.is_birth() && !is_live {
            context.is_written = is_event
                && self.scope.is_replayed(record)
                && self.scope.names(&subject.own, record.delivery.time);
        }
        let wanted = (context.doubt.is_some() && topic.is_data()).then(|| WantedCertificate {
            birth: subject.own.clone(),
            numbers: self.oldest_certificate(subject, gap)..number,
        });
        (context, wanted)
    }

    /// Whether a retained birth with this message number is newer than every known birth, death and `seq` gap of its device or edge node.
    fn is_news(&self, subject: &Subject<'_>, number: u64) -> bool {
        let is_unordered = |own: &Event| own.number == 0 && self.scope.is_replayed(subject.record);
        !self.latest(&subject.own, subject).is_some_and(is_unordered) && number > self.newest_event(subject)
    }

    fn newest_event(&self, subject: &Subject<'_>) -> u64 {
        [&subject.own, &subject.node, &subject.breaks]
            .iter()
            .filter_map(|topic| Some(self.latest(topic, subject)?.number))
            .max()
            .unwrap_or(0)
    }

    /// The lowest message number that a certificate needs to decode this record. Unless a birth is known to be missing, the certificate of
    /// the birth that the link already has is enough: it shows that this birth is still valid.
    fn oldest_certificate(&self, subject: &Subject<'_>, gap: Option<Doubt>) -> u64 {
        let newest = self.newest_event(subject);
        let confirms = |own: &Event| {
            own.number == newest && (gap != Some(Doubt::Dropped) || own.kind == EventKind::Certificate)
        };
        newest + u64::from(gap.is_none() || !self.latest(&subject.own, subject).is_some_and(confirms))
    }

    fn learn(&mut self, subject: &Subject<'_>, kind: EventKind, number: u64, payload: &Bytes) {
        let session = subject.topic.device.is_none().then(|| Outline::read(payload).session).flatten();
        let (kind, birth) =
            Birth::read(payload).map_or((EventKind::Unusable, Birth::default()), |birth| (kind, birth));
        self.newest = self.newest.max(number);
        let former_session = self
            .latest(&subject.own, subject)
            .and_then(|own| if own.session == session { own.former_session } else { own.session });
        let matters = subject.topic.device.is_none() && self.sequences.get(&subject.node).is_some();
        self.timeline.add(
            Event { session, former_session, birth: birth.into(), ..subject.event(kind, number) },
            matters,
        );
    }

    fn check_seq(&mut self, subject: &Subject<'_>, drops: Drops<'_>) {
        let Subject { record, topic, node, .. } = subject;
        let is_known = self.sequences.get(node).is_some()
            || self.latest(&subject.own, subject).is_some()
            || self.latest(node, subject).is_some();
        let gap = (self.checks_seq && is_known)
            .then(|| self.sequences.follow(node, record, subject.outline.seq))
            .flatten();
        let Some(before) = gap.filter(|_| topic.kind != "NBIRTH") else { return };
        let now = record.delivery.time.0;
        let sees_all = [("NDATA", ""), ("DBIRTH", "/+"), ("DDATA", "/+"), ("DDEATH", "/+")]
            .iter()
            .all(|(kind, device)| self.scope.has_seen(&(topic.of_node(kind) + device), before.time, now));
        // A gap in `seq` that the link's own queue may have caused by dropping messages is handled by `own_gap` instead.
        let is_own = drops(DropNote::Arrivals).any_between(before.time, now)
            || has_shed(drops, before.position, before.time, record);
        if sees_all && !is_own {
            self.timeline.add(subject.event(EventKind::Break, record.delivery.handle.number()), true);
        }
    }

    /// An unknown alias is a sign of a missing birth, unless `seq` has shown all along that nothing is missing.
    fn check_aliases(&mut self, subject: &Subject<'_>) {
        let Subject { record, outline, .. } = subject;
        let is_outdated = self.in_force(subject, record.position()).is_ok_and(|own| {
            (own.kind == EventKind::Certificate || outline.seq.is_none())
                && !outline.aliases.iter().all(|alias| own.birth.has_alias(*alias))
                && !self.is_broken(subject, own)
        });
        if is_outdated && self.checks_seq {
            self.timeline.add(subject.event(EventKind::Break, record.delivery.handle.number()), true);
        }
    }

    fn bury(&mut self, subject: &Subject<'_>) {
        let (is_node, cursor) = (subject.topic.device.is_none(), self.sequences.get(&subject.node));
        // Order the death after all known messages. Its own message number is too low, because a will gets its number at CONNECT.
        let number =
            self.newest.max(self.newest_event(subject)).max(cursor.map_or(0, |cursor| cursor.number + 1));
        let node = self.latest(&subject.node, subject).filter(|_| is_node);
        let (born, former) = node.map_or((None, None), |node| (node.session, node.former_session));
        let ahead = born.zip(subject.outline.session).map_or(0, |(born, dead)| dead.wrapping_sub(born) as u8);
        if ahead > MISSED_SESSIONS || (ahead > 0 && former == subject.outline.session) {
            return;
        }
        let matters = is_node && (cursor.is_some() || born.is_some());
        self.timeline.add(subject.event(EventKind::Death, number), matters);
    }

    /// Returns the birth that is valid for the subject at `position`, or the reason why there is none.
    fn in_force(&self, subject: &Subject<'_>, position: u64) -> Result<&Event, Doubt> {
        // A new tenant inherits no birth from a removed one.
        let is_own = |event: &&Event| subject.record.tenant_since.is_none_or(|since| since.0 <= event.time);
        let [own, node] =
            [&subject.own, &subject.node].map(|topic| self.timeline.latest(topic, position).filter(is_own));
        match own.filter(|own| node.is_none_or(|node| !node.ends(own))) {
            Some(own) if own.kind == EventKind::Unusable => Err(Doubt::Unusable),
            Some(own) if own.kind == EventKind::Death => Err(Doubt::Dead),
            Some(own)
                if subject.topic.is_data()
                    && self.scope.is_replayed(subject.record)
                    && subject.record.delivery.handle.number() < own.number =>
            {
                Err(Doubt::Missing)
            }
            Some(own) => Ok(own),
            None if node.is_some_and(|node| node.kind == EventKind::Death) => Err(Doubt::Dead),
            None if self.timeline.takes_new_topics() => Err(Doubt::Missing),
            None => Err(Doubt::NoRoom),
        }
    }

    fn is_broken(&self, subject: &Subject<'_>, own: &Event) -> bool {
        self.checks_seq && self.latest(&subject.breaks, subject).is_some_and(|last| last.number >= own.number)
    }

    /// Returns why the link's queue or filters may have made it miss a birth newer than `own`, or `None` if there is no such reason.
    fn own_gap(&self, subject: &Subject<'_>, own: &Event, drops: Drops<'_>) -> Option<Doubt> {
        let now = subject.record.delivery.time.0;
        if self.is_broken(subject, own) {
            None
        } else if [&subject.own, &subject.node]
            .iter()
            .any(|topic| drops(DropNote::Birth(topic)).any_between(own.time, now))
        {
            Some(Doubt::Dropped)
        } else if has_shed(drops, own.position, own.time, subject.record) {
            Some(Doubt::Shed)
        } else {
            // A birth with number 0 was stored by 0.5.0, which learnt only from the first certificate. So a subscription to certificates is
            // not enough for it.
            let has_seen = if own.number == 0 { Scope::has_seen } else { Scope::has_seen_births };
            (!has_seen(&self.scope, &subject.own, own.time, now)).then_some(Doubt::Unseen)
        }
    }

    fn context(&self, subject: &Subject<'_>, in_force: Result<&Event, Doubt>, gap: Option<Doubt>) -> Context {
        let Subject { record, topic, outline, .. } = subject;
        let has_aliases = !outline.aliases.is_empty();
        let doubt = match in_force {
            Err(doubt) => (has_aliases || outline.lacks_types).then_some(doubt),
            Ok(_) if !(has_aliases || (outline.lacks_types && topic.is_data())) => None,
            Ok(own) if self.is_broken(subject, own) => Some(Doubt::Break),
            Ok(own) => gap.or(outline
                .aliases
                .iter()
                .any(|alias| !own.birth.has_alias(*alias))
                .then_some(Doubt::UnknownAlias)),
        };
        Context {
            birth: in_force.map(|own| Arc::clone(&own.birth)).unwrap_or_default(),
            doubt: doubt.filter(|_| !topic.is_birth()),
            is_written: !self.scope.is_only_context(record),
            is_late: record.message.topic.is_dollar() || self.scope.is_replayed(record),
            ..Context::default()
        }
    }
}

/// Whether the link's queue has dropped queued messages between an earlier message, given by `position` and `time`, and `record`.
fn has_shed(drops: Drops<'_>, position: u64, time: u64, record: &Record) -> bool {
    drops(DropNote::Oldest).any_between(position + 1, record.position())
        || drops(DropNote::Newest).any_between(time, record.delivery.time.0)
}
