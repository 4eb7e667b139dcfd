//! Raises alarms for counters that have risen recently, and for positions that have stopped advancing. These alarms clear by themselves.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use quartet_admin::alarms::{Alarm, AlarmKind};

/// An alarm is shown for this long after it last happened, so that a check each minute sees it.
pub(super) const SHOWN_FOR: Duration = Duration::from_secs(60);

/// A position, such as a link's, counts as stuck if it has not advanced for this long. It equals the time that a link waits for its
/// target's answer.
pub(super) const STUCK_AFTER: Duration = Duration::from_secs(30);

/// For this long after a change, a rising counter may be its result. Many clients publish only every few minutes.
const AFTER_CHANGE: Duration = Duration::from_secs(600);

/// The most notices of quotas that a node shows. Thousands of tenants may be at one.
const MOST_OF_QUOTAS: usize = 200;

/// A sampled counter or position, and the alarm that it may raise.
pub(super) enum Reading {
    /// How often something has happened. The recent count is appended to the alarm's cause.
    Count(Alarm, u64),
    /// Like `Count`, but it counts only for `AFTER_CHANGE` after `version` has changed. There is one such reading.
    CountAfterChange { alarm: Alarm, total: u64, version: u64 },
    /// How much of the later `Count` with this key is no reason for an alarm.
    Excused(Key, u64),
    /// The progress of something that has work to do. The alarm is raised if the value stays unchanged for `STUCK_AFTER`.
    Position(Alarm, u64),
}

type Key = (i32, Option<String>, String);

/// The previous counters and positions, with which new ones are compared. It stays small: a few dozen entries, plus two per link.
#[derive(Default)]
pub(super) struct Recent {
    totals: BTreeMap<Key, u64>,
    excused: BTreeMap<Key, u64>,
    episodes: BTreeMap<Key, Episode>,
    positions: BTreeMap<Key, (u64, Instant)>,
    /// The last version of `CountAfterChange`, and when this node saw it change.
    version: u64,
    changed: Option<Instant>,
    /// Whether the node has served clients yet. Until then it is replaying old log entries, so rising cluster counters raise no alarm.
    has_served: bool,
}

/// A run of increases of one counter, less than [`SHOWN_FOR`] apart, which are reported as one alarm.
struct Episode {
    alarm: Alarm,
    count: u64,
    ends: Instant,
}

impl Recent {
    /// Compares `readings` with the previous ones, and returns the active alarms. `serves` says whether the node was serving clients before
    /// they were taken.
    pub(super) fn look(&mut self, readings: Vec<Reading>, serves: bool, now: Instant) -> Vec<Alarm> {
        self.episodes.retain(|_, episode| now < episode.ends);
        let (totals, positions) = (std::mem::take(&mut self.totals), std::mem::take(&mut self.positions));
        let mut alarms = Vec::new();
        let excused = std::mem::take(&mut self.excused);
        for reading in readings {
            let reading = match reading {
                Reading::CountAfterChange { alarm, total, version }
                    if self.poll_recent_change(version, now) =>
                {
                    Reading::Count(alarm, total)
                }
                other => other,
            };
            match reading {
                Reading::CountAfterChange { alarm, total, .. } => _ = self.totals.insert(alarm.key(), total),
                Reading::Excused(key, total) => _ = self.excused.insert(key, total),
                Reading::Count(alarm, total) => {
                    let key = alarm.key();
                    // A counter that has fallen was reset, as when a link's task restarts. Its whole value is then new.
                    let risen = total.checked_sub(totals.get(&key).copied().unwrap_or(0)).unwrap_or(total);
                    let newly_excused = self
                        .excused
                        .get(&key)
                        .map_or(0, |now| now.saturating_sub(excused.get(&key).copied().unwrap_or(0)));
                    let risen = risen.saturating_sub(newly_excused);
                    if risen > 0 && (self.has_served || alarm.node.is_some()) {
                        let count = risen + self.episodes.get(&key).map_or(0, |episode| episode.count);
                        self.episodes.insert(key.clone(), Episode { alarm, count, ends: now + SHOWN_FOR });
                    }
                    self.totals.insert(key, total);
                }
                // Ignore positions while this node is not serving: its state may lag, so they could wrongly look stuck.
                Reading::Position(..) if !serves => {}
                Reading::Position(alarm, position) => {
                    let key = alarm.key();
                    let same = positions.get(&key).filter(|(before, _)| *before == position);
                    let since = same.map_or(now, |(_, since)| *since);
                    self.positions.insert(key, (position, since));
                    alarms.extend((now.duration_since(since) >= STUCK_AFTER).then_some(alarm));
                }
            }
        }
        self.has_served |= serves;
        let mut of_quotas = 0;
        let shown = self.episodes.iter().filter(|((kind, ..), _)| {
            let is_quota = *kind == AlarmKind::TenantQuota as i32;
            of_quotas += usize::from(is_quota);
            !is_quota || of_quotas <= MOST_OF_QUOTAS
        });
        alarms.extend(shown.map(|(_, episode)| episode).map(|Episode { alarm, count, ends }| Alarm {
            cause: format!("{}: {count}", alarm.cause),
            ends_in_milliseconds: u64::try_from(ends.duration_since(now).as_millis()).ok(),
            ..alarm.clone()
        }));
        alarms
    }

