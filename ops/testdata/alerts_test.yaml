# For promtool test rules: each alert fires alone, and none fires on healthy series.
rule_files: [../alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireDown"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="other"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireMissing"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_cluster_away_seconds', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireClusterEngineUnavailable"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_cluster_absent_nodes', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireNodeAway"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_app_unavailable', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireAppUnavailable"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_database_connections_short', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireDatabaseConnections"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_webhook_backlog_seconds', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireWebhooksDelayed"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_webhook_committed_backlog_seconds{instance="a"}', values: 0+60x30}
      - {series: 'tidewire_webhook_committed_backlog_seconds{instance="b"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireCommittedEventsDelayed"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_auth_keys_unavailable', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireKeysUnavailable"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_auth_keys_age_seconds', values: 30000+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireKeysOld"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_guard_failures_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireGuardsFailing"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_document_commit_failures_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireDocumentsNotSaved"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_document_load_failures_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireDocumentsNotLoaded"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x90}
      - {series: 'tidewire_document_compaction_failures_total{instance="a"}', values: 0+60x90}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples: [{labels: '{alertname="TidewireDocumentsNotCompacted"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_document_invalid_rows_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireDocumentRowsInvalid"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_durable_stream_write_failures_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireStreamsNotWritten"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_durable_stream_read_failures_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireStreamsNotRead"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_row_guard_failures_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireRowGuardsFailing"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_row_guard_dropped_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireRowGuardsDropping"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_live_policy_errors_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewirePoliciesFailing"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_live_watch_misses_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireWatchIncomplete"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_live_audit_differences_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireResultsDiffered"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_live_related_bytes{instance="a"}', values: 90x30}
      - {series: 'tidewire_live_related_limit_bytes{instance="a"}', values: 100x30}
      - {series: 'tidewire_live_bytes{instance="b"}', values: 90x30}
      - {series: 'tidewire_live_limit_bytes{instance="b"}', values: 100x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireQueryMemoryLow"}', value: 2}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_live_related_refused_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireQueriesRefused"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_refresh_failures_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireRefreshesFailing"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_webhook_dropped_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireWebhooksDropped"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_history_failures_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireHistoryFailing"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_mutations_failed_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireMutationsFailing"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_database_wait_seconds_total{use="write"}', values: 0+180x30}
      - {series: 'tidewire_database_wait_seconds_total{use="read"}', values: 0+6x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireDatabaseWaits"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_live_read_errors_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireReadsFailing"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_publish_seconds_bucket{le="0.5"}', values: 0x30}
      - {series: 'tidewire_publish_seconds_bucket{le="5"}', values: 0+60x30}
      - {series: 'tidewire_publish_seconds_bucket{le="+Inf"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewirePublishSlow"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_delivery_seconds_bucket{le="0.5"}', values: 0x30}
      - {series: 'tidewire_delivery_seconds_bucket{le="5"}', values: 0+60x30}
      - {series: 'tidewire_delivery_seconds_bucket{le="+Inf"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireDeliverySlow"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_live_stale', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireQueriesStale"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_live_lag_seconds', values: 30x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireReplicationLag"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_slow_closes_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireSlowConsumers"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_connections_shed_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireConnectionsRejected"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'process_open_fds{job="tidewire"}', values: 90x30}
      - {series: 'process_max_fds{job="tidewire"}', values: 100x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireFileDescriptors"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_config_pending', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireRestartNeeded"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_config_rejected', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireReloadFailed"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_config_info{instance="a",digest="1"}', values: 1x30}
      - {series: 'tidewire_config_info{instance="b",digest="2"}', values: 1x30}
      - {series: 'tidewire_cluster_nodes{instance="a"}', values: 2x30}
      - {series: 'tidewire_cluster_nodes{instance="b"}', values: 2x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewireConfigDiffers"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_panics_total{instance="a"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidewirePanic"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="tidewire"}', values: 1x30}
      - {series: 'tidewire_cluster_away_seconds', values: 0x30}
      - {series: 'tidewire_guard_failures_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_document_commit_failures_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_document_load_failures_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_document_compaction_failures_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_document_invalid_rows_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_durable_stream_write_failures_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_durable_stream_read_failures_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_row_guard_failures_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_row_guard_dropped_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_live_policy_errors_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_live_watch_misses_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_live_audit_differences_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_live_related_refused_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_live_related_bytes{instance="a"}', values: 90x30}
      - {series: 'tidewire_live_related_limit_bytes{instance="a"}', values: 0x30}
      - {series: 'tidewire_refresh_failures_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_webhook_dropped_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_history_failures_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_mutations_failed_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_live_read_errors_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_publish_seconds_bucket{le="0.5"}', values: 0+60x30}
      - {series: 'tidewire_publish_seconds_bucket{le="5"}', values: 0+60x30}
      - {series: 'tidewire_publish_seconds_bucket{le="+Inf"}', values: 0+60x30}
      - {series: 'tidewire_delivery_seconds_bucket{le="0.5"}', values: 0+60x30}
      - {series: 'tidewire_delivery_seconds_bucket{le="5"}', values: 0+60x30}
      - {series: 'tidewire_delivery_seconds_bucket{le="+Inf"}', values: 0+60x30}
      - {series: 'tidewire_live_stale', values: 0x30}
      - {series: 'tidewire_live_lag_seconds', values: 0.01x30}
      - {series: 'tidewire_slow_closes_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_connections_shed_total{instance="a"}', values: 5x30}
      - {series: 'process_open_fds{job="tidewire"}', values: 10x30}
      - {series: 'process_max_fds{job="tidewire"}', values: 100x30}
      - {series: 'tidewire_config_pending', values: 0x30}
      - {series: 'tidewire_config_rejected', values: 0x30}
      - {series: 'tidewire_panics_total{instance="a"}', values: 5x30}
      - {series: 'tidewire_cluster_absent_nodes', values: 0x30}
      - {series: 'tidewire_app_unavailable', values: 0x30}
      - {series: 'tidewire_database_connections_short', values: 0x30}
      - {series: 'tidewire_auth_keys_unavailable', values: 0x30}
      - {series: 'tidewire_auth_keys_age_seconds', values: 900x30}
      - {series: 'tidewire_config_info{job="staging",digest="1"}', values: 1x30}
      - {series: 'tidewire_config_info{job="tidewire",digest="2"}', values: 1x30}
      - {series: 'tidewire_cluster_nodes{job="staging"}', values: 1x30}
      - {series: 'tidewire_cluster_nodes{job="tidewire"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
