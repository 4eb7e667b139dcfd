//! The table of all kinds of alarms and notices: how severe each is, what it means, and what to do. The texts are Markdown, because the
//! manual's list is made from them.

#[cfg(test)]
mod page;

use super::AlarmKind;
use super::Severity::{self, Critical, Notice, Warning};

/// The kind of record for a member that does not answer.
pub const NODE_DOWN: &str = "node-down";
/// The kind of record for a member that answers, and serves no clients.
pub const NOT_SERVING: &str = "not-serving";
/// The kind of record for a node whose process has started again.
pub const RESTARTED: &str = "restarted";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Topic {
    Messages,
    Clients,
    Node,
    Cluster,
    Links,
}

#[cfg_attr(not(test), expect(dead_code, reason = "a test makes the manual's list from the other fields"))]
struct Kind {
    topic: Topic,
    /// As an alarm. `Critical` means that messages or clients are lost, refused or stopped right now.
    severity: Severity,
    summary: &'static str,
    /// What has happened. Each is empty if the kind does not occur as that.
    as_alarm: &'static str,
    as_notice: &'static str,
    remedy: &'static str,
}

impl AlarmKind {
    /// The phrase for this kind in the cluster's health summary. It has no numbers, so that the summary rarely changes.
    pub fn summary(self) -> &'static str {
        self.row().summary
    }

    /// The severity of an alarm of this kind, as opposed to a notice.
    pub fn severity(self) -> Severity {
        self.row().severity.min(Warning)
    }

    #[expect(clippy::too_many_lines, reason = "it is a table")]
    fn row(self) -> Kind {
        match self {
            Self::BacklogDamaged => Kind {
                topic: Topic::Messages,
                severity: Critical,
                summary: "waiting messages are damaged",
                as_alarm: "A node has a damaged file of queued messages, and no other node has sent it an intact copy.",
                as_notice: "",
                remedy: "Bring back the nodes that are down, since they may have a good copy. Check the node's disk.",
            },
            Self::BacklogRoom => Kind {
                topic: Topic::Messages,
                severity: Warning,
                summary: "the room for waiting messages runs out",
                as_alarm: "Queued messages have used up [the disk budget](backlog.md#the-budget), or will use it up within an \
                    hour at the present rate. The disk budget is the disk space that all queues may use together.",
                as_notice: "",
                remedy: "Get the receivers of the longest queues running, or raise the budget. `quartet backlog show` lists \
                    them.",
            },
            Self::ClientStuck => Kind {
                topic: Topic::Messages,
                severity: Warning,
                summary: "a client gets no messages",
                as_alarm: "A client does not answer the PUBREL packets for QoS 2 messages that it received on earlier \
                    connections. These unfinished handshakes [use up its Receive Maximum](limits.md#the-qos-2-window), so \
                    the client receives no further messages. Or, for 30 s, a node has had no memory to send a large \
                    message to a client. Other clients are downloading their messages slowly, and those messages fill the \
                    memory that the node reserves for payloads.",
                as_notice: "",
                remedy: "Mend the client, or delete its session. For large messages, raise `limits.memory_mark`.",
            },
            Self::DeadLetters => Kind {
                topic: Topic::Messages,
                severity: Notice,
                summary: "the cluster has dead letters",
                as_alarm: "",
                as_notice: "The cluster has [dead letters](dead-letters.md). The notice names the client and the topic of the last \
                    one. Its subject is `denied` or `repetition`.",
                remedy: "If the denial is a mistake, correct it, and run `quartet dead-letters retry`.",
            },
            Self::DiskBelowBudget => Kind {
                topic: Topic::Messages,
                severity: Warning,
                summary: "the disk cannot hold the budget for waiting messages",
                as_alarm: "A node has less disk space for queued messages than the disk budget allows them to use. So the node's \
                    disk could fill up before the budget is used up.",
                as_notice: "",
                remedy: "Enlarge the disk, or lower the budget.",
            },
            Self::JobsFailed => Kind {
                topic: Topic::Messages,
                severity: Notice,
                summary: "jobs have failed",
                as_alarm: "",
                as_notice: "A job has failed in all the attempts that its work queue allows. The work queue keeps [the failed \
                    job](queues-reference.md#failed-jobs), so that you can retry it.",
                remedy: "`quartet queue jobs NAME --failed` lists them.",
            },
            Self::MessagesDropped => Kind {
                topic: Topic::Messages,
                severity: Critical,
                summary: "messages are dropped",
                as_alarm: "Within the last minute, the cluster dropped messages that it had accepted, for example because a queue \
                    was full.",
                as_notice: "Messages were dropped for one of [these reasons](#drops-that-are-only-a-notice). In most of these \
                    cases, the publisher or the subscriber has caused the drop.",
                remedy: "Look up the subject in [the reasons for dropped messages](undelivered.md#the-reasons).",
            },
            Self::MessagesRefused => Kind {
                topic: Topic::Messages,
                severity: Critical,
                summary: "messages are refused",
                as_alarm: "Within the last minute, the cluster refused messages for lack of room, because they can never fit or \
                    their publisher does not wait. The alarm also appears when the retained messages reach their limit.",
                as_notice: "The system to which a link forwards messages has refused some of them. The link keeps those messages \
                    in its [dead-letter queue](links-reference.md#when-the-target-fails), so that you can retry them.",
                remedy: "Make room: `quartet backlog show` lists the full queues. For a link, see `quartet link refused NAME`.",
            },
            Self::PublishersWait => Kind {
                topic: Topic::Messages,
                severity: Critical,
                summary: "publishers wait for room",
                as_alarm: "Publishers [wait for room](full-queues.md), and none of them has had a turn for 10 s, or one message \
                    has waited for a minute. The alarm names them, and the queue or store that is full. A subscriber that \
                    is only slower than its publishers raises no alarm. Or, within the last minute, a connection ended \
                    after its messages had waited for 2 s or more. These messages were not acknowledged, and are lost \
                    unless the client sends them again.",
                as_notice: "Publishers wait, or gave up waiting, at the quota of their own tenant.",
                remedy: "Get the receiver of the full queue running, or [raise its limit](backlog.md#limits). If it is gone for \
                    good, delete its session.",
            },
            Self::QueueFull => Kind {
                topic: Topic::Messages,
                severity: Notice,
                summary: "a queue is full",
                as_alarm: "",
                as_notice: "A queue with the rule `keep` is at its limit, or at that of its user, so publishers have to wait for \
                    it. At most five are named.",
                remedy: "Let its receiver catch up, or [raise its limit](backlog.md#limits).",
            },
            Self::QueueStalled => Kind {
                topic: Topic::Messages,
                severity: Warning,
                summary: "a work queue makes no progress",
                as_alarm: "A work queue has unfinished jobs, but [has made no \
                    progress](queues-reference.md#when-a-queue-makes-no-progress) for 30 s.",
                as_notice: "",
                remedy: "`quartet queue show NAME` names the job and its worker. Start a worker, or run `quartet queue retry`.",
            },
            Self::SessionAbandoned => Kind {
                topic: Topic::Messages,
                severity: Warning,
                summary: "an offline session stops its publishers, or soon will",
                as_alarm: "The queue of an offline client is full, or is expected to be within an hour. Its publishers then wait.",
                as_notice: "The queue of an offline client is half full, or is expected to be full within a day. It [will then \
                    stop publishers](full-queues.md#an-abandoned-session).",
                remedy: "Bring the client back, or [delete its session](full-queues.md#an-abandoned-session).",
            },
            Self::AccessFileDiffers => Kind {
                topic: Topic::Clients,
                severity: Notice,
                summary: "the ACL in force is not that of the file",
                as_alarm: "",
                as_notice: "The ACL that the cluster uses differs from [the ACL file](acl-reference.md#the-acl-file-of-a-node) \
                    that is set in a node's configuration.",
                remedy: "Copy the ACL in force into the file, or load the file.",
            },
            Self::CertificateEnds => Kind {
                topic: Topic::Clients,
                severity: Warning,
                summary: "a certificate is about to expire",
                as_alarm: "A certificate expires within 3 days. If its whole lifetime is less than 30 days, the alarm starts \
                    later, in the last tenth of that lifetime.",
                as_notice: "A node's certificate, a CA certificate or the operator's certificate `admin.pem` is [due for \
                    renewal](tls.md#renew-a-certificate).",
                remedy: "[Renew the certificate](tls.md#renew-a-certificate).",
            },
            Self::CertificateExpired => Kind {
                topic: Topic::Clients,
                severity: Critical,
                summary: "a certificate has expired",
                as_alarm: "A certificate of a node has expired, so TLS handshakes fail.",
                as_notice: "",
                remedy: "[Renew the certificate](tls.md#renew-a-certificate).",
            },
            Self::ClientsClosed => Kind {
                topic: Topic::Clients,
                severity: Notice,
                summary: "clients are closed",
                as_alarm: "",
                as_notice: "Within the last minute, a client was closed for lack of room. The notice names the last one. Its \
                    subject is [the reason](events-reference.md) `never-fits` or `blocks-publishers`, or `wills-pile-up` \
                    for a refused CONNECT. With the subject `publish-denied`, it names the last five MQTT 3.x clients that \
                    were [closed for a denied message](strict.md#the-price).",
                remedy: "`quartet why CLIENT` says what has closed the client.",
            },
            Self::ClientsRefused => Kind {
                topic: Topic::Clients,
                severity: Critical,
                summary: "clients are refused",
                as_alarm: "Within the last minute, clients were refused, usually because [a limit on connections or \
                    sessions](limits.md) was reached. Or a listener with `trusted_proxies` has no client, and keeps \
                    closing connections that come from another address or lack the PROXY header.",
                as_notice: "A client was refused because it logged in as a user that already has as many sessions or connections \
                    as one user may have. Or a listener has closed five connections in a row before their CONNECT, for \
                    their PROXY header, TLS or WebSocket request.",
                remedy: "Raise the limit that the subject names, or add a node. For a listener, correct its `trusted_proxies`, \
                    the balancer or the client.",
            },
            Self::FileRefused => Kind {
                topic: Topic::Clients,
                severity: Warning,
                summary: "a file cannot be used",
                as_alarm: "A node cannot use its configuration file, or a file for TLS, the ACL or API tokens. The node [keeps \
                    using the last valid version of the file](troubleshooting.md#a-file-is-refused), but a restart would \
                    fail until you fix the file.",
                as_notice: "",
                remedy: "[Mend the file](troubleshooting.md#a-file-is-refused) before the node restarts.",
            },
            Self::LoginFileRefused => Kind {
                topic: Topic::Clients,
                severity: Warning,
                summary: "a changed file of users or keys is not in force",
                as_alarm: "The section `[authentication]` of a node's configuration names a file or a JWKS address that the node \
                    cannot use. The node [keeps using the last valid content](troubleshooting.md#a-file-is-refused) that \
                    it loaded from that file or address.",
                as_notice: "",
                remedy: "[Mend the file](troubleshooting.md#a-file-is-refused) before the node restarts.",
            },
            Self::LoginFilesDiffer => Kind {
                topic: Topic::Clients,
                severity: Warning,
                summary: "the files of users or keys differ between the nodes",
                as_alarm: "A file that is used to check logins is not the same on all nodes. It can be a password file, a key \
                    file or a certificate revocation list. If you add the same password on each node separately, each \
                    node's file can get a different hash for it.",
                as_notice: "",
                remedy: "Edit the file on one node only, and copy it to all others.",
            },
            Self::LoginServerDown => Kind {
                topic: Topic::Clients,
                severity: Critical,
                summary: "the login server is down",
                as_alarm: "Within the last minute, a node could not check logins, because your HTTP authentication server or the \
                    server with your JWT keys (JWKS) failed.",
                as_notice: "",
                remedy: "Bring that server back. The node's log says what has failed.",
            },
            Self::LoginsBusy => Kind {
                topic: Topic::Clients,
                severity: Warning,
                summary: "too many logins at once",
                as_alarm: "Within the last minute, so many clients logged in at once that a node could not check all their \
                    passwords.",
                as_notice: "",
                remedy: "The clients try again. If it lasts, give the node more processors.",
            },
            Self::NoAcl => Kind {
                topic: Topic::Clients,
                severity: Notice,
                summary: "users may use all topics",
                as_alarm: "",
                as_notice: "Clients log in as users, but there is no [ACL](acl.md#restrict-topics-with-an-acl), so every user is \
                    allowed to use all topics.",
                remedy: "Load an ACL. If you mean to allow all topics, give it the line `default allow`.",
            },
            Self::TenantIsolation => Kind {
                topic: Topic::Clients,
                severity: Warning,
                summary: "one tenant can disturb another",
                as_alarm: "Clients or links depend on the setting `open_tenants`. The alarm names them.",
                as_notice: "One tenant could use up capacity that other tenants need, for example because no quotas are set for \
                    that tenant. Or the setting [`open_tenants`](tenants.md#close-the-tenants-of-an-upgraded-cluster) is \
                    on.",
                remedy: "Give the tenant quotas, or [close the tenants](tenants.md#close-the-tenants-of-an-upgraded-cluster).",
            },
            Self::TenantQuota => Kind {
                topic: Topic::Clients,
                severity: Notice,
                summary: "a tenant has reached a quota",
                as_alarm: "",
                as_notice: "A tenant (a customer whose clients are isolated from those of other customers) has reached one of [its \
                    quotas](tenants-reference.md#quotas).",
                remedy: "`quartet tenant show NAME` shows its use. Raise the quota if it should have more.",
            },
            Self::ConnectionLimit => Kind {
                topic: Topic::Node,
                severity: Critical,
                summary: "no connection is left for new clients",
                as_alarm: "A node has reached its limit of connections, so new clients must wait.",
                as_notice: "",
                remedy: "Raise `limits.maximum_connections`, or add a node.",
            },
            Self::DiskHangs => Kind {
                topic: Topic::Node,
                severity: Critical,
                summary: "the disk hangs",
                as_alarm: "A node has waited 5 s or more for its disk to sync a write to the Raft log.",
                as_notice: "",
                remedy: "Check the disk of `node.data_dir`.",
            },
            Self::MemoryMark => Kind {
                topic: Topic::Node,
                severity: Critical,
                summary: "no memory for new clients",
                as_alarm: "A node's memory use has reached its [high watermark](limits.md#memory-and-disk), which is the limit \
                    that `limits.memory_mark` sets. The node admits only clients that resume an existing session.",
                as_notice: "",
                remedy: "Give all nodes more memory, or delete sessions and retained messages that nobody needs.",
            },
            Self::PublishersSlowed => Kind {
                topic: Topic::Node,
                severity: Warning,
                summary: "publishers are slowed for lack of memory",
                as_alarm: "A node is far above its memory high watermark, so publishers at QoS 1 and 2 are throttled.",
                as_notice: "",
                remedy: "Give the node more memory.",
            },
            Self::SettingsDiffer => Kind {
                topic: Topic::Node,
                severity: Notice,
                summary: "the settings in force are not those of the file",
                as_alarm: "",
                as_notice: "The settings that the cluster uses differ from the `[settings]` section in a node's configuration. The \
                    values in that section have no effect on an existing cluster, because they are only the initial values \
                    for a new one.",
                remedy: "Change the settings with `quartet settings set`, or bring the section up to date.",
            },
            Self::ShortOfDisk => Kind {
                topic: Topic::Node,
                severity: Critical,
                summary: "messages wait and new sessions are refused for lack of disk",
                as_alarm: "A node has less free disk space than `storage.disk_reserve`. Messages at QoS 1 and 2 wait, and the \
                    cluster refuses new sessions and new subscriptions, until that node has enough space again, or [leaves \
                    service](#unhealthy-nodes).",
                as_notice: "",
                remedy: "Free or enlarge the disk.",
            },
            Self::Stopping => Kind {
                topic: Topic::Node,
                severity: Warning,
                summary: "a stop has begun",
                as_alarm: "A node has been asked to stop, and is shutting down.",
                as_notice: "",
                remedy: "Start the node again afterwards.",
            },
            Self::WrongClock => Kind {
                topic: Topic::Node,
                severity: Warning,
                summary: "a wrong clock",
                as_alarm: "A node's clock differs by more than 30 s from [the date and time that the majority of the nodes agree \
                    on](#clocks).",
                as_notice: "",
                remedy: "Set the machine's clock, and check its time service.",
            },
            Self::EntriesMissing => Kind {
                topic: Topic::Cluster,
                severity: Critical,
                summary: "committed entries are missing",
                as_alarm: "No leader can be elected, because none of the running voters has all the entries that the cluster has \
                    committed to the Raft log. The election [waits for a node that has the missing \
                    entries](members.md#a-disk-that-was-set-back).",
                as_notice: "",
                remedy: "Start the nodes that are down.",
            },
            Self::MembersLeftOut => Kind {
                topic: Topic::Cluster,
                severity: Notice,
                summary: "a restore has left out members",
                as_alarm: "",
                as_notice: "The cluster was [restored from a backup](backup.md#restore) within the last 7 days, and some nodes \
                    that were members when the backup was made have not been added again.",
                remedy: "Add those nodes again with `quartet cluster add`.",
            },
            Self::OtherCluster => Kind {
                topic: Topic::Cluster,
                severity: Critical,
                summary: "another cluster calls its member",
                as_alarm: "A node has had contact with a node that belongs to another cluster, for example because [a node with \
                    an empty disk formed a second cluster](members-reference.md#seeds).",
                as_notice: "",
                remedy: "Stop the node that the alarm names, before clients use both clusters.",
            },
            Self::PeerUnreachable => Kind {
                topic: Topic::Cluster,
                severity: Warning,
                summary: "calls to a peer fail",
                as_alarm: "One follower cannot reach another follower, although the leader is in contact with both.",
                as_notice: "",
                remedy: "Check the firewall and the MTU between the two nodes.",
            },
            Self::SecretMissing => Kind {
                topic: Topic::Cluster,
                severity: Warning,
                summary: "a link's secret is missing",
                as_alarm: "A link needs a secret, such as a password, and a node of the standby site does not have that secret. \
                    So the link would fail if you promoted the standby site.",
                as_notice: "",
                remedy: "Give the standby's nodes the secret.",
            },
            Self::SeedsTooFew => Kind {
                topic: Topic::Cluster,
                severity: Notice,
                summary: "the seeds lack members",
                as_alarm: "",
                as_notice: "Some nodes of the cluster are missing from the list `cluster.seeds`, in the configuration of the node \
                    that is first in that list. If that node restarts with an empty disk, it does not ask the missing \
                    nodes whether a cluster already exists. So it [could form a second \
                    cluster](members-reference.md#seeds).",
                remedy: "Add the missing nodes to `cluster.seeds`.",
            },
            Self::SiteHasMajority => Kind {
                topic: Topic::Cluster,
                severity: Notice,
                summary: "the cluster depends on one site",
                as_alarm: "",
                as_notice: "One [site](sites.md) (such as a data centre) contains half of the voters or more, so the cluster stops \
                    working if that site is lost.",
                remedy: "Spread the voters over three sites, or add a standby site.",
            },
            Self::StandbyBehind => Kind {
                topic: Topic::Cluster,
                severity: Warning,
                summary: "a standby site is behind",
                as_alarm: "[A standby site](sites.md#a-standby-site) is more than 10 s behind the main site. If the main site \
                    were lost now, the changes that the standby has not yet received would be lost too.",
                as_notice: "",
                remedy: "Check the standby's process and disk, and the network between the sites.",
            },
            Self::StatesDiffer => Kind {
                topic: Topic::Cluster,
                severity: Critical,
                summary: "the states of the nodes differ",
                as_alarm: "The nodes do not all have the same sessions and messages. The cause is a bug or faulty memory.",
                as_notice: "",
                remedy: "[Rebuild the node](members.md#a-node-whose-state-differs), and [report the \
                    bug](incidents.md#a-bug-report).",
            },
            Self::SwitchOverUnfinished => Kind {
                topic: Topic::Cluster,
                severity: Warning,
                summary: "a switch-over is not finished",
                as_alarm: "The main site and a standby site have begun to swap their roles in [a \
                    switch-over](sites.md#switch-over). Some nodes of the old main site are still voters.",
                as_notice: "",
                remedy: "Start the nodes of the new main site. The swap then goes on by itself.",
            },
            Self::VotesMissing => Kind {
                topic: Topic::Cluster,
                severity: Warning,
                summary: "fewer nodes vote than the layout has",
                as_alarm: "In a cluster that spans several sites, a node is meant to be a voter, but is not one yet.",
                as_notice: "",
                remedy: "Start the node. It becomes a voter when it has caught up.",
            },
            Self::LinkFails => Kind {
                topic: Topic::Links,
                severity: Warning,
                summary: "a link fails",
                as_alarm: "A link's last attempt to forward messages has failed, and the link is trying again.",
                as_notice: "",
                remedy: "`quartet link show NAME` prints the error.",
            },
            Self::LinkLoss => Kind {
                topic: Topic::Links,
                severity: Critical,
                summary: "the target or source of a link has lost data",
                as_alarm: "The system at the other end of a link [has lost messages](links-reference.md#losses).",
                as_notice: "Another broker has lost the MQTT session that a link had there, or a link's Kafka topic was deleted \
                    and created again. If the link knows that the session or topic still held messages, it raises the \
                    alarm `link-loss` instead of this notice.",
                remedy: "Restore the messages in that system if you can. Then end the alarm with `quartet link dismiss NAME`.",
            },
            Self::LinkPaused => Kind {
                topic: Topic::Links,
                severity: Warning,
                summary: "a link is paused",
                as_alarm: "Promoting a standby site pauses all links. One link is still paused, and messages are waiting for it.",
                as_notice: "A link is paused.",
                remedy: "Check the link's target, and run `quartet link resume NAME`.",
            },
            Self::LinkStuck => Kind {
                topic: Topic::Links,
                severity: Warning,
                summary: "a link is stuck",
                as_alarm: "Messages are waiting for a link, and the link's target has accepted no message for 30 s.",
                as_notice: "",
                remedy: "`quartet link show NAME` says what the link waits for.",
            },
            Self::LinkTerms => Kind {
                topic: Topic::Links,
                severity: Warning,
                summary: "a link's messages get less than their guarantee",
                as_alarm: "The other broker gives a link's messages [less than their \
                    guarantee](links-targets-reference.md#the-terms-of-the-other-broker), or does not end one of its old \
                    subscriptions.",
                as_notice: "",
                remedy: "Change the other broker, or accept its terms with the option that the alarm names.",
            },
            Self::Unknown => Kind {
                topic: Topic::Cluster,
                severity: Warning,
                summary: "an alarm that only a newer release knows",
                as_alarm: "A node of a newer release has an alarm that this release does not know.",
                as_notice: "",
                remedy: "Run `quartet status` with the newer program.",
            },
        }
    }
}
