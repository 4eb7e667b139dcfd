//! Parses the lines of golden scripts. These are the commands, by example. Options are in brackets.
//!
//! # Clients
//!
//! In a script, a name such as `alice` is a client id, and stands for that client's newest connection. `alice.1` is her first connection.
//!
//! ```text
//! alice CONNECT [node=B] [clean] [expiry=60|never] [receive_maximum=2] [read_at=-1] [principal=x] [v3] [maximum_packet_size=20]
//!               [will=w/alice [will_text=gone] [will_qos=2] [delay=30] [will_expiry=10] [will_retain]]
//! alice CONNECT waits                         her messages wait for room, as with `v3`; otherwise she has `when-full` = `refuse`
//! acme/plc CONNECT tenant=acme                connects in a tenant, given by name or id; names include the tenant's prefix
//! alice DISCONNECT [expiry=0] [will]
//! alice LOST                                  the socket closes without a DISCONNECT
//! alice PUBLISH t "hi" [qos=2] [id=7] [dup] [retain] [expiry=10] [refuse=0x87] [key=k] [pad=100] [properties=type:a+utf8:1+name:value]
//!                                             `pad` appends zero bytes, which the output omits
//! alice PUBLISH t "hi" first|next|aside [expired] [outdated]
//!                                             alice's node proposes a message that has waited
//! alice AWAIT t "hi" [stalled]                alice's node asks for room for this message; `alice AWAIT nothing` ends her wait
//! alice SILENT                                alice's node reports that she acknowledges nothing; `BEHIND`, that she never catches up
//! alice PUBACK 1 [2 3 …] [reason=0x80]        one command; likewise PUBREC, PUBREL, PUBCOMP, DISCARD, WITHHELD and LEFTOUT
//! alice SUBSCRIBE a @1, b/# @2 no_local as_published handling=1 [identifier=5] [refuse=0x8F]
//!                                             `@` sets the QoS of one filter, and `qos=` the QoS of all filters
//! alice UNSUBSCRIBE a, b/#
//! alice REPLAYED                              alice's node has written the last batch of retained messages at QoS 0
//! alice PUBLISH t "" dup stale_alias          a resend with a topic alias of an earlier connection
//! alice PUBLISH t "" dup by_alias             a resend with only a topic alias, which this connection has defined
//! alice SUPERSEDED t "x" [principal=x]        a QoS 0 PUBLISH behind a CONNECT that was superseded
//! alice BATCH 300                             alice's node reports that she acknowledges 300 messages at a time
//! alice ANSWERWINDOW 10                       alice's node limits her to 10 open deliveries, so that her results keep pace
//! alice CLOSEWINDOW                           alice's node stops
//! alice WINDOW 3                              alice's node limits her to 3 open QoS 2 handshakes
//! db TAKE [node=B] [window=2] [read_at=3]     a node starts to run the link `db`, which then acts as a connection
//! web ONCE t "hi" key=1 [content=2] [retain] [valid_until=0] [http]
//!                                             publishes with an idempotency key; `http` needs cluster version 6
//! ```
//!
//! # Operators
//!
//! ```text
//! settings maximum_inflight=2 …
//! acl allow everyone all a/#; deny client bob receive a/b
//!                                             loads an ACL; `acl none` clears it; `replaces=3` bases it on the ACL of entry 3
//! end alice [last_connect=3]                  ends alice's session (only if its last CONNECT was in entry 3)
//! remove a a/b [number=0]                     removes retained messages (only the first message ever retained)
//! link db define a/# b [qos=1] [read_at=3]    adds or replaces a link; also `pause`, `resume` and `remove`
//! stream s a/# [keep=60] [maximum=99]
//! queue q a/# [key=topic.2] [window=1] [attempts=2] [pause=1] [timeout=5] [dead=x]
//! cancel 1                                    cancels delayed message 1
//! letters retry [again]                       retries all dead letters of the cluster; also `letters clear 1` and `show letters`
//! limit session bob [messages=2] [bytes=9] [age=5] [keep|drop-oldest|drop-newest] [read_at=3]
//!                                             sets queue limits; also `limit user`
//! tenant acme [sessions=2 …] [disable]
//! tenant acme remove [force]
//! user ann [tenant=acme] [owns=plc] [remove]
//! ban acme/plc
//! api-token t tenant=acme
//! ```
//!
//! # Nodes and the leader
//!
//! ```text
//! NODEUP A 2                                  node A starts its second run; `NODEDOWN A 2` ends that run
//! wait 5                                      advances time by 5 seconds
//! cluster 3                                   as the first command: the release with cluster version 3 has formed the cluster
//! upgrade [4]                                 raises the cluster version to the newest (or to 4)
//! vote A 7 digest=1                           node A reports its digest of the state at entry 7
//! report A number=1 [since=1] [packets_received=5 …] [uptime=9] [name=node-a]
//!                                             node A reports its counters for $SYS
//! disk A short                                node A is short of disk space; `disk A room` ends the shortage
//! room A 1000 [live=30]                       node A reports its disk space for queues (and the bytes that they really use)
//! refill [again]                              the leader loads queued messages from disk; `again` repeats the last such command
//! history [again]                             the leader loads stream history for the next reader
//! due [again]                                 the leader publishes the messages that are due
//! sys [term=1] [leader=A] [interval=10000]    the leader updates $SYS; `interval=0` deletes it
//! ```
//!
//! # Faults
//!
//! ```text
//! restart                                     continues with the state loaded from the checkpoint rows
//! poison alice                                acts as if a command of alice had made `apply` panic
//! lose …command…                              the command gets its number, but never reaches the log
//! resend A                                    node A resends its commands that have not been applied
//! replay A                                    node A resends all commands of its current run
//! ```
//!
//! # Output and shortcuts
//!
//! ```text
//! show alice                                  prints a session; also `$share/g/t`, `$queue/q`, `backlog` and `tenant acme`
//! trace                                       from now on, also prints what is stored, released and routed
//! cycle 100 alice t qos=1 bob                 alice publishes 100 messages and bob acknowledges them, without output
//! fill 300 alice home/                        alice retains 300 messages at QoS 1, on home/0000 and so on, without output
//! fill 300 alice home/ unkept                 the same at QoS 0, and not retained
//! drain bob SUBSCRIBE a/#                     bob acknowledges QoS 0 and 1 messages until no more arrive; prints their number
//! & …command…                                 runs in the same log entry as the line above
//! ```

