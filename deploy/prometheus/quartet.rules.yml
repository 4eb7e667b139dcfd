# When somebody should look. `summary` says what is so, `description` what to do. More about each, by its name: docs/alerts.md.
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
        # Nodes that are all silent have no metrics that could be 0. They are missed as long as Prometheus tries to reach them. Deleted pods
        # are not even targets: such a cluster counts as removed after a week.
        expr: >-
          max by (job) (quartet_raft_is_leader) == 0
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
        expr: count by (job) (quartet_raft_term) < max by (job) (quartet_raft_members)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: A member of the cluster {{ $labels.job }} does not answer.
          description: Start it again; if its disk is lost, replace it (`quartet cluster replace`). `quartet cluster status` says which it is.

      - alert: QuartetNoFailureTolerated
        # Learners serve clients, and are no help to a majority.
        expr: >-
          sum by (job) (quartet_serving unless quartet_raft_is_voter == 0) <= floor(max by (job) (quartet_raft_voters) / 2) + 1
          and max by (job) (quartet_raft_voters) > 2
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: One more failure, and the cluster {{ $labels.job }} acknowledges nothing.
          description: Bring the missing nodes back, or replace them, before anything is restarted or updated.

      - alert: QuartetNodeNotServing
        expr: quartet_serving == 0 unless quartet_standby == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} takes no clients."
          description: Its `/readyz?verbose` says why.

      - alert: QuartetStandbyBehind
        expr: max by (job, peer) (quartet_standby_lag_seconds) > 10
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The standby {{ $labels.peer }} of the cluster {{ $labels.job }} is behind.
          description: What it lacks would be lost with the main site. Check its process, its disk and the network to it.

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

      - alert: QuartetFilesRefused
        # A certificate and its key may be replaced one after the other.
        expr: quartet_files_refused > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot use a changed file, and could not start with it."
          description: Repair the file before the node restarts. `quartet cluster status` names it.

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

      - alert: QuartetWorkQueueStalled
        expr: min by (job, work_queue) (quartet_work_queue_stalled_jobs) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The work queue {{ $labels.work_queue }} of the cluster {{ $labels.job }} makes no progress."
          description: "`quartet queue show {{ $labels.work_queue }}` names the key and the worker that holds it."

      - alert: QuartetPublishersWait
        # A reader that moves lets each publisher in now and then, which starts its time anew. Before behaviour 9 there are no lines.
        expr: max by (job) (quartet_held_longest_seconds or quartet_waiting_line_seconds) > 60
        labels:
          severity: critical
        annotations:
          summary: A publisher in the cluster {{ $labels.job }} has waited {{ $value | humanizeDuration }} for room.
          description: "`quartet status` says who waits for whom. Let that receiver catch up, or give it more room."

      - alert: QuartetPublishersGiveUp
        expr: sum by (job) (increase(quartet_waits_given_up_total[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: Publishers in the cluster {{ $labels.job }} disconnect while their messages wait for room.
          description: The log of their node names them, and `quartet backlog show` has the full queues.

      - alert: QuartetPublishersRefused
        expr: increase(max by (job) (quartet_messages_refused_total)[10m:30s]) > 0
        labels:
          severity: warning
        annotations:
          summary: The cluster {{ $labels.job }} refuses messages for lack of room.
          description: Their publishers do not wait, or they can never fit. `quartet backlog show` has the full queues.

      - alert: QuartetBacklogDamaged
        expr: quartet_backlog_damaged_files > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has a damaged file of waiting messages, and no peer has given it a good copy."
          description: Its receivers wait. Bring back the nodes that are missing, and check this disk.

      - alert: QuartetMessagesNotQueued
        # Of the cluster, not of each node: one that joins gets all that was ever counted at once.
        expr: increase(max by (job) (quartet_messages_undelivered_total{reason="queue_full"})[10m:30s]) > 0
        labels:
          severity: warning
        annotations:
          summary: Queues in the cluster {{ $labels.job }} are full, and drop messages.
          description: Find the clients that stay offline or do not keep up, or give them more room (`quartet backlog show`).

      - alert: QuartetMessagesUndelivered
        # Full queues have the alert above. The other reasons are those that clients or operators ask for.
        expr: increase(max by (job, reason) (quartet_messages_undelivered_total{reason=~"session_expired|clean_start|too_large|no_member|refused_by_receiver|publisher_denied|control_characters|short_of_disk|deleted_from_stream|dead_letter"})[10m:30s]) > 0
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

      - alert: QuartetChangeDropsMessages
        expr: increase(quartet_stored_messages_denied_total[10m]) > 0 or increase(quartet_stored_messages_filtered_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: The cluster {{ $labels.job }} drops stored messages, since an ACL, a group, a token or a link has changed.
          description: Find the change with `quartet audit`. Undoing it saves the messages that still wait.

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
          severity: critical
        annotations:
          summary: The state of a node of the cluster {{ $labels.job }} differed from the majority's.
          description: It has stopped. Start it again, and it is rebuilt from its peers; report it with the logs and the state that it has kept.

      - alert: QuartetCommandSkipped
        expr: max by (job) (increase(quartet_commands_poisoned_total[1h])) > 0
        labels:
          severity: critical
        annotations:
          summary: A command was skipped in the cluster {{ $labels.job }}, since applying it panicked.
          description: One client was disconnected. Report it, with the logs.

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

      - alert: QuartetLinkHasLosses
        expr: max by (job, link) (quartet_link_lost_messages) > 0
        labels:
          severity: warning
        annotations:
          summary: The target or source of the link {{ $labels.link }} of the cluster {{ $labels.job }} has lost messages.
          description: quartet link show says which, and quartet link dismiss ends this alert.
