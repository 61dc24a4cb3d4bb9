package telemetry

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
)

// recordsCollector reads its metrics from the records at each scrape.
type recordsCollector struct {
	*manage.Manager
	scope rights.Scope
}

func newDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(prometheus.BuildFQName(namespace, "", name), help, labels, nil)
}

var (
	activeOperationsDesc = newDesc("operations_active", "Operations that are running, waiting or need input.", "kind", "state")
	serversDesc          = newDesc("servers", "Number of servers by condition.", "condition")
	nodeReadyDesc        = newDesc("node_ready", "Whether a node is Ready in Kubernetes. Excludes servers that are not installed yet.", "cluster", "node", "role")
	clusterConditionDesc = newDesc("cluster_condition", "Current condition of a cluster; always 1.", "cluster", "condition")
	clusterTroublesDesc  = newDesc("cluster_troubles", "Open problems of a cluster. Urgent ones impair the cluster or a node.", "cluster", "urgent")
	clusterStaleDesc     = newDesc("cluster_state_stale", "Whether the metrics of a cluster and its nodes show only the last known state.", "cluster")
	databaseWritableDesc = newDesc("database_writable", "Whether this replica can write to the database.")
	caExpiryDesc         = newDesc("certificate_authority_expiry_timestamp_seconds", "Expiry time of a cluster CA.", "cluster", "authority")
	lastBackupDesc       = newDesc("cluster_backup_last_timestamp_seconds", "Time of a cluster's last etcd backup.", "cluster")
	backupDueDesc        = newDesc("cluster_backup_due_timestamp_seconds", "Time at which a cluster's next scheduled backup is or was due.", "cluster")
	accountUpDesc        = newDesc("account_up", "Whether the last check of an account succeeded.", "account")
	callsLeftDesc        = newDesc("provider_calls_left", "Remaining API calls of an account in a rate limit group.", "account", "group")
	callsLimitDesc       = newDesc("provider_calls_limit", "Maximum API calls of an account in a rate limit group.", "account", "group")
)

// Describe implements prometheus.Collector.
func (r *recordsCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range append([]*prometheus.Desc{
		activeOperationsDesc, serversDesc, nodeReadyDesc, clusterConditionDesc, clusterTroublesDesc, clusterStaleDesc,
		databaseWritableDesc, caExpiryDesc, lastBackupDesc, backupDueDesc, accountUpDesc, callsLeftDesc, callsLimitDesc,
		costDesc, costUnknownDesc, costIncompleteDesc,
	}, usageDescs...) {
		ch <- d
	}
}

// Collect implements prometheus.Collector. A failed read is reported as a scrape error, so that it is not mistaken for an empty result.
func (r *recordsCollector) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(rights.WithScope(context.Background(), r.scope), 20*time.Second)
	defer cancel()
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	readers := map[*prometheus.Desc]func(context.Context, setGaugeFunc) error{
		activeOperationsDesc: r.collectOperations, clusterConditionDesc: r.collectClusters, costDesc: r.collectCosts,
	}
	if !r.scope.Limited {
		gauge(databaseWritableDesc, boolValue(r.Store.CheckWritable(ctx) == nil))
		readers[accountUpDesc] = r.collectAccounts
	}
	for d, read := range readers {
		if err := read(ctx, gauge); err != nil {
			ch <- prometheus.NewInvalidMetric(d, err)
		}
	}
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

type setGaugeFunc = func(*prometheus.Desc, float64, ...string)

func (r *recordsCollector) collectOperations(ctx context.Context, set setGaugeFunc) error {
	all, err := r.Store.Operations(ctx, store.OperationFilter{Active: true})
	counts := map[[2]string]float64{}
	for _, op := range all {
		counts[[2]string{op.Kind, string(op.State)}]++
	}
	for labels, n := range counts {
		set(activeOperationsDesc, n, labels[0], labels[1])
	}
	return err
}

