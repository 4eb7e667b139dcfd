# Critical is what `quartet status` calls critical, and a cluster that does not answer.
# `summary` says what is so, `description` what to do. More about each, by its name: docs/alerts.md.
groups:
  - name: quartet
    rules:
      # These two remember what silent or restarted nodes no longer tell. Each reads its own last value, so it outlasts any range and the
      # retention. Prometheus itself may be down for up to three days.
      - record: job:quartet_last_seen_timestamp_seconds:max
        expr: max by (job) (timestamp(quartet_raft_is_leader)) or last_over_time(job:quartet_last_seen_timestamp_seconds:max[3d])

      - record: job:quartet_last_backup_timestamp_seconds:max
        expr: max by (job) (quartet_last_backup_timestamp_seconds > 0 or last_over_time(job:quartet_last_backup_timestamp_seconds:max[3d]))

      - alert: QuartetNoLeader
        # The leader itself need not be scraped.
        # Nodes that are all silent have no metrics that could be 0. They are missed as long as Prometheus tries to reach them. Deleted pods
        # are not even targets: such a cluster counts as removed after a week.
        expr: >-
          max by (job) (quartet_raft_has_leader) == 0
          or (
          time() - job:quartet_last_seen_timestamp_seconds:max < 7 * 86400
          or job:quartet_last_seen_timestamp_seconds:max and on (job) up == 0
          ) unless on (job) quartet_raft_is_leader
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: Nobody leads the cluster {{ $labels.job }}, and nothing is acknowledged.
          description: Bring back nodes until a majority of the voters runs and reaches each other. `quartet cluster status` says who is missing.

      - alert: QuartetMemberMissing
        # The other nodes say so, whether or not Prometheus knows this one. The wait lets a restart pass.
        expr: max by (job, node) (quartet_alarm{kind="node-down"})
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.node }} of the cluster {{ $labels.job }} does not answer."
          description: Start it again; if its disk is lost, replace it (`quartet cluster replace`). Restart no other node until then.

      - alert: QuartetNodeNotServing
        expr: max by (job, node) (quartet_alarm{kind="not-serving"})
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.node }} of the cluster {{ $labels.job }} takes no clients."
          description: Its `/readyz?verbose` says why.

      - alert: QuartetCriticalAlarm
        # Many alarms last for a minute after their event. The range keeps one that recurs from paging again and again.
        expr: max by (job, kind, node) (max_over_time(quartet_alarm{severity="critical", kind!~"node-down|not-serving"}[5m]))
        labels:
          severity: critical
        annotations:
          summary: The cluster {{ $labels.job }} has the alarm {{ $labels.kind }}.
          description: "`quartet status --history` has its cause, and what to do."

      - alert: QuartetAlarm
        # A node that stops says so, which is no news to whoever has stopped it.
        expr: max by (job, kind, node) (quartet_alarm{severity="warning", kind!="stopping"})
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The cluster {{ $labels.job }} has the alarm {{ $labels.kind }}.
          description: "`quartet status --history` has its cause, and what to do."

      # The rest warn of what has not become an alarm yet, or is too short or too ordinary for one.
      - alert: QuartetElectionsRepeat
        # Of the cluster, not of each node: one that joins comes from term 0.
        expr: delta(max by (job) (quartet_raft_term)[15m:30s]) > 5
        labels:
          severity: warning
        annotations:
          summary: The leader of the cluster {{ $labels.job }} changed more than five times in a quarter of an hour.
          description: Look for nodes short of processor time, a slow disk, or a network that loses packets.

      - alert: QuartetMemberBehind
        expr: max by (job, peer) (quartet_raft_replication_lag_entries) > 10000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.peer }} is {{ $value }} entries behind the leader's log."
          description: Its disk or its network does not keep up. Until it has caught up, it is no help when another node fails.

      - alert: QuartetSlowDisk
        expr: histogram_quantile(0.99, sum by (le, job, instance) (rate(quartet_fsync_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} needs {{ $value | humanizeDuration }} for a synced write."
          description: Whatever is acknowledged waits for one. Give the data directory a disk of its own; `quartet doctor` measures it.

      - alert: QuartetDiskNearReserve
        expr: quartet_disk_room_bytes < 2 * quartet_disk_reserve_bytes
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk left."
          description: Make room. Below `storage.disk_reserve` a node leaves service; if a majority needs it, messages are refused.

      - alert: QuartetCertificateEnds
        # A short-lived certificate is renewed with a third of its life left, so a quarter is late.
        expr: >-
          quartet_certificate_not_after_seconds - time() < 7 * 86400
          unless quartet_certificate_not_after_seconds - time()
          > (quartet_certificate_not_after_seconds - quartet_certificate_not_before_seconds) / 4
        labels:
          severity: warning
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          description: Put a renewed one in its place (`quartet cert renew`, cert-manager); the node takes it up by itself.

      - alert: QuartetBackupOld
        # For nightly backups. It is quiet until the first one, and for a cluster that was removed.
        expr: >-
          time() - job:quartet_last_backup_timestamp_seconds:max > 36 * 3600
          unless time() - job:quartet_last_seen_timestamp_seconds:max > 7 * 86400
        labels:
          severity: warning
        annotations:
          summary: The last backup of the cluster {{ $labels.job }} was stored {{ $value | humanizeDuration }} ago.
          description: Read the log of the job that runs `quartet backup create`, and check the room on its volume.

      - alert: QuartetBacklogRoomEnds
        # Six hours leave time to repair a receiver. The status has a trouble only in the last hour.
        expr: min by (job) (quartet_backlog_seconds_left) < 6 * 3600
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The room for waiting messages in the cluster {{ $labels.job }} lasts {{ $value | humanizeDuration }} at the present rate."
          description: Then publishers wait, or messages are dropped. `quartet backlog show` says whose queues use it.

      - alert: QuartetMessagesUndelivered
        # Of the cluster, not of each node: one that joins gets all that was ever counted at once.
        # The other reasons are alarms, or what clients or operators ask for.
        expr: increase(max by (job, reason) (quartet_messages_undelivered_total{reason=~"session_expired|clean_start|too_large|refused_by_receiver|publisher_denied|control_characters|dead_letter"})[10m:30s]) > 0
        labels:
          severity: warning
        annotations:
          summary: The cluster {{ $labels.job }} has dropped messages that it had accepted, for the reason {{ $labels.reason }}.
          description: The log of each node names the receivers, and says what to do.

      - alert: QuartetPublishersDenied
        expr: increase(max by (job) (quartet_publishes_denied_total)[10m:30s]) > 0
        labels:
          severity: warning
        annotations:
          summary: The cluster {{ $labels.job }} has acknowledged messages that their publishers may not publish.
          description: See `quartet dead-letters list`. If the denial is a mistake, correct it and run `quartet dead-letters retry`.

      - alert: QuartetMemoryAtMark
        # Clients are refused until memory is an eighth below the mark, and while they are it hardly grows beyond.
        expr: quartet_memory_used_bytes > 7 / 8 * quartet_memory_mark_bytes
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses new clients to stay within its memory, or soon will."
          description: Give the node more memory, or its clients fewer or shorter queues.

      - alert: QuartetStateDiffers
        expr: max by (job) (increase(quartet_digests_differing_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: The state of a node of the cluster {{ $labels.job }} differed from the majority's.
          description: It has stopped. Start it again, and it is rebuilt from its peers; report it with the logs and the state that it has kept.

      - alert: QuartetAccountWrong
        expr: max by (job, kind) (increase(quartet_faults_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: "The core of a node of the cluster {{ $labels.job }} found a wrong account: {{ $labels.kind }}."
          description: It is an error of Quartet, and the node goes on. Report it, with the logs, which say where and since when.

      - alert: QuartetLinkLags
        expr: max by (job, link) (quartet_link_lag_seconds) > 60
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Messages wait for the link {{ $labels.link }} of the cluster {{ $labels.job }}.
          description: quartet link show says why they wait, and quartet backlog show how long the room lasts.

      - alert: QuartetLinkLeavesMessagesOut
        expr: max by (job, link) (increase(quartet_link_dropped_total[10m]) + increase(quartet_link_refused_total[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: Messages have not reached the target of the link {{ $labels.link }} of the cluster {{ $labels.job }}.
          description: Its queue was full, or the target refused them. See quartet link show.
