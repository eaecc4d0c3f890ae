# Alerts for any number of Decree clusters. They expect job names that begin with decree, as in prometheus.yaml.
# severity: page = clients notice it now; ticket = somebody has to do something soon.
groups:
  - name: decree
    rules:
      # Gives each node the label cluster, and remembers it while the node is down. A rule that combines nodes has to join this, or one
      # cluster hides another's trouble. Prometheus calls the label exported_cluster if the target has a label cluster of its own.
      - record: instance:decree:cluster
        expr: >
          group by (job, instance, cluster) (label_replace(decree_node_info, "cluster", "$1", "exported_cluster", "(.+)"))
          or on (job, instance) (instance:decree:cluster and on (job, instance) up)

      # The other alerts that page need a node's metrics.
      - alert: DecreeClusterDown
        expr: >
          max by (cluster) (up * on (job, instance) group_left (cluster) instance:decree:cluster) == 0
          or on () absent(up{job=~"decree.*"} == 1)
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "No node of {{ or $labels.cluster `any cluster` }} answers"
          action: "Start the nodes. If they run, look at their http ports and at the targets of Prometheus."

      - alert: DecreeShardWithoutLeader
        # The label genesis tells clusters of the same name apart. A replica that is closed or has not begun lacks it.
        expr: >
          max by (cluster, shard) (decree_shard_leader * on (job, instance) group_left (cluster) instance:decree:cluster) == 0
          or max by (cluster, shard) (
            max by (cluster, shard, genesis) (
              decree_shard_leader * on (job, instance, shard) group_left (genesis) decree_shard_info
              * on (job, instance) group_left (cluster) instance:decree:cluster
            ) == 0
          )
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.shard }} has no leader: its commands wait"
          action: "More than half of its nodes have to run and to reach each other. decree status names any other cause."

      - alert: DecreeKeysUnserved
        expr: max by (cluster, shard) (decree_shard_keys_unserved * on (job, instance) group_left (cluster) instance:decree:cluster) == 1
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "No shard serves the keys that {{ $labels.cluster }}/{{ $labels.shard }} should get by a split or a merge"
          action: "decree status says whether the move is stuck, or the shard has lost its replicas."

      - alert: DecreeNodeDown
        expr: up{job=~"decree.*"} == 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: "Start the node again. One more that fails may stop the shards."

      - alert: DecreeDiskFull
        expr: min by (instance) (decree_shard_has_room) == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The disk of {{ $labels.instance }} has less room than its reserve"
          action: "Make room there. Writes are refused once no other node can lead."

      - alert: DecreeDiskFillsUp
        expr: predict_linear(decree_disk_free_bytes[6h], 86400) < decree_disk_reserve_bytes
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "The disk of {{ $labels.instance }} is full within a day"
          action: "Give it more room, or delete keys."

      - alert: DecreeCommandsFail
        expr: sum by (instance, reason) (rate(decree_commands_failed_total{reason=~"unavailable|indeterminate|busy|diskfull"}[5m])) > 1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "Clients of {{ $labels.instance }} are told '{{ $labels.reason }}' {{ $value | humanize }} times a second"
          action: "The page of the node says what is wrong with its shards."

      - alert: DecreeReplicaDoesNotVote
        expr: decree_shard_votes == 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The replica of {{ $labels.shard }} at {{ $labels.instance }} does not vote"
          action: "decree status says why. If it has lost its ledger, run decree replace."

      - alert: DecreeTablesDiffer
        expr: max by (cluster, shard) (decree_shard_tables_differ * on (job, instance) group_left (cluster) instance:decree:cluster) == 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Replicas of {{ $labels.cluster }}/{{ $labels.shard }} differ, and no majority has the same"
          action: "Start the other nodes, or run decree trust with the node whose table is right."

      - alert: DecreeClockAhead
        expr: >
          avg by (cluster, shard) ((decree_shard_clock_lead_seconds > bool 5) * on (job, instance) group_left (cluster) instance:decree:cluster)
          > 0.5
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The time of {{ $labels.cluster }}/{{ $labels.shard }} is ahead of the clocks: keys with EXAT expire early, or are not stored"
          action: "Check that the clocks of the nodes are right, then send DECREE RESETCLOCK to any node."

      - alert: DecreeFollowerBehind
        expr: decree_shard_follower_lag_seconds >= 10
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.follower }} is {{ $value | humanizeDuration }} behind {{ $labels.instance }} in {{ $labels.shard }}"
          action: "Look at its disk and at the link to its datacenter."

      - alert: DecreePeerUnreachable
        expr: decree_peer_up == 0 and on (instance) up{job=~"decree.*"} == 1
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} does not reach {{ $labels.peer }}"
          action: "If that node runs, open the peer port between them, for UDP and TCP."

      - alert: DecreeManyElections
        expr: >
          max by (cluster, shard) (delta(decree_shard_ballot_round[15m]) * on (job, instance) group_left (cluster) instance:decree:cluster) > 5
          or max by (cluster, shard) (decree_shard_leader_unsettled * on (job, instance) group_left (cluster) instance:decree:cluster) == 1
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.shard }} elects leaders again and again"
          action: "The nodes' logs say why leaders step down: a slow disk or a lossy link, as a rule."

      - alert: DecreeWritesSlowed
        expr: >
          max by (cluster, shard, follower) (
            avg_over_time(decree_shard_writes_slowed[10m]) * on (job, instance) group_left (cluster) instance:decree:cluster
          ) > 0.2
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "Writes of {{ $labels.cluster }}/{{ $labels.shard }} are slowed, so that {{ $labels.follower }} catches up"
          action: "The link to that node, or its machine, is too slow for the load."

      - alert: DecreeLongTimeouts
        expr: max by (instance) (decree_shard_timeout_factor) > 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is late with its work, so a failover takes longer"
          action: "Give it more processor time or fewer shards, and look whether its disk or network stalls."

      - alert: DecreeSlowDisk
        expr: >
          max by (instance) (decree_shard_disk_slow) == 1
          or histogram_quantile(0.99, sum by (instance, le) (rate(decree_ledger_commit_duration_seconds_bucket[10m]))) > 0.25
          and histogram_quantile(0.99, sum by (instance, le) (rate(decree_ledger_commit_duration_seconds_bucket[10m] offset 8m))) > 0.25
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          action: "Look at the device, and at what else writes to it. Nodes with faster disks lead meanwhile."

      - alert: DecreeDiskHangs
        expr: max by (instance) (decree_shard_disk_hung) == 1
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "The disk of {{ $labels.instance }} completes no sync"
          action: "Look at the device. The node's replicas store nothing, so one more failure may stop the shards."

      - alert: DecreeTableStuck
        expr: decree_shard_table_stuck == 1
        for: 30s
        labels: { severity: ticket }
        annotations:
          summary: "The table of {{ $labels.shard }} on {{ $labels.instance }} makes no progress"
          action: "Look for a very large command, and at the disk. If it lasts, restart the node."

      - alert: DecreeDisksStopShard
        expr: avg by (cluster, shard) (decree_shard_disk_hung * on (job, instance) group_left (cluster) instance:decree:cluster) >= 0.5
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "Hung disks leave {{ $labels.cluster }}/{{ $labels.shard }} without a majority: its writes wait"
          action: "decree status names the disks."

      - alert: DecreeManyClients
        expr: decree_clients / decree_clients_max >= 0.9
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has nearly as many clients as it takes"
          action: "CLIENT LIST shows whose they are. If they are leaked, set idle-timeout in the cluster file."

      - alert: DecreeFewFilesLeft
        expr: process_open_fds{job=~"decree.*"} / process_max_fds{job=~"decree.*"} > 0.9
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has nearly as many files open as it may"
          action: "Raise its hard limit (ulimit -Hn, LimitNOFILE=)."

      - alert: DecreeReplicaStalled
        expr: decree_shard_stalled == 1
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "Another program keeps {{ $labels.instance }} from writing {{ $labels.shard }}"
          action: "decree status names its process. End that query, or leave its shell."

      - alert: DecreeLongReader
        expr: decree_shard_long_reader == 1
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "A query makes the files of {{ $labels.shard }} grow on {{ $labels.instance }}"
          action: "decree status names its process. End that query, or leave its pager, before the disk is full."

      - alert: DecreeTableFailed
        expr: decree_table_failures_total > 0 unless decree_table_failures_total == decree_table_failures_total offset 1h
        labels: { severity: ticket }
        annotations:
          summary: "A table or a ledger of {{ $labels.instance }} was damaged"
          action: "Its log names the file. Check the disk: the node has made the file again."

      - alert: DecreeBackupOld
        # The median, since a node whose clock is behind takes the backup for younger.
        expr: >
          quantile by (cluster) (0.5, decree_backup_age_seconds * on (job, instance) group_left (cluster) instance:decree:cluster) > 26 * 3600
          or group by (cluster) (instance:decree:cluster)
          unless group by (cluster) (decree_backup_age_seconds * on (job, instance) group_left (cluster) instance:decree:cluster)
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.cluster }} has no backup of the last 26 hours"
          action: "Run decree backup. With --follow, lower this limit to a few minutes."

      - alert: DecreeCertificateExpires
        expr: decree_certificate_expiry_seconds < 30 * 86400
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          action: "Renew it, and replace the files. The node reads them by itself."
