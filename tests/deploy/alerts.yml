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
      - {series: 'quartet_raft_has_leader{job="q", instance="a"}', values: "1x80"}
      - {series: 'quartet_fsync_seconds_bucket{job="q", instance="a", le="0.01"}', values: "0+100x80"}
      - {series: 'quartet_fsync_seconds_bucket{job="q", instance="a", le="+Inf"}', values: "0+100x80"}
    alert_rule_test:
      - {alertname: QuartetNoLeader, eval_time: 20m, exp_alerts: []}
      - {alertname: QuartetMemberMissing, eval_time: 20m, exp_alerts: []}
      - {alertname: QuartetNodeNotServing, eval_time: 20m, exp_alerts: []}
      - {alertname: QuartetSlowDisk, eval_time: 20m, exp_alerts: []}

  - name: one of three is gone, then the leader too
    interval: 15s
    input_series:
      - {series: 'quartet_raft_is_leader{job="q", instance="a"}', values: "1x80 0x10"}
      - {series: 'quartet_raft_is_leader{job="q", instance="b"}', values: "0x90"}
      - {series: 'quartet_raft_has_leader{job="q", instance="b"}', values: "1x80 0x10"}
    alert_rule_test:
      - {alertname: QuartetNoLeader, eval_time: 20m, exp_alerts: []}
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

  - name: a slow disk
    interval: 15s
    input_series:
      - {series: 'quartet_fsync_seconds_bucket{job="q", instance="a", le="0.1"}', values: "0x80"}
      - {series: 'quartet_fsync_seconds_bucket{job="q", instance="a", le="0.2"}', values: "0+10x80"}
      - {series: 'quartet_fsync_seconds_bucket{job="q", instance="a", le="+Inf"}', values: "0+10x80"}
    alert_rule_test:
      - alertname: QuartetSlowDisk
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, instance: a}
            exp_annotations:
              summary: a needs 199ms for a synced write.
              description: Whatever is acknowledged waits for one. Give the data directory a disk of its own; `quartet doctor` measures it.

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

  - name: a node joins a cluster that has had elections and drops
    interval: 15s
    input_series:
      - {series: 'quartet_raft_term{job="q", instance="a"}', values: "40x80"}
      - {series: 'quartet_raft_term{job="q", instance="b"}', values: "0x40 40x40"}
      - {series: 'quartet_messages_undelivered_total{job="q", instance="a", reason="too_large"}', values: "500x80"}
      - {series: 'quartet_messages_undelivered_total{job="q", instance="b", reason="too_large"}', values: "0x40 500x40"}
    alert_rule_test:
      - {alertname: QuartetElectionsRepeat, eval_time: 12m, exp_alerts: []}
      - {alertname: QuartetMessagesUndelivered, eval_time: 12m, exp_alerts: []}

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

  - name: a backlog grows
    interval: 15s
    input_series:
      - {series: 'quartet_backlog_seconds_left{job="q", instance="a"}', values: "Inf Inf Inf Inf 90000x16 7200x40"}
      - {series: 'quartet_backlog_seconds_left{job="q", instance="b"}', values: "90000x61"}
    alert_rule_test:
      - {alertname: QuartetBacklogRoomEnds, eval_time: 5m, exp_alerts: []}
      - alertname: QuartetBacklogRoomEnds
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: q}
            exp_annotations:
              summary: The room for waiting messages in the cluster q lasts 2h 0m 0s at the present rate.
              description: Then publishers wait, or messages are dropped. `quartet backlog show` says whose queues use it.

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

  - name: the state of a node differs
    interval: 15s
    input_series:
      - {series: 'quartet_digests_differing_total{job="q", instance="a"}', values: "0x8 1x8"}
    alert_rule_test:
      - {alertname: QuartetStateDiffers, eval_time: 2m, exp_alerts: []}
      - alertname: QuartetStateDiffers
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: q}
            exp_annotations:
              summary: The state of a node of the cluster q differed from the majority's.
              description: It has stopped. Start it again, and it is rebuilt from its peers; report it with the logs and the state that it has kept.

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

  - name: a node restarts, and later stays down, while another stops serving
    interval: 15s
    input_series:
      - {series: 'quartet_alarm{job="q", instance="a", kind="stopping", severity="warning", node="c"}', values: "1x12 stale"}
      - {series: 'quartet_alarm{job="q", instance="a", kind="node-down", severity="critical", node="c"}', values: "1x4 stale _x14 1x20"}
      - {series: 'quartet_alarm{job="q", instance="b", kind="node-down", severity="critical", node="c"}', values: "_x21 1x20"}
      - {series: 'quartet_alarm{job="q", instance="b", kind="not-serving", severity="critical", node="b"}', values: "_x20 1x20"}
    alert_rule_test:
      - {alertname: QuartetAlarm, eval_time: 3m, exp_alerts: []}
      - {alertname: QuartetCriticalAlarm, eval_time: 8m, exp_alerts: []}
      - {alertname: QuartetMemberMissing, eval_time: 4m, exp_alerts: []}
      - {alertname: QuartetNodeNotServing, eval_time: 6m, exp_alerts: []}
      - alertname: QuartetMemberMissing
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, job: q, node: c}
            exp_annotations:
              summary: c of the cluster q does not answer.
              description: Start it again; if its disk is lost, replace it (`quartet cluster replace`). Restart no other node until then.
      - alertname: QuartetNodeNotServing
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, job: q, node: b}
            exp_annotations:
              summary: b of the cluster q takes no clients.
              description: Its `/readyz?verbose` says why.

  - name: one burst of drops, a link that goes on failing, and a notice
    interval: 15s
    input_series:
      - {series: 'quartet_alarm{job="q", instance="a", kind="messages-dropped", severity="critical"}', values: "_x4 1x3 stale"}
      - {series: 'quartet_alarm{job="q", instance="b", kind="messages-dropped", severity="critical"}', values: "_x4 1x3 stale"}
      - {series: 'quartet_alarm{job="q", instance="a", kind="link-fails", severity="warning", node="a"}', values: "1x40"}
      - {series: 'quartet_alarm{job="q", instance="a", kind="no-acl", severity="notice"}', values: "1x40"}
    alert_rule_test:
      - {alertname: QuartetAlarm, eval_time: 1m, exp_alerts: []}
      - {alertname: QuartetCriticalAlarm, eval_time: 8m, exp_alerts: []}
      - alertname: QuartetCriticalAlarm
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: q, kind: messages-dropped}
            exp_annotations:
              summary: The cluster q has the alarm messages-dropped.
              description: "`quartet status --history` has its cause, and what to do."
      - alertname: QuartetAlarm
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, job: q, kind: link-fails, node: a}
            exp_annotations:
              summary: The cluster q has the alarm link-fails.
              description: "`quartet status --history` has its cause, and what to do."

  - name: the leader is a new node that nobody scrapes
    interval: 15s
    input_series:
      - {series: 'quartet_raft_is_leader{job="q", instance="a"}', values: "0x20"}
      - {series: 'quartet_raft_has_leader{job="q", instance="a"}', values: "1x20"}
    alert_rule_test:
      - {alertname: QuartetNoLeader, eval_time: 5m, exp_alerts: []}
