# Prometheus alert rules for a scrape job named tidewire.
# docs/operations/troubleshooting.md says what to do about each.
groups:
  - name: tidewire
    rules:
      - alert: TidewireDown
        expr: up{job="tidewire"} < 1
        for: 2m
        labels: {severity: page}
        annotations: {summary: A node does not answer.}
      - alert: TidewireMissing
        expr: absent(up{job="tidewire"})
        for: 2m
        labels: {severity: page}
        annotations: {summary: Prometheus has no node to scrape.}
      - alert: TidewireClusterEngineUnavailable
        expr: tidewire_cluster_away_seconds > 10
        for: 1m
        labels: {severity: page}
        annotations: {summary: The cluster engine is unreachable.}
      - alert: TidewireNodeAway
        expr: tidewire_cluster_absent_nodes > 0
        for: 1m
        labels: {severity: ticket}
        annotations: {summary: A node has crashed or is cut off from the engine.}
      - alert: TidewireAppUnavailable
        expr: tidewire_app_unavailable > 0
        for: 1m
        labels: {severity: page}
        annotations: {summary: The authorization backend is unavailable.}
      - alert: TidewireDatabaseConnections
        expr: tidewire_database_connections_short > 0
        for: 10m
        labels: {severity: ticket}
        annotations: {summary: The nodes may need more connections than PostgreSQL has left.}
      - alert: TidewireWebhooksDelayed
        expr: tidewire_webhook_backlog_seconds > 120
        for: 1m
        labels: {severity: ticket}
        annotations: {summary: Webhook events wait for the backend.}
      - alert: TidewireCommittedEventsDelayed
        expr: max without (instance) (tidewire_webhook_committed_backlog_seconds) > 120
        for: 1m
        labels: {severity: ticket}
        annotations: {summary: Events of committed mutations wait for the backend.}
      - alert: TidewireKeysUnavailable
        expr: tidewire_auth_keys_unavailable > 0
        for: 5m
        labels: {severity: page}
        annotations: {summary: An identity provider's keys cannot be fetched.}
      - alert: TidewireKeysOld
        expr: tidewire_auth_keys_age_seconds > 21600
        for: 10m
        labels: {severity: ticket}
        annotations: {summary: A key set is over six hours old.}
      - alert: TidewireGuardsFailing
        expr: rate(tidewire_guard_failures_total[5m]) > 0
        for: 10m
        labels: {severity: page}
        annotations: {summary: Guards cannot decide.}
      - alert: TidewireDocumentsNotSaved
        expr: rate(tidewire_document_commit_failures_total[2m]) > 0
        for: 3m
        labels: {severity: page}
        annotations: {summary: Edits of documents cannot be saved.}
      - alert: TidewireDocumentsNotLoaded
        expr: rate(tidewire_document_load_failures_total[2m]) > 0
        for: 3m
        labels: {severity: page}
        annotations: {summary: Documents cannot be opened.}
      - alert: TidewireDocumentsNotCompacted
        expr: rate(tidewire_document_compaction_failures_total[30m]) > 0
        for: 1h
        labels: {severity: ticket}
        annotations: {summary: Documents cannot be compacted.}
      - alert: TidewireDocumentRowsInvalid
        expr: rate(tidewire_document_invalid_rows_total[1h]) > 0
        for: 0m
        labels: {severity: ticket}
        annotations: {summary: A table of edits has rows that are not Yjs updates.}
      - alert: TidewireStreamsNotWritten
        expr: rate(tidewire_durable_stream_write_failures_total[5m]) > 0
        for: 6m
        labels: {severity: page}
        annotations: {summary: Durable streams cannot be written.}
      - alert: TidewireStreamsNotRead
        expr: rate(tidewire_durable_stream_read_failures_total[5m]) > 0
        for: 6m
        labels: {severity: page}
        annotations: {summary: Durable streams cannot be read.}
      - alert: TidewireRowGuardsFailing
        expr: rate(tidewire_row_guard_failures_total[5m]) > 0
        for: 10m
        labels: {severity: page}
        annotations: {summary: Row guards cannot decide.}
      - alert: TidewireRowGuardsDropping
        expr: rate(tidewire_row_guard_dropped_total[5m]) > 0
        for: 0m
        labels: {severity: ticket}
        annotations: {summary: Messages were dropped while row guards waited.}
      - alert: TidewirePoliciesFailing
        expr: rate(tidewire_live_policy_errors_total[5m]) > 0
        for: 10m
        labels: {severity: ticket}
        annotations: {summary: A policy cannot decide about rows.}
      - alert: TidewireWatchIncomplete
        expr: rate(tidewire_live_watch_misses_total[1h]) > 0
        for: 0m
        labels: {severity: ticket}
        annotations: {summary: A query has changed without a watched change.}
      - alert: TidewireResultsDiffered
        expr: rate(tidewire_live_audit_differences_total[1h]) > 0
        for: 0m
        labels: {severity: ticket}
        annotations: {summary: An include or a total differed from the database.}
      - alert: TidewireQueryMemoryLow
        expr: (tidewire_live_bytes - 0.8 * tidewire_live_limit_bytes > 0) or tidewire_live_related_bytes * sgn(tidewire_live_related_limit_bytes) - 0.8 * tidewire_live_related_limit_bytes > 0
        for: 10m
        labels: {severity: ticket}
        annotations: {summary: Live queries use most of their memory budget.}
      - alert: TidewireQueriesRefused
        expr: rate(tidewire_live_related_refused_total[5m]) > 0
        for: 10m
        labels: {severity: page}
        annotations: {summary: Subscriptions are refused for lack of memory.}
      - alert: TidewireRefreshesFailing
        expr: rate(tidewire_refresh_failures_total[5m]) > 0
        for: 10m
        labels: {severity: ticket}
        annotations: {summary: Sessions cannot be checked again.}
      - alert: TidewireWebhooksDropped
        expr: rate(tidewire_webhook_dropped_total[1h]) > 0
        for: 0m
        labels: {severity: ticket}
        annotations: {summary: Webhook events were dropped.}
      - alert: TidewireHistoryFailing
        expr: rate(tidewire_history_failures_total[5m]) > 0
        for: 10m
        labels: {severity: page}
        annotations: {summary: The history store is failing.}
      - alert: TidewireMutationsFailing
        expr: rate(tidewire_mutations_failed_total[5m]) > 0
        for: 10m
        labels: {severity: page}
        annotations: {summary: Mutations cannot be applied.}
      - alert: TidewireDatabaseWaits
        expr: rate(tidewire_database_wait_seconds_total[5m]) > 1
        for: 5m
        labels: {severity: ticket}
        annotations: {summary: Work waits for database connections or locks.}
      - alert: TidewireReadsFailing
        expr: rate(tidewire_live_read_errors_total[5m]) > 0
        for: 10m
        labels: {severity: page}
        annotations: {summary: Live queries cannot be read.}
      - alert: TidewirePublishSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(tidewire_publish_seconds_bucket[5m]))) > 1
        for: 10m
        labels: {severity: page}
        annotations: {summary: Publishing takes over a second at p99.}
      - alert: TidewireDeliverySlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(tidewire_delivery_seconds_bucket[5m]))) > 1
        for: 10m
        labels: {severity: page}
        annotations: {summary: Messages wait over a second for their sockets at p99.}
      - alert: TidewireQueriesStale
        expr: tidewire_live_stale > 0
        for: 1m
        labels: {severity: page}
        annotations: {summary: The database or its change feed is unavailable.}
      - alert: TidewireReplicationLag
        expr: tidewire_live_lag_seconds > 10
        for: 2m
        labels: {severity: ticket}
        annotations: {summary: Live queries are behind the database.}
      - alert: TidewireSlowConsumers
        expr: rate(tidewire_slow_closes_total[5m]) > 0
        for: 10m
        labels: {severity: ticket}
        annotations: {summary: Slow consumers are being disconnected.}
      - alert: TidewireConnectionsRejected
        expr: rate(tidewire_connections_shed_total[5m]) > 0
        for: 10m
        labels: {severity: ticket}
        annotations: {summary: A connection limit is reached.}
      - alert: TidewireFileDescriptors
        expr: process_open_fds{job="tidewire"} / process_max_fds > 0.8
        for: 10m
        labels: {severity: ticket}
        annotations: {summary: Most file descriptors are in use.}
      - alert: TidewireRestartNeeded
        expr: tidewire_config_pending > 0
        for: 15m
        labels: {severity: ticket}
        annotations: {summary: Changed settings wait for a restart.}
      - alert: TidewireReloadFailed
        expr: tidewire_config_rejected > 0
        for: 15m
        labels: {severity: ticket}
        annotations: {summary: The last reload was rejected.}
      - alert: TidewireConfigDiffers
        expr: count by (job) (count by (job, digest) (tidewire_config_info and on (job, instance) tidewire_cluster_nodes)) > 1
        for: 15m
        labels: {severity: page}
        annotations: {summary: Nodes of a cluster apply different configurations.}
      - alert: TidewirePanic
        expr: rate(tidewire_panics_total[5m]) > 0
        for: 0m
        labels: {severity: ticket}
        annotations: {summary: A panic was contained.}