func (r *recordsCollector) collectClusters(ctx context.Context, set setGaugeFunc) error {
	standing, err := manage.LoadFleetStatus(ctx, r.Store)
	if err != nil {
		return err
	}
	briefs, err := r.Store.ServerBriefs(ctx)
	if err != nil {
		return err
	}
	all, err := r.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	usages, err := r.Store.NodeUsages(ctx, "")
	if err != nil {
		return err
	}

	counts, nodes, names := map[string]float64{}, map[string][]fleet.Server{}, map[string]string{}
	for _, c := range all {
		names[c.ID] = c.Name
	}
	for _, b := range briefs {
		s := b.Server()
		counts[string(standing.ServerCondition(s).Code)]++
		if b.ClusterID == "" || b.Draft {
			continue
		}
		nodes[b.ClusterID] = append(nodes[b.ClusterID], s)
		if b.State == fleet.Known || b.State == fleet.Installing {
			continue
		}
		set(nodeReadyDesc, boolValue(b.State == fleet.Ready), names[b.ClusterID], b.Name, string(b.Role))
		setUsage(set, usages[b.ID], names[b.ClusterID], b.Name, string(b.Role))
	}
	for code, n := range counts {
		set(serversDesc, n, code)
	}
	for _, c := range all {
		set(clusterConditionDesc, 1, c.Name, string(standing.ClusterCondition(c, nodes[c.ID]).Code))
		set(clusterStaleDesc, boolValue(standing.Freshness(c.ID).StaleReason != ""), c.Name)
		if err := r.collectCluster(ctx, c, set); err != nil {
			return err
		}
	}
	return nil
}

// collectCluster sets a cluster's problem, backup and CA metrics.
func (r *recordsCollector) collectCluster(ctx context.Context, c fleet.Cluster, set setGaugeFunc) error {
	faults, err := r.Store.Faults(ctx, c.ID, time.Time{})
	if err != nil {
		return err
	}
	var urgent, other float64
	for _, fault := range faults {
		if fault.Urgent {
			urgent++
		} else {
			other++
		}
	}
	set(clusterTroublesDesc, urgent, c.Name, "true")
	set(clusterTroublesDesc, other, c.Name, "false")

	if err := r.collectBackups(ctx, c, set); err != nil {
		return err
	}
	if len(c.Secrets) == 0 {
		return nil
	}
	cas, err := machineconfig.ListCAs(&c)
	for _, a := range cas {
		set(caExpiryDesc, float64(a.NotAfter.Unix()), c.Name, a.Component)
	}
	return err
}

func (r *recordsCollector) collectBackups(ctx context.Context, c fleet.Cluster, set setGaugeFunc) error {
	backups, err := r.Store.Backups(ctx, c.ID)
	if err != nil {
		return err
	}
	if backups = fleet.MoveFutureDatedLast(backups, time.Now()); len(backups) > 0 {
		set(lastBackupDesc, float64(backups[0].At.Unix()), c.Name)
	}
	plan, err := r.Store.BackupPlan(ctx, c.ID)
	if err != nil || plan.Interval == 0 || c.BootstrappedAt.IsZero() {
		return err
	}
	due := c.BootstrappedAt
	if len(backups) > 0 {
		due = backups[0].At.Add(plan.Interval)
	}
	set(backupDueDesc, float64(due.Unix()), c.Name)
	return nil
}

func (r *recordsCollector) collectAccounts(ctx context.Context, set setGaugeFunc) error {
	all, err := r.Store.Accounts(ctx)
	for _, a := range all {
		set(accountUpDesc, boolValue(a.Problem == ""), a.Name)
		budgets, err := r.Budgets(ctx, a.ID)
		if err != nil {
			return err
		}
		for _, b := range budgets {
			set(callsLeftDesc, float64(b.Remaining()), a.Name, b.Group)
			set(callsLimitDesc, float64(b.Limit.Calls), a.Name, b.Group)
		}
	}
	return err
}
