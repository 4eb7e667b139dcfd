# `promtool test rules`: a healthy cluster is quiet, and what is wrong is said in time.
rule_files: [quartet.rules.yml]
evaluation_interval: 15s
tests:
  - name: three nodes that serve
    interval: 15s
    input_series:
      - {series: 'quartet_raft_is_leader{job="q", instance="a"}', values: "1x80"}
      - {series: 'quartet_raft_is_leader{job="q", instance="b"}', values: "0x80"}
      - {series: 'quartet_raft_is_leader{job="q", instance="c"}', values: "0x80"}
      - {series: 'quartet_raft_term{job="q", instance="a"}', values: "7x80"}
      - {series: 'quartet_raft_term{job="q", instance="b"}', values: "7x80"}
      - {series: 'quartet_raft_term{job="q", instance="c"}', values: "7x80"}
      - {series: 'quartet_raft_members{job="q", instance="a"}', values: "3x80"}
      - {series: 'quartet_raft_voters{job="q", instance="a"}', values: "3x80"}
      - {series: 'quartet_serving{job="q", instance="a"}', values: "1x80"}
      - {series: 'quartet_serving{job="q", instance="b"}', values: "1x80"}
      - {series: 'quartet_serving{job="q", instance="c"}', values: "1x80"}
      - {series: 'quartet_messages_undelivered_total{job="q", instance="a", reason="queue_full"}', values: "5x80"}
      - {series: 'quartet_fsync_seconds_bucket{job="q", instance="a", le="0.01"}', values: "0+100x80"}
      - {series: 'quartet_fsync_seconds_bucket{job="q", instance="a", le="+Inf"}', values: "0+100x80"}
    alert_rule_test:
      - {alertname: QuartetNoLeader, eval_time: 20m, exp_alerts: []}
      - {alertname: QuartetMemberMissing, eval_time: 20m, exp_alerts: []}
      - {alertname: QuartetNoFailureTolerated, eval_time: 20m, exp_alerts: []}
      - {alertname: QuartetNodeNotServing, eval_time: 20m, exp_alerts: []}
      - {alertname: QuartetSlowDisk, eval_time: 20m, exp_alerts: []}
      - {alertname: QuartetMessagesNotQueued, eval_time: 20m, exp_alerts: []}

  - name: a standby is cut off
    interval: 15s
    input_series:
      - {series: 'quartet_serving{job="q", instance="d"}', values: "0x40"}
      - {series: 'quartet_standby{job="q", instance="d"}', values: "1x40"}
      - {series: 'quartet_standby_lag_seconds{job="q", instance="a", peer="d"}', values: "0x20 15+15x20"}
    alert_rule_test:
      - {alertname: QuartetNodeNotServing, eval_time: 5m, exp_alerts: []}
      - {alertname: QuartetStandbyBehind, eval_time: 5m, exp_alerts: []}
      - alertname: QuartetStandbyBehind
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, peer: d}
            exp_annotations:
              summary: The standby d of the cluster q is behind.
              description: What it lacks would be lost with the main site. Check its process, its disk and the network to it.

  - name: one of three is gone, then the leader too
    interval: 15s
    input_series:
      - {series: 'quartet_raft_is_leader{job="q", instance="a"}', values: "1x80 0x10"}
      - {series: 'quartet_raft_is_leader{job="q", instance="b"}', values: "0x90"}
      - {series: 'quartet_raft_term{job="q", instance="a"}', values: "7x90"}
      - {series: 'quartet_raft_term{job="q", instance="b"}', values: "7x90"}
      - {series: 'quartet_raft_members{job="q", instance="a"}', values: "3x90"}
      - {series: 'quartet_raft_voters{job="q", instance="a"}', values: "3x90"}
      - {series: 'quartet_serving{job="q", instance="a"}', values: "1x90"}
      - {series: 'quartet_serving{job="q", instance="b"}', values: "1x90"}
    alert_rule_test:
      - {alertname: QuartetNoLeader, eval_time: 20m, exp_alerts: []}
      - alertname: QuartetMemberMissing
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: q}
            exp_annotations:
              summary: A member of the cluster q does not answer.
              description: Start it again; if its disk is lost, replace it (`quartet cluster replace`). `quartet cluster status` says which it is.
      - alertname: QuartetNoFailureTolerated
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, job: q}
            exp_annotations:
              summary: One more failure, and the cluster q acknowledges nothing.
              description: Bring the missing nodes back, or replace them, before anything is restarted or updated.
      - alertname: QuartetNoLeader
        eval_time: 21m
        exp_alerts:
          - exp_labels: {severity: critical, job: q}
            exp_annotations:
              summary: Nobody leads the cluster q, and nothing is acknowledged.
              description: Bring back nodes until a majority of the voters runs and reaches each other. `quartet cluster status` says who is missing.

  - name: all are silent
    interval: 15s
    input_series:
      - {series: 'quartet_raft_is_leader{job="q", instance="a"}', values: "1x40 stale _x80"}
      - {series: 'quartet_raft_is_leader{job="q", instance="b"}', values: "0x40 stale _x80"}
    alert_rule_test:
      - {alertname: QuartetNoLeader, eval_time: 10m, exp_alerts: []}
      - alertname: QuartetNoLeader
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, job: q}
            exp_annotations:
              summary: Nobody leads the cluster q, and nothing is acknowledged.
              description: Bring back nodes until a majority of the voters runs and reaches each other. `quartet cluster status` says who is missing.

  - name: a slow disk, and queues that are full
    interval: 15s
    input_series:
      - {series: 'quartet_fsync_seconds_bucket{job="q", instance="a", le="0.1"}', values: "0x80"}
      - {series: 'quartet_fsync_seconds_bucket{job="q", instance="a", le="0.2"}', values: "0+10x80"}
      - {series: 'quartet_fsync_seconds_bucket{job="q", instance="a", le="+Inf"}', values: "0+10x80"}
      - {series: 'quartet_messages_undelivered_total{job="q", instance="a", reason="queue_full"}', values: "0x40 1+10x40"}
    alert_rule_test:
      - alertname: QuartetSlowDisk
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, instance: a}
            exp_annotations:
              summary: a needs 199ms for a synced write.
              description: Whatever is acknowledged waits for one. Give the data directory a disk of its own; `quartet doctor` measures it.
      - alertname: QuartetMessagesNotQueued
        eval_time: 14m
        exp_alerts:
          - exp_labels: {severity: warning, job: q}
            exp_annotations:
              summary: Queues in the cluster q are full, and drop messages.
              description: Find the clients that stay offline or do not keep up, or give them more room (`quartet backlog show`).

  - name: a session expires with its messages, and other messages expire
    interval: 15s
    input_series:
      - {series: 'quartet_messages_undelivered_total{job="q", instance="a", reason="session_expired"}', values: "0x40 5x40"}
      - {series: 'quartet_messages_undelivered_total{job="q", instance="a", reason="expired"}', values: "0+1x80"}
    alert_rule_test:
      - alertname: QuartetMessagesUndelivered
        eval_time: 14m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, reason: session_expired}
            exp_annotations:
              summary: The cluster q has dropped messages that it had accepted, for the reason session_expired.
              description: The log of each node names the receivers, and says what to do.

  - name: a publisher is denied
    interval: 15s
    input_series:
      - {series: 'quartet_publishes_denied_total{job="q", instance="a"}', values: "0x40 5x40"}
    alert_rule_test:
      - alertname: QuartetPublishersDenied
        eval_time: 14m
        exp_alerts:
          - exp_labels: {severity: warning, job: q}
            exp_annotations:
              summary: The cluster q has acknowledged messages that their publishers may not publish.
              description: See `quartet dead-letters list`. If the denial is a mistake, correct it and run `quartet dead-letters retry`.

  - name: a changed ACL denies stored messages
    interval: 15s
    input_series:
      - {series: 'quartet_stored_messages_denied_total{job="q", instance="a"}', values: "0x40 5x40"}
    alert_rule_test:
      - alertname: QuartetChangeDropsMessages
        eval_time: 14m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, instance: a}
            exp_annotations:
              summary: The cluster q drops stored messages, since an ACL, a group, a token or a link has changed.
              description: Find the change with `quartet audit`. Undoing it saves the messages that still wait.

  - name: a node joins a cluster that has had elections and full queues
    interval: 15s
    input_series:
      - {series: 'quartet_raft_term{job="q", instance="a"}', values: "40x80"}
      - {series: 'quartet_raft_term{job="q", instance="b"}', values: "0x40 40x40"}
      - {series: 'quartet_messages_undelivered_total{job="q", instance="a", reason="queue_full"}', values: "500x80"}
      - {series: 'quartet_messages_undelivered_total{job="q", instance="b", reason="queue_full"}', values: "0x40 500x40"}
    alert_rule_test:
      - {alertname: QuartetElectionsRepeat, eval_time: 12m, exp_alerts: []}
      - {alertname: QuartetMessagesNotQueued, eval_time: 12m, exp_alerts: []}

  - name: one leader after the other
    interval: 15s
    input_series:
      - {series: 'quartet_raft_term{job="q", instance="a"}', values: "7+1x80"}
    alert_rule_test:
      - alertname: QuartetElectionsRepeat
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: q}
            exp_annotations:
              summary: The leader of the cluster q changed more than five times in a quarter of an hour.
              description: Look for nodes short of processor time, a slow disk, or a network that loses packets.

  - name: two of three voters serve, and two learners
    interval: 15s
    input_series:
      - {series: 'quartet_raft_voters{job="q", instance="a"}', values: "3x80"}
      - {series: 'quartet_serving{job="q", instance="a"}', values: "1x80"}
      - {series: 'quartet_serving{job="q", instance="b"}', values: "1x80"}
      - {series: 'quartet_serving{job="q", instance="d"}', values: "1x80"}
      - {series: 'quartet_serving{job="q", instance="e"}', values: "1x80"}
      - {series: 'quartet_raft_is_voter{job="q", instance="a"}', values: "1x80"}
      - {series: 'quartet_raft_is_voter{job="q", instance="b"}', values: "1x80"}
      - {series: 'quartet_raft_is_voter{job="q", instance="d"}', values: "0x80"}
      - {series: 'quartet_raft_is_voter{job="q", instance="e"}', values: "0x80"}
    alert_rule_test:
      - alertname: QuartetNoFailureTolerated
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, job: q}
            exp_annotations:
              summary: One more failure, and the cluster q acknowledges nothing.
              description: Bring the missing nodes back, or replace them, before anything is restarted or updated.

  - name: memory stays just below its mark, since clients are refused
    interval: 15s
    input_series:
      - {series: 'quartet_memory_used_bytes{job="q", instance="a"}', values: "95x80"}
      - {series: 'quartet_memory_mark_bytes{job="q", instance="a"}', values: "100x80"}
      - {series: 'quartet_memory_used_bytes{job="q", instance="b"}', values: "80x80"}
      - {series: 'quartet_memory_mark_bytes{job="q", instance="b"}', values: "100x80"}
    alert_rule_test:
      - alertname: QuartetMemoryAtMark
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, instance: a}
            exp_annotations:
              summary: a refuses new clients to stay within its memory, or soon will.
              description: Give the node more memory, or its clients fewer or shorter queues.

  - name: an account was wrong on two of three nodes
    interval: 15s
    input_series:
      - {series: 'quartet_faults_total{job="q", instance="a", kind="message"}', values: "0x20 1x80"}
      - {series: 'quartet_faults_total{job="q", instance="b", kind="message"}', values: "0x20 1x80"}
      - {series: 'quartet_faults_total{job="q", instance="c", kind="message"}', values: "0x100"}
      - {series: 'quartet_faults_total{job="q", instance="a", kind="session"}', values: "0x100"}
    alert_rule_test:
      - {alertname: QuartetAccountWrong, eval_time: 4m, exp_alerts: []}
      - alertname: QuartetAccountWrong
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, kind: message}
            exp_annotations:
              summary: "The core of a node of the cluster q found a wrong account: message."
              description: It is an error of Quartet, and the node goes on. Report it, with the logs, which say where and since when.

  - name: the target of a link is away until its queue is full
    interval: 15s
    input_series:
      - {series: 'quartet_link_lag_seconds{job="q", instance="a", link="db"}', values: "0+15x40"}
      - {series: 'quartet_link_dropped_total{job="q", instance="a", link="db"}', values: "0x20 1+1x20"}
      - {series: 'quartet_link_refused_total{job="q", instance="a", link="db"}', values: "0x40"}
    alert_rule_test:
      - {alertname: QuartetLinkLags, eval_time: 1m, exp_alerts: []}
      - {alertname: QuartetLinkLeavesMessagesOut, eval_time: 4m, exp_alerts: []}
      - alertname: QuartetLinkLags
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, link: db}
            exp_annotations:
              summary: Messages wait for the link db of the cluster q.
              description: quartet link show says why they wait, and quartet backlog show how long the room lasts.
      - alertname: QuartetLinkLeavesMessagesOut
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, link: db}
            exp_annotations:
              summary: Messages have not reached the target of the link db of the cluster q.
              description: Its queue was full, or the target refused them. See quartet link show.

  - name: a database loses rows, and an operator dismisses that
    interval: 15s
    input_series:
      - {series: 'quartet_link_lost_messages{job="q", instance="a", link="db"}', values: "3x20 0x20"}
    alert_rule_test:
      - {alertname: QuartetLinkHasLosses, eval_time: 8m, exp_alerts: []}
      - alertname: QuartetLinkHasLosses
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, link: db}
            exp_annotations:
              summary: The target or source of the link db of the cluster q has lost messages.
              description: quartet link show says which, and quartet link dismiss ends this alert.

  - name: a worker is away for a moment, and then for good
    interval: 15s
    input_series:
      - {series: 'quartet_work_queue_stalled_jobs{job="q", instance="a", work_queue="jobs"}', values: "0 1x4 0x10 3x20"}
    alert_rule_test:
      - {alertname: QuartetWorkQueueStalled, eval_time: 3m, exp_alerts: []}
      - alertname: QuartetWorkQueueStalled
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, work_queue: jobs}
            exp_annotations:
              summary: The work queue jobs of the cluster q makes no progress.
              description: "`quartet queue show jobs` names the key and the worker that holds it."

  - name: a backlog grows until publishers are refused, and one of its files is damaged
    interval: 15s
    input_series:
      - {series: 'quartet_backlog_seconds_left{job="q", instance="a"}', values: "Inf Inf Inf Inf 90000x16 7200x40"}
      - {series: 'quartet_backlog_seconds_left{job="q", instance="b"}', values: "90000x61"}
      - {series: 'quartet_messages_refused_total{job="q", instance="a"}', values: "3x40 4+1x20"}
      - {series: 'quartet_backlog_damaged_files{job="q", instance="b"}', values: "0x10 1 0x29 1x20"}
    alert_rule_test:
      - {alertname: QuartetBacklogRoomEnds, eval_time: 5m, exp_alerts: []}
      - {alertname: QuartetPublishersRefused, eval_time: 9m, exp_alerts: []}
      - {alertname: QuartetBacklogDamaged, eval_time: 3m, exp_alerts: []}
      - alertname: QuartetBacklogRoomEnds
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: q}
            exp_annotations:
              summary: The room for waiting messages in the cluster q lasts 2h 0m 0s at the present rate.
              description: Then publishers wait, or messages are dropped. `quartet backlog show` says whose queues use it.
      - alertname: QuartetPublishersRefused
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: q}
            exp_annotations:
              summary: The cluster q refuses messages for lack of room.
              description: Their publishers do not wait, or they can never fit. `quartet backlog show` has the full queues.
      - alertname: QuartetBacklogDamaged
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: critical, job: q, instance: b}
            exp_annotations:
              summary: b has a damaged file of waiting messages, and no peer has given it a good copy.
              description: Its receivers wait. Bring back the nodes that are missing, and check this disk.

  - name: publishers wait for a slow reader, then stand, and then give up
    interval: 15s
    input_series:
      - {series: 'quartet_held_longest_seconds{job="q", instance="a"}', values: "2x20 15+15x7 0x20"}
      - {series: 'quartet_waiting_line_seconds{job="q", instance="b", rank="1", kind="session"}', values: "2x20 15+15x7"}
      - {series: 'quartet_waits_given_up_total{job="q", instance="a"}', values: "0x28 1x20"}
    alert_rule_test:
      - {alertname: QuartetPublishersWait, eval_time: 6m, exp_alerts: []}
      - {alertname: QuartetPublishersGiveUp, eval_time: 7m, exp_alerts: []}
      - alertname: QuartetPublishersWait
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, job: q}
            exp_annotations:
              summary: A publisher in the cluster q has waited 2m 0s for room.
              description: "`quartet status` says who waits for whom. Let that receiver catch up, or give it more room."
      - alertname: QuartetPublishersGiveUp
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: warning, job: q}
            exp_annotations:
              summary: Publishers in the cluster q disconnect while their messages wait for room.
              description: The log of their node names them, and `quartet backlog show` has the full queues.

  - name: a node stops serving
    interval: 15s
    input_series:
      - {series: 'quartet_serving{job="q", instance="a"}', values: "1x4 0x20"}
    alert_rule_test:
      - {alertname: QuartetNodeNotServing, eval_time: 2m, exp_alerts: []}
      - alertname: QuartetNodeNotServing
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, instance: a}
            exp_annotations:
              summary: a takes no clients.
              description: Its `/readyz?verbose` says why.

  - name: a follower falls behind
    interval: 15s
    input_series:
      - {series: 'quartet_raft_replication_lag_entries{job="q", instance="a", peer="b"}', values: "9000x24 20000x24"}
    alert_rule_test:
      - {alertname: QuartetMemberBehind, eval_time: 6m, exp_alerts: []}
      - alertname: QuartetMemberBehind
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, peer: b}
            exp_annotations:
              summary: b is 20000 entries behind the leader's log.
              description: Its disk or its network does not keep up. Until it has caught up, it is no help when another node fails.

  - name: a disk fills
    interval: 15s
    input_series:
      - {series: 'quartet_disk_room_bytes{job="q", instance="a"}', values: "8192x24 3072x24"}
      - {series: 'quartet_disk_reserve_bytes{job="q", instance="a"}', values: "2048x48"}
    alert_rule_test:
      - {alertname: QuartetDiskNearReserve, eval_time: 6m, exp_alerts: []}
      - alertname: QuartetDiskNearReserve
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, instance: a}
            exp_annotations:
              summary: a has 3kiB of disk left.
              description: Make room. Below `storage.disk_reserve` a node leaves service; if a majority needs it, messages are refused.

  - name: a short-lived certificate is not renewed
    interval: 15s
    input_series:
      - {series: 'quartet_certificate_not_before_seconds{job="q", instance="a", setting="http.certificate"}', values: "0x48"}
      - {series: 'quartet_certificate_not_after_seconds{job="q", instance="a", setting="http.certificate"}', values: "720x48"}
    alert_rule_test:
      - {alertname: QuartetCertificateEnds, eval_time: 8m, exp_alerts: []}
      - alertname: QuartetCertificateEnds
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, instance: a, setting: http.certificate}
            exp_annotations:
              summary: A certificate of a expires in 2m 0s.
              description: Put a renewed one in its place (`quartet cert renew`, cert-manager); the node takes it up by itself.

  - name: a file is refused for a moment, and then for good
    interval: 15s
    input_series:
      - {series: 'quartet_files_refused{job="q", instance="a"}', values: "1x8 0x8 1x30"}
    alert_rule_test:
      - {alertname: QuartetFilesRefused, eval_time: 2m, exp_alerts: []}
      - alertname: QuartetFilesRefused
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, instance: a}
            exp_annotations:
              summary: a cannot use a changed file, and could not start with it.
              description: Repair the file before the node restarts. `quartet cluster status` names it.

  - name: the state of a node differs
    interval: 15s
    input_series:
      - {series: 'quartet_digests_differing_total{job="q", instance="a"}', values: "0x8 1x8"}
    alert_rule_test:
      - {alertname: QuartetStateDiffers, eval_time: 2m, exp_alerts: []}
      - alertname: QuartetStateDiffers
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: q}
            exp_annotations:
              summary: The state of a node of the cluster q differed from the majority's.
              description: It has stopped. Start it again, and it is rebuilt from its peers; report it with the logs and the state that it has kept.

  - name: a command panics
    interval: 15s
    input_series:
      - {series: 'quartet_commands_poisoned_total{job="q", instance="a"}', values: "0x8 1x8"}
    alert_rule_test:
      - {alertname: QuartetCommandSkipped, eval_time: 2m, exp_alerts: []}
      - alertname: QuartetCommandSkipped
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: q}
            exp_annotations:
              summary: A command was skipped in the cluster q, since applying it panicked.
              description: One client was disconnected. Report it, with the logs.

  - name: the last backup becomes too old (the clock starts at 0, so it is remembered from before)
    interval: 15s
    input_series:
      - {series: 'quartet_last_backup_timestamp_seconds{job="q", instance="a"}', values: "0x12"}
      - {series: 'job:quartet_last_backup_timestamp_seconds:max{job="q"}', values: "-129540"}
    alert_rule_test:
      - {alertname: QuartetBackupOld, eval_time: 1m, exp_alerts: []}
      - alertname: QuartetBackupOld
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, job: q}
            exp_annotations:
              summary: The last backup of the cluster q was stored 1d 12h 1m 0s ago.
              description: Read the log of the job that runs `quartet backup create`, and check the room on its volume.