use std::collections::BTreeMap;

/// A parsed script line, split into words and `key=value` options. A quoted text is one word.
#[derive(Clone, Debug, Default)]
pub(crate) struct Line {
    pub(crate) words: Vec<String>,
    options: BTreeMap<String, String>,
}

pub(crate) type Outcome<T> = Result<T, String>;

impl Line {
    pub(crate) fn parse(line: &str) -> Outcome<Self> {
        let mut parsed = Self::default();
        let mut rest = line.trim();
        while !rest.is_empty() {
            if let Some(quoted) = rest.strip_prefix('"') {
                let (text, after) = quoted.split_once('"').ok_or("a quote is not closed")?;
                parsed.words.push(text.into());
                rest = after.trim_start();
                continue;
            }
            let (word, after) = rest.split_once(' ').unwrap_or((rest, ""));
            match word.split_once('=') {
                Some((key, value)) => {
                    parsed.options.insert(key.into(), value.into());
                }
                None => parsed.words.push(word.into()),
            }
            rest = after.trim_start();
        }
        Ok(parsed)
    }

    pub(crate) fn word(&self, at: usize) -> Outcome<&str> {
        let word = self.words.get(at).map(String::as_str);
        word.ok_or_else(|| format!("word {} is missing", at + 1))
    }

    pub(crate) fn number(&self, at: usize) -> Outcome<u64> {
        number(self.word(at)?)
    }

    pub(crate) fn has(&self, word: &str) -> bool {
        self.words.iter().any(|found| found == word)
    }

    pub(crate) fn text(&self, key: &str) -> Option<&str> {
        self.options.get(key).map(String::as_str)
    }

    pub(crate) fn option(&self, key: &str) -> Outcome<Option<u64>> {
        self.text(key).map(number).transpose()
    }

    pub(crate) fn options(&self) -> impl Iterator<Item = (&str, &str)> {
        self.options.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }
}

pub(crate) fn number(text: &str) -> Outcome<u64> {
    let number = match text.strip_prefix("0x") {
        Some(hex) => u64::from_str_radix(hex, 16),
        None => text.parse(),
    };
    number.map_err(|_| format!("{text} is no number"))
}