    fn poll_recent_change(&mut self, version: u64, now: Instant) -> bool {
        if std::mem::replace(&mut self.version, version) != version && self.has_served {
            self.changed = Some(now);
        }
        self.changed.is_some_and(|changed| now.duration_since(changed) < AFTER_CHANGE)
    }
}

#[cfg(test)]
mod tests {
    use quartet_admin::alarms::AlarmKind;

    use super::*;

    fn dropped() -> Alarm {
        Alarm::new(AlarmKind::MessagesDropped, "full", "dropped", "")
    }

    /// Feeds in each reading at its time in seconds, and returns the alarm text and remaining seconds after each. The node serves from
    /// second 10 on.
    fn shown<const N: usize>(readings: [(u64, Option<Reading>); N]) -> [String; N] {
        let (mut recent, start) = (Recent::default(), Instant::now());
        readings.map(|(second, reading)| {
            let alarms =
                recent.look(Vec::from_iter(reading), second >= 10, start + Duration::from_secs(second));
            let words =
                |one: &Alarm| format!("{} for {}", one.cause, one.ends_in_milliseconds.unwrap_or(0) / 1000);
            alarms.iter().map(words).collect()
        })
    }

    #[test]
    fn alarm_is_shown_for_a_minute_after_its_counter_last_rose() {
        let readings = [(10, 0), (11, 2), (41, 3), (100, 3), (101, 3), (102, 4), (103, 1)];
        assert_eq!(
            shown(readings.map(|(second, total)| (second, Some(Reading::Count(dropped(), total))))),
            [
                "",
                "dropped: 2 for 60",
                "dropped: 3 for 60",
                "dropped: 3 for 1",
                "",
                "dropped: 1 for 60",
                "dropped: 2 for 60"
            ]
        );
    }

    #[test]
    fn counts_replayed_from_the_log_at_startup_raise_no_alarm() {
        let readings = [(0, 500), (5, 700), (10, 800), (11, 801)];
        let of = |alarm: Alarm| {
            shown(readings.map(|(second, total)| (second, Some(Reading::Count(alarm.clone(), total)))))
        };
        assert_eq!(of(dropped()), ["", "", "", "dropped: 1 for 60"]);
        assert_eq!(of(dropped().on("node-1"))[0], "dropped: 500 for 60", "a node's own count has no past");
    }

    #[test]
    fn count_after_a_change_is_shown_only_if_it_rises_within_ten_minutes() {
        let readings = [(10, 5, 1), (11, 6, 1), (12, 8, 2), (611, 9, 2), (700, 10, 2)];
        let reading = |total, version| Some(Reading::CountAfterChange { alarm: dropped(), total, version });
        assert_eq!(
            shown(readings.map(|(second, total, version)| (second, reading(total, version)))),
            ["", "", "dropped: 2 for 60", "dropped: 1 for 60", ""]
        );
    }

    #[test]
    fn position_raises_an_alarm_after_30_seconds_without_progress() {
        let readings = [
            (0, Some(1)),
            (31, Some(1)),
            (60, Some(1)),
            (61, Some(1)),
            (62, Some(2)),
            (70, None),
            (99, Some(2)),
        ];
        let stuck =
            shown(readings.map(|(second, at)| (second, at.map(|at| Reading::Position(dropped(), at)))));
        assert_eq!(stuck.map(|words| !words.is_empty()), [false, false, false, true, false, false, false]);
    }
}
