# promtool test rules: which alerts come when.
rule_files: [../../../../../deploy/prometheus/alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'talos_manager_build_info{version="1"}', values: '1x200'}
      - {series: 'talos_manager_cluster_troubles{cluster="prod",urgent="true"}', values: '0x10 1x190'}
      - {series: 'talos_manager_cluster_troubles{cluster="prod",urgent="false"}', values: '5x200'}
      - {series: 'talos_manager_node_ready{cluster="prod",node="w-1",role="worker"}', values: '1x10 0x190'}
      - {series: 'talos_manager_node_ready{cluster="prod",node="w-2",role="worker"}', values: '1x200'}
      # The manager starts after ten minutes, with counters at 0.
      - {series: 'talos_manager_operations_ended_total{kind="server.install",state="failed"}', values: '_x10 0x90 1x100'}
      - {series: 'talos_manager_certificate_authority_expiry_timestamp_seconds{cluster="prod",authority="Talos"}', values: '864000x200'}
    alert_rule_test:
      - {eval_time: 5m, alertname: TalosClusterNotWell, exp_alerts: []}
      - eval_time: 20m
        alertname: TalosClusterNotWell
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod, urgent: "true"}
            exp_annotations:
              summary: "prod: 1 urgent problems affect the cluster or its nodes"
              description: "`talos-manager cluster health prod` shows each problem, when it started and how to fix it."
      - {eval_time: 30m, alertname: TalosNodeNotReady, exp_alerts: []}
      - eval_time: 50m
        alertname: TalosNodeNotReady
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod, node: w-1, role: worker}
            exp_annotations:
              summary: "prod: node w-1 has been NotReady for 30 minutes"
              description: "`talos-manager server show w-1` shows the reason."
      - {eval_time: 99m, alertname: TalosOperationFailed, exp_alerts: []}
      - eval_time: 105m
        alertname: TalosOperationFailed
        exp_alerts:
          - exp_labels: {severity: warning, kind: server.install, state: failed}
            exp_annotations:
              summary: "An operation failed: server.install"
              description: "`talos-manager operation list --state failed` lists failed operations."
      - {eval_time: 150m, alertname: TalosOperationFailed, exp_alerts: []}
      - eval_time: 0m
        alertname: TalosCertificateAuthorityEnds
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod, authority: Talos}
            exp_annotations:
              summary: "prod: the Talos CA expires in 10d 0h 0m 0s"
              description: "`talos-manager cluster rotate-ca prod` rotates it."
      - {eval_time: 100m, alertname: TalosManagerDown, exp_alerts: []}
  - interval: 5m
    input_series:
      # The next one is due in a week; one came late; none has ever worked; the plan was removed.
      - {series: 'talos_manager_cluster_backup_due_timestamp_seconds{cluster="weekly"}', values: '604800x200'}
      - {series: 'talos_manager_cluster_backup_due_timestamp_seconds{cluster="late"}', values: '0x80 86400x120'}
      - {series: 'talos_manager_cluster_backup_due_timestamp_seconds{cluster="new"}', values: '0x200'}
      - {series: 'talos_manager_cluster_backup_last_timestamp_seconds{cluster="by-hand"}', values: '0x200'}
    alert_rule_test:
      - {eval_time: 6h55m, alertname: TalosBackupOld, exp_alerts: []}
      - eval_time: 10h
        alertname: TalosBackupOld
        exp_alerts:
          - exp_labels: {severity: warning, cluster: new}
            exp_annotations:
              summary: "new: the backup is overdue by 10h 0m 0s"
              description: "`talos-manager cluster backup create new` creates one, or shows the error."
  - interval: 1m
    input_series:
      # Three replicas show the same records. One of them ends an operation, which fails.
      - {series: 'talos_manager_build_info{version="1",instance="a",pod="a"}', values: '1x60'}
      - {series: 'talos_manager_cluster_troubles{cluster="prod",urgent="true",instance="a",pod="a"}', values: '2x60'}
      - {series: 'talos_manager_operations_active{kind="server.install",state="asking",instance="a",pod="a"}', values: '1x60'}
      - {series: 'talos_manager_operations_ended_total{kind="server.install",state="failed",instance="a",pod="a"}', values: '0x60'}
      - {series: 'talos_manager_build_info{version="1",instance="b",pod="b"}', values: '1x60'}
      - {series: 'talos_manager_cluster_troubles{cluster="prod",urgent="true",instance="b",pod="b"}', values: '2x60'}
      - {series: 'talos_manager_operations_active{kind="server.install",state="asking",instance="b",pod="b"}', values: '1x60'}
      - {series: 'talos_manager_operations_ended_total{kind="server.install",state="failed",instance="b",pod="b"}', values: '0x20 1x40'}
      - {series: 'talos_manager_build_info{version="1",instance="c",pod="c"}', values: '1x60'}
      - {series: 'talos_manager_cluster_troubles{cluster="prod",urgent="true",instance="c",pod="c"}', values: '2x60'}
      - {series: 'talos_manager_operations_active{kind="server.install",state="asking",instance="c",pod="c"}', values: '1x60'}
      - {series: 'talos_manager_operations_ended_total{kind="server.install",state="failed",instance="c",pod="c"}', values: '0x60'}
    alert_rule_test:
      - eval_time: 25m
        alertname: TalosClusterNotWell
        exp_alerts:
          - exp_labels: {severity: critical, cluster: prod, urgent: "true"}
            exp_annotations:
              summary: "prod: 2 urgent problems affect the cluster or its nodes"
              description: "`talos-manager cluster health prod` shows each problem, when it started and how to fix it."
      - eval_time: 25m
        alertname: TalosOperationAsks
        exp_alerts:
          - exp_labels: {severity: warning, kind: server.install}
            exp_annotations:
              summary: "1 operations (server.install) need input"
              description: "`talos-manager operation list --state asking` lists them."
      - eval_time: 25m
        alertname: TalosOperationFailed
        exp_alerts:
          - exp_labels: {severity: warning, kind: server.install, state: failed}
            exp_annotations:
              summary: "An operation failed: server.install"
              description: "`talos-manager operation list --state failed` lists failed operations."
      - {eval_time: 50m, alertname: TalosOperationFailed, exp_alerts: []}
  - interval: 1m
    input_series:
      # Installs have used up the wake-ups, for which nobody waits, and most restarts.
      - {series: 'talos_manager_provider_calls_left{account="robot",group="robot POST /wol"}', values: '0x60'}
      - {series: 'talos_manager_provider_calls_limit{account="robot",group="robot POST /wol"}', values: '10x60'}
      - {series: 'talos_manager_provider_calls_left{account="robot",group="robot POST /reset"}', values: '40x20 2x40'}
      - {series: 'talos_manager_provider_calls_limit{account="robot",group="robot POST /reset"}', values: '50x60'}
    alert_rule_test:
      - {eval_time: 15m, alertname: TalosProviderCallsLow, exp_alerts: []}
      - eval_time: 40m
        alertname: TalosProviderCallsLow
        exp_alerts:
          - exp_labels: {severity: warning, account: robot, group: robot POST /reset}
            exp_annotations:
              summary: "Account robot is close to its API rate limit: robot POST /reset"
              description: Operations wait until the rate limit resets.
  - interval: 1m
    input_series: []
    alert_rule_test:
      - eval_time: 15m
        alertname: TalosManagerDown
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Prometheus receives no metrics from Talos Manager
              description: Clusters are not being monitored. Check the manager's log and its /readyz endpoint.
  - interval: 1m
    input_series:
      - {series: talos_manager_panics_total, values: '1x100 2x100'}
    alert_rule_test:
      - eval_time: 5m
        alertname: TalosManagerPanic
        exp_alerts: &panic
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Talos Manager recovered from a panic
              description: Search its log for "recovered a panic", and report the stack trace.
      - {eval_time: 90m, alertname: TalosManagerPanic, exp_alerts: []}
      - {eval_time: 110m, alertname: TalosManagerPanic, exp_alerts: *panic}
  - interval: 1m
    input_series:
      - {series: talos_manager_database_writable, values: '1x10 0x30'}
      - {series: 'talos_manager_cluster_state_stale{cluster="prod"}', values: '0x10 1x30'}
      - {series: 'talos_manager_audit_entries_unsent{receiver="webhook"}', values: '0x10 3x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname!="TalosManagerDown"}', eval_time: 10m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing", alertname!="TalosManagerDown"})'
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="TalosManagerDatabaseNotWritable"}', value: 1}
          - {labels: '{alertname="TalosClusterStateStale"}', value: 1}
          - {labels: '{alertname="TalosAuditEntriesUnsent"}', value: 1}
