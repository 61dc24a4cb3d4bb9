# Alerts for Talos Manager: add this file to rule_files in the Prometheus configuration.
# All replicas report the same records, so those metrics use max. Each replica counts finished work separately, so those use sum.
groups:
  - name: talos-manager
    rules:
      - alert: TalosManagerDown
        expr: absent(talos_manager_build_info)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Prometheus receives no metrics from Talos Manager
          description: Clusters are not being monitored. Check the manager's log and its /readyz endpoint.
      - alert: TalosManagerPanic
        # The second term catches a panic before the first scrape.
        expr: increase(talos_manager_panics_total[1h]) > 0 or (talos_manager_panics_total > 0 unless talos_manager_panics_total offset 1h)
        labels: {severity: warning}
        annotations:
          summary: Talos Manager recovered from a panic
          description: Search its log for "recovered a panic", and report the stack trace.
      - alert: TalosManagerDatabaseNotWritable
        expr: talos_manager_database_writable == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Talos Manager cannot write to its database
          description: Health checks and operations are not stored. Check the free disk space and the manager's log.
      - alert: TalosClusterStateStale
        expr: max without (instance, pod) (talos_manager_cluster_state_stale) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: the stored state is stale, so an outage would raise no alert"
          description: "`talos-manager status` shows the reason. Until it is fixed, check the cluster with kubectl."
      - alert: TalosAuditEntriesUnsent
        expr: max without (instance, pod) (talos_manager_audit_entries_unsent) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} audit entries have not reached the {{ $labels.receiver }} receiver"
          description: The audit log page and the manager's log show the error.
      - alert: TalosClusterNotWell
        expr: max without (instance, pod) (talos_manager_cluster_troubles{urgent="true"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} urgent problems affect the cluster or its nodes"
          description: "`talos-manager cluster health {{ $labels.cluster }}` shows each problem, when it started and how to fix it."
      - alert: TalosNodeNotReady
        expr: max without (instance, pod) (talos_manager_node_ready) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: node {{ $labels.node }} has been NotReady for 30 minutes"
          description: "`talos-manager server show {{ $labels.node }}` shows the reason."
      - alert: TalosOperationAsks
        expr: sum by (kind) (max without (instance, pod) (talos_manager_operations_active{state="asking"})) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} operations ({{ $labels.kind }}) need input"
          description: "`talos-manager operation list --state asking` lists them."
      - alert: TalosOperationFailed
        expr: sum without (instance, pod) (increase(talos_manager_operations_ended_total{state="failed"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "An operation failed: {{ $labels.kind }}"
          description: "`talos-manager operation list --state failed` lists failed operations."
      - alert: TalosAccountDown
        expr: max without (instance, pod) (talos_manager_account_up) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The servers of account {{ $labels.account }} cannot be listed"
          description: "`talos-manager account check {{ $labels.account }}` shows the reason."
      - alert: TalosProviderCallsLow
        # A hard reset of an older board also sends Wake-on-LAN, but continues if that rate limit is exhausted.
        expr: min without (instance, pod) (talos_manager_provider_calls_left{group!="robot POST /wol"} / talos_manager_provider_calls_limit) < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Account {{ $labels.account }} is close to its API rate limit: {{ $labels.group }}"
          description: Operations wait until the rate limit resets.
      - alert: TalosCertificateAuthorityEnds
        expr: max without (instance, pod) (talos_manager_certificate_authority_expiry_timestamp_seconds) - time() < 90 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the {{ $labels.authority }} CA expires in {{ $value | humanizeDuration }}"
          description: "`talos-manager cluster rotate-ca {{ $labels.cluster }}` rotates it."
      - alert: TalosBackupOld
        expr: time() - max without (instance, pod) (talos_manager_cluster_backup_due_timestamp_seconds) > 6 * 3600
        for: 1h # the first backup takes a while after a new schedule or manager downtime
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the backup is overdue by {{ $value | humanizeDuration }}"
          description: "`talos-manager cluster backup create {{ $labels.cluster }}` creates one, or shows the error."
