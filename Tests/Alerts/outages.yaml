# For promtool test rules: which alerts fire three minutes into an outage.
rule_files: [../../monitoring/alerts.yaml]
tests:
  - name: all nodes are down
    interval: 1m
    input_series:
      - { series: 'up{job="decree", instance="a"}', values: 1 0 0 0 0 }
      - { series: 'up{job="decree", instance="b"}', values: 1 0 0 0 0 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing", severity="page"})
        eval_time: 4m
        exp_samples: [{ labels: '{alertname="DecreeClusterDown"}', value: 1 }]

  - name: one node is down, and one disk is slow
    interval: 1m
    input_series:
      - { series: 'up{job="decree", instance="a"}', values: 1 0 0 0 0 }
      - { series: 'up{job="decree", instance="b"}', values: 1 1 1 1 1 }
      - { series: 'decree_shard_disk_slow{instance="b", shard="s"}', values: 0 1 1 1 1 }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="DecreeNodeDown", instance="a"}', value: 1 }
          - { labels: '{alertname="DecreeSlowDisk", instance="b"}', value: 1 }

  - name: a leader keeps changing, and slows writes
    interval: 1m
    input_series:
      - { series: 'up{job="decree", instance="a"}', values: 1 1 1 1 1 }
      - { series: 'decree_shard_leader_unsettled{instance="a", shard="s"}', values: 0 0 0 1 1 }
      - { series: 'decree_shard_writes_slowed{instance="a", shard="s", follower="c"}', values: 0 1 0 1 1 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="DecreeManyElections"}', value: 1 }
          - { labels: '{alertname="DecreeWritesSlowed"}', value: 1 }

  - name: an application leaks connections
    interval: 1m
    input_series:
      - { series: 'up{job="decree", instance="a"}', values: 1 1 1 1 1 }
      - { series: 'decree_clients{instance="a"}', values: 10 50 90 92 94 }
      - { series: 'decree_clients{instance="b"}', values: 10 50 80 80 80 }
      - { series: 'decree_clients_max{instance="a"}', values: 100 100 100 100 100 }
      - { series: 'decree_clients_max{instance="b"}', values: 100 100 100 100 100 }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: [{ labels: '{alertname="DecreeManyClients", instance="a"}', value: 1 }]

  - name: two disks of three hang
    interval: 1m
    input_series:
      - { series: 'up{job="decree", instance="a"}', values: 1 1 1 1 1 }
      - { series: 'decree_shard_disk_hung{instance="a", shard="s"}', values: 0 0 0 0 0 }
      - { series: 'decree_shard_disk_hung{instance="b", shard="s"}', values: 0 1 1 1 1 }
      - { series: 'decree_shard_disk_hung{instance="c", shard="s"}', values: 0 1 1 1 1 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="DecreeDiskHangs"}', value: 2 }
          - { labels: '{alertname="DecreeDisksStopShard"}', value: 1 }

  - name: a split shard has a leader, and no keys
    interval: 1m
    input_series:
      - { series: 'up{job="decree", instance="a"}', values: 1 1 1 1 1 }
      - { series: 'decree_shard_leader{instance="a", shard="s"}', values: 1 1 1 1 1 }
      - { series: 'decree_shard_keys_unserved{instance="a", shard="s"}', values: 0 1 1 1 1 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: [{ labels: '{alertname="DecreeKeysUnserved"}', value: 1 }]

  - name: the backup is old, and one clock is behind
    interval: 5m
    input_series:
      - { series: 'up{job="decree", instance="a"}', values: 1 1 1 1 }
      - { series: 'decree_backup_age_seconds{instance="a"}', values: 200000+300x3 }
      - { series: 'decree_backup_age_seconds{instance="b"}', values: 200000+300x3 }
      - { series: 'decree_backup_age_seconds{instance="c"}', values: 100+300x3 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="DecreeBackupOld"}', value: 1 }]
