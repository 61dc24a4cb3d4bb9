package telemetry

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
)

// records are figures that are read from the records each time.
type records struct{ *manage.Manager }

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(prometheus.BuildFQName(namespace, "", name), help, labels, nil)
}

var (
	active      = desc("operations_active", "Operations that run, wait or ask.", "kind", "state")
	servers     = desc("servers", "Servers, by how they do.", "condition")
	ready       = desc("node_ready", "Whether a node is Ready in Kubernetes. Servers that are not installed yet are none.", "cluster", "node", "role")
	clusters    = desc("cluster_condition", "How a cluster does; always 1.", "cluster", "condition")
	troubles    = desc("cluster_troubles", "What is not well with a cluster now. The urgent ones keep it or a node from working.", "cluster", "urgent")
	authorities = desc("certificate_authority_expiry_timestamp_seconds", "When a certificate authority of a cluster ends.", "cluster", "authority")
	backups     = desc("cluster_backup_last_timestamp_seconds", "When etcd of a cluster was last backed up.", "cluster")
	backupDue   = desc("cluster_backup_due_timestamp_seconds", "When the next backup of a cluster is due by its plan, or since when.", "cluster")
	accounts    = desc("account_up", "Whether the last look at an account went well.", "account")
	callsLeft   = desc("provider_calls_left", "How many calls of a group an account can make now.", "account", "group")
	callsMost   = desc("provider_calls_limit", "How many calls of a group an account can make at most.", "account", "group")
)

// Describe lists them.
func (r *records) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{active, servers, ready, clusters, troubles, authorities, backups, backupDue, accounts, callsLeft, callsMost} {
		to <- d
	}
}

// Collect reads them. What cannot be read is an error of the answer, so that nobody takes it for nothing.
func (r *records) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	for d, read := range map[*prometheus.Desc]func(context.Context, func(*prometheus.Desc, float64, ...string)) error{
		active: r.operations, clusters: r.clusters, accounts: r.accounts,
	} {
		if err := read(ctx, gauge); err != nil {
			to <- prometheus.NewInvalidMetric(d, err)
		}
	}
}

type gauge = func(*prometheus.Desc, float64, ...string)

func (r *records) operations(ctx context.Context, set gauge) error {
	all, err := r.Store.Operations(ctx, store.OperationFilter{Active: true})
	counts := map[[2]string]float64{}
	for _, op := range all {
		counts[[2]string{op.Kind, string(op.State)}]++
	}
	for of, n := range counts {
		set(active, n, of[0], of[1])
	}
	return err
}

func (r *records) clusters(ctx context.Context, set gauge) error {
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
		is := 0.0
		if b.State == fleet.Ready {
			is = 1
		}
		set(ready, is, names[b.ClusterID], b.Name, string(b.Role))
	}
	for code, n := range counts {
		set(servers, n, code)
	}
	for _, c := range all {
		set(clusters, 1, c.Name, string(standing.ClusterCondition(c, nodes[c.ID]).Code))
		if err := r.cluster(ctx, c, set); err != nil {
			return err
		}
	}
	return nil
}

// cluster is what is known of one besides its nodes.
func (r *records) cluster(ctx context.Context, c fleet.Cluster, set gauge) error {
	open, err := r.Store.Faults(ctx, c.ID, time.Time{})
	if err != nil {
		return err
	}
	var urgent, other float64
	for _, t := range open {
		if t.Urgent {
			urgent++
		} else {
			other++
		}
	}
	set(troubles, urgent, c.Name, "true")
	set(troubles, other, c.Name, "false")

	if err := r.backups(ctx, c, set); err != nil {
		return err
	}
	if len(c.Secrets) == 0 {
		return nil
	}
	ends, err := machineconfig.ListCAs(&c)
	for _, a := range ends {
		set(authorities, float64(a.NotAfter.Unix()), c.Name, a.Component)
	}
	return err
}

func (r *records) backups(ctx context.Context, c fleet.Cluster, set gauge) error {
	made, err := r.Store.Backups(ctx, c.ID)
	if err != nil {
		return err
	}
	if made = fleet.FutureDatedLast(made, time.Now()); len(made) > 0 {
		set(backups, float64(made[0].At.Unix()), c.Name)
	}
	plan, err := r.Store.BackupPlan(ctx, c.ID)
	if err != nil || plan.Interval == 0 || c.BootstrappedAt.IsZero() {
		return err
	}
	due := c.BootstrappedAt
	if len(made) > 0 {
		due = made[0].At.Add(plan.Interval)
	}
	set(backupDue, float64(due.Unix()), c.Name)
	return nil
}

func (r *records) accounts(ctx context.Context, set gauge) error {
	all, err := r.Store.Accounts(ctx)
	for _, a := range all {
		up := 1.0
		if a.Problem != "" {
			up = 0
		}
		set(accounts, up, a.Name)
		budgets, err := r.Budgets(ctx, a.ID)
		if err != nil {
			return err
		}
		for _, b := range budgets {
			set(callsLeft, float64(b.Remaining()), a.Name, b.Group)
			set(callsMost, float64(b.Limit.Calls), a.Name, b.Group)
		}
	}
	return err
}
