# For promtool test rules: which alerts fire three minutes into an outage.
rule_files: [../../monitoring/alerts.yaml]
tests:
  - name: all nodes are down
    interval: 1m
    input_series:
      - { series: 'decree_node_info{job="decree", instance="a", cluster="x"}', values: 1 stale }
      - { series: 'decree_node_info{job="decree", instance="b", cluster="x"}', values: 1 stale }
      - { series: 'up{job="decree", instance="a"}', values: 1 0 0 0 0 }
      - { series: 'up{job="decree", instance="b"}', values: 1 0 0 0 0 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing", severity="page"})
        eval_time: 4m
        exp_samples: [{ labels: '{alertname="DecreeClusterDown"}', value: 1 }]

  - name: one node is down, and one disk is slow
    interval: 1m
    input_series:
      - { series: 'decree_node_info{job="decree", instance="a", cluster="x"}', values: 1 stale }
      - { series: 'decree_node_info{job="decree", instance="b", cluster="x"}', values: 1+0x4 }
      - { series: 'up{job="decree", instance="a"}', values: 1 0 0 0 0 }
      - { series: 'up{job="decree", instance="b"}', values: 1 1 1 1 1 }
      - { series: 'decree_shard_disk_slow{job="decree", instance="b", shard="s"}', values: 0 1 1 1 1 }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="DecreeNodeDown", instance="a"}', value: 1 }
          - { labels: '{alertname="DecreeSlowDisk", instance="b"}', value: 1 }

  - name: a leader keeps changing, and slows writes
    interval: 1m
    input_series:
      - { series: 'decree_node_info{job="decree", instance="a", cluster="x"}', values: 1+0x4 }
      - { series: 'up{job="decree", instance="a"}', values: 1 1 1 1 1 }
      - { series: 'decree_shard_leader_unsettled{job="decree", instance="a", shard="s"}', values: 0 0 0 1 1 }
      - { series: 'decree_shard_writes_slowed{job="decree", instance="a", shard="s", follower="c"}', values: 0 1 0 1 1 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="DecreeManyElections"}', value: 1 }
          - { labels: '{alertname="DecreeWritesSlowed"}', value: 1 }

  - name: an application leaks connections
    interval: 1m
    input_series:
      - { series: 'decree_node_info{job="decree", instance="a", cluster="x"}', values: 1+0x4 }
      - { series: 'decree_node_info{job="decree", instance="b", cluster="x"}', values: 1+0x4 }
      - { series: 'up{job="decree", instance="a"}', values: 1 1 1 1 1 }
      - { series: 'decree_clients{job="decree", instance="a"}', values: 10 50 90 92 94 }
      - { series: 'decree_clients{job="decree", instance="b"}', values: 10 50 80 80 80 }
      - { series: 'decree_clients_max{job="decree", instance="a"}', values: 100 100 100 100 100 }
      - { series: 'decree_clients_max{job="decree", instance="b"}', values: 100 100 100 100 100 }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: [{ labels: '{alertname="DecreeManyClients", instance="a"}', value: 1 }]

  - name: two disks of three hang
    interval: 1m
    input_series:
      - { series: 'decree_node_info{job="decree", instance="a", cluster="x"}', values: 1+0x4 }
      - { series: 'decree_node_info{job="decree", instance="b", cluster="x"}', values: 1+0x4 }
      - { series: 'decree_node_info{job="decree", instance="c", cluster="x"}', values: 1+0x4 }
      - { series: 'up{job="decree", instance="a"}', values: 1 1 1 1 1 }
      - { series: 'decree_shard_disk_hung{job="decree", instance="a", shard="s"}', values: 0 0 0 0 0 }
      - { series: 'decree_shard_disk_hung{job="decree", instance="b", shard="s"}', values: 0 1 1 1 1 }
      - { series: 'decree_shard_disk_hung{job="decree", instance="c", shard="s"}', values: 0 1 1 1 1 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="DecreeDiskHangs"}', value: 2 }
          - { labels: '{alertname="DecreeDisksStopShard"}', value: 1 }

  - name: a split shard has a leader, and no keys
    interval: 1m
    input_series:
      - { series: 'decree_node_info{job="decree", instance="a", cluster="x"}', values: 1+0x4 }
      - { series: 'up{job="decree", instance="a"}', values: 1 1 1 1 1 }
      - { series: 'decree_shard_leader{job="decree", instance="a", shard="s"}', values: 1 1 1 1 1 }
      - { series: 'decree_shard_keys_unserved{job="decree", instance="a", shard="s"}', values: 0 1 1 1 1 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: [{ labels: '{alertname="DecreeKeysUnserved"}', value: 1 }]

  - name: the backup is old, and one clock is behind
    interval: 5m
    input_series:
      - { series: 'decree_node_info{job="decree", instance="a", cluster="x"}', values: 1+0x4 }
      - { series: 'decree_node_info{job="decree", instance="b", cluster="x"}', values: 1+0x4 }
      - { series: 'decree_node_info{job="decree", instance="c", cluster="x"}', values: 1+0x4 }
      - { series: 'up{job="decree", instance="a"}', values: 1 1 1 1 }
      - { series: 'decree_backup_age_seconds{job="decree", instance="a"}', values: 200000+300x3 }
      - { series: 'decree_backup_age_seconds{job="decree", instance="b"}', values: 200000+300x3 }
      - { series: 'decree_backup_age_seconds{job="decree", instance="c"}', values: 100+300x3 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="DecreeBackupOld"}', value: 1 }]

  - name: one of two clusters has no leader, a wrong clock, a hung disk and no backup
    interval: 1m
    input_series:
      - { series: 'up{job="decree", instance="a"}', values: 1+0x20 }
      - { series: 'up{job="decree", instance="b"}', values: 1+0x20 }
      - { series: 'up{job="decree", instance="c"}', values: 1+0x20 }
      - { series: 'decree_node_info{job="decree", instance="a", cluster="x"}', values: 1+0x20 }
      - { series: 'decree_node_info{job="decree", instance="b", cluster="y"}', values: 1+0x20 }
      - { series: 'decree_node_info{job="decree", instance="c", cluster="y"}', values: 1+0x20 }
      - { series: 'decree_shard_leader{job="decree", instance="a", shard="s"}', values: 0+0x20 }
      - { series: 'decree_shard_leader{job="decree", instance="b", shard="s"}', values: 1+0x20 }
      - { series: 'decree_shard_leader{job="decree", instance="c", shard="s"}', values: 0+0x20 }
      - { series: 'decree_shard_clock_lead_seconds{job="decree", instance="a", shard="s"}', values: 60+0x20 }
      - { series: 'decree_shard_clock_lead_seconds{job="decree", instance="b", shard="s"}', values: 0+0x20 }
      - { series: 'decree_shard_clock_lead_seconds{job="decree", instance="c", shard="s"}', values: 0+0x20 }
      - { series: 'decree_shard_disk_hung{job="decree", instance="a", shard="s"}', values: 1+0x20 }
      - { series: 'decree_shard_disk_hung{job="decree", instance="b", shard="s"}', values: 0+0x20 }
      - { series: 'decree_shard_disk_hung{job="decree", instance="c", shard="s"}', values: 0+0x20 }
      - { series: 'decree_backup_age_seconds{job="decree", instance="b"}', values: 100+0x20 }
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing", cluster!=""})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="DecreeShardWithoutLeader", cluster="x"}', value: 1 }
          - { labels: '{alertname="DecreeClockAhead", cluster="x"}', value: 1 }
          - { labels: '{alertname="DecreeDisksStopShard", cluster="x"}', value: 1 }
          - { labels: '{alertname="DecreeBackupOld", cluster="x"}', value: 1 }

  - name: one of two clusters has been down for long, and the targets have a label cluster
    interval: 1m
    input_series:
      - { series: 'up{job="decree", instance="a"}', values: 1 0+0x20 }
      - { series: 'up{job="decree", instance="b"}', values: 1+0x20 }
      - { series: 'decree_node_info{job="decree", instance="a", cluster="k", exported_cluster="x"}', values: 1 stale }
      - { series: 'decree_node_info{job="decree", instance="b", cluster="k", exported_cluster="y"}', values: 1+0x20 }
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing", severity="page"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="DecreeClusterDown", cluster="x"}', value: 1 }

  - name: one of two clusters of the same name has no leader
    interval: 1m
    input_series:
      - { series: 'up{job="decree", instance="a"}', values: 1+0x20 }
      - { series: 'decree_node_info{job="decree", instance="a", cluster="x"}', values: 1+0x20 }
      - { series: 'decree_node_info{job="decree", instance="b", cluster="x"}', values: 1+0x20 }
      - { series: 'decree_shard_leader{job="decree", instance="a", shard="s"}', values: 0+0x20 }
      - { series: 'decree_shard_leader{job="decree", instance="b", shard="s"}', values: 1+0x20 }
      - { series: 'decree_shard_info{job="decree", instance="a", shard="s", genesis="1"}', values: 1+0x20 }
      - { series: 'decree_shard_info{job="decree", instance="b", shard="s", genesis="2"}', values: 1+0x20 }
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="DecreeShardWithoutLeader", cluster="x"}', value: 1 }

  - name: one follower falls behind, and another recovers from a burst
    interval: 1m
    input_series:
      - { series: 'up{job="decree", instance="a"}', values: 1+0x20 }
      - { series: 'decree_node_info{job="decree", instance="a", cluster="x"}', values: 1+0x20 }
      - { series: 'decree_shard_follower_lag_seconds{job="decree", instance="a", shard="s", follower="b"}', values: 0 0 0 0 12 }
      - { series: 'decree_shard_follower_lag_seconds{job="decree", instance="a", shard="s", follower="c"}', values: 0 9 18 27 36 }
    promql_expr_test:
      - expr: count by (alertname, follower) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="DecreeFollowerBehind", follower="c"}', value: 1 }
