package health

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

const (
	// etcd rejects writes at 2 GiB unless configured otherwise.
	etcdQuotaBytes = 2 << 30
	etcdWarnBytes  = etcdQuotaBytes / 4 * 3
	// caExpiryWarning is long because replacing a CA takes planning.
	caExpiryWarning = 180 * 24 * time.Hour
	caExpiryUrgent  = 14 * 24 * time.Hour
)

// Check returns the cluster's current and impending faults, and the underlying report, which records what could not be checked.
func Check(ctx context.Context, r *operation.Runner, cluster fleet.Cluster) (all []fleet.Fault, report ClusterReport, err error) {
	if report, err = Inspect(ctx, r, cluster.ID); err != nil {
		return nil, report, err
	}
	expiring, err := caExpiryFaults(cluster, r.Now())
	if err != nil {
		return nil, report, err
	}
	access, err := accessFaults(ctx, r, cluster)
	if err != nil {
		return nil, report, err
	}
	backups, err := backupFaults(ctx, r, cluster)
	if err != nil {
		return nil, report, err
	}
	groups, err := groupFaults(ctx, r, cluster)
	if err != nil {
		return nil, report, err
	}
	ending, err := productFaults(ctx, r, cluster)
	if err != nil {
		return nil, report, err
	}
	surplus, err := surplusFaults(ctx, r.Store, cluster)
	if err != nil {
		return nil, report, err
	}
	duplicates, err := duplicateFaults(ctx, r, cluster)
	if err != nil {
		return nil, report, err
	}
	unfinished, err := recoveryFaults(ctx, r, cluster)
	if err != nil {
		return nil, report, err
	}
	unapproved, checked, err := unapprovedCSRFaults(ctx, r, cluster, report)
	if err != nil {
		return nil, report, err
	}
	report.Kubernetes.csrsUnchecked = !checked
	report.manifests = checkManifests(ctx, r, cluster, report)
	if report.addons, err = checkAddons(ctx, r, cluster, report); err != nil {
		return nil, report, err
	}
	report.workloads = checkWorkloadNeeds(ctx, r, cluster, report)
	all = slices.Concat(report.Faults(), report.Warnings(), report.addons.warnings, expiring,
		certificateFaults(ctx, r, report), access, backups, groups, unapproved)
	all = slices.Concat(all, ending, surplus, duplicates, unfinished, clockFaults(ctx, r, cluster, report))
	for i := range all {
		all[i].ClusterID = cluster.ID
	}
	report.poweredOff, err = downgradeShutdownFaults(ctx, r, report, all)
	return all, report, err
}

// groupFaults reports the groups of workers that do not go on without a person.
func groupFaults(ctx context.Context, r *operation.Runner, cluster fleet.Cluster) (all []fleet.Fault, err error) {
	groups, err := r.Store.WorkerGroups(ctx, cluster.ID)
	for _, g := range groups {
		if g.Hold.NeedsPerson {
			all = append(all, fleet.Fault{Check: fleet.FaultGroup + " " + g.Name, Reason: "node pool " + g.Name + " needs input: " + g.Hold.Reason, Hint: g.Hold.Hint})
		}
	}
	return all, err
}

// Warnings returns the faults that do not break anything yet.
func (r ClusterReport) Warnings() (all []fleet.Fault) {
	for _, n := range r.Nodes {
		for _, f := range n.FullFilesystems {
			all = append(all, fleet.Fault{
				ServerID: n.Server.ID, Node: n.Server.Hostname(), Check: fleet.FaultDisk + " " + f.MountPoint, Urgent: f.UsedPercent >= 95,
				Reason: fmt.Sprintf("%s is %d %% full", f.MountPoint, f.UsedPercent),
				Detail: fleet.FaultDetail{Code: fleet.DiskFilling, Name: f.MountPoint, Percent: int(f.UsedPercent)},
				Hint:   fleet.Advicef("see what uses the space: %s", fleet.ExternalCommand("talosctl -n %s usage -d 2 %s", n.Server.Address(), f.MountPoint)),
			})
		}
	}
	if r.acceptsPods() {
		all = append(all, r.uninitializedFaults()...)
	}
	for _, m := range r.Members {
		all = append(all, r.memberWarnings(m)...)
	}
	for _, n := range r.Kubernetes.Nodes {
		if !n.Cordoned || n.CordonedByOperation != "" {
			continue
		}
		all = append(all, CordonFault(n.ServerID, n.Name, r.uncordonCommand(n)))
	}
	return all
}

func (r ClusterReport) memberWarnings(m etcd.Member) (all []fleet.Fault) {
	add := func(what, why string, hint fleet.Advice) {
		all = append(all, fleet.Fault{ServerID: m.ServerID, Node: m.Name(), Check: fleet.FaultDatabase + " " + what, Reason: why, Hint: hint})
	}
	if m.Size >= etcdWarnBytes {
		add("size", fmt.Sprintf("its etcd database is %.1f GB. By default, etcd rejects writes at 2.1 GB", float64(m.Size)/1e9),
			fleet.Advicef("free up space: %s", fleet.Command("etcd defragment", r.Cluster)))
		all[len(all)-1].Detail = fleet.FaultDetail{Code: fleet.DatabaseLarge, Size: m.Size, InUse: m.InUse}
	}
	if m.IsLagging() {
		add("lag", fmt.Sprintf("its etcd is %d changes behind", m.Behind), fleet.Advicef("if this persists, its disk or network is slow: %s", fleet.Command("etcd status", r.Cluster)))
	}
	for _, kind := range m.Alarms {
		add("alarm "+kind, "its etcd has the alarm "+kind, fleet.Advicef("for details: %s", fleet.Command("etcd alarms", r.Cluster)))
		all[len(all)-1].Urgent = true
		if kind == "NOSPACE" {
			all[len(all)-1].Detail.Code = fleet.DatabaseFull
		}
	}
	return all
}

// caExpiryFaults reports the cluster's CAs that expire soon. Talos renews the certificates they sign, but not the CAs.
func caExpiryFaults(cluster fleet.Cluster, now time.Time) (all []fleet.Fault, err error) {
	cas, err := machineconfig.ListCAs(&cluster)
	if err != nil {
		return nil, err
	}
	for _, ca := range cas {
		if left := ca.NotAfter.Sub(now); left < caExpiryWarning {
			all = append(all, fleet.Fault{
				Check: fleet.FaultCertificate + " " + ca.Component, Urgent: left < caExpiryUrgent,
				Reason: fmt.Sprintf("the CA of %s expires on %s, which invalidates all certificates that it has signed", ca.Component, ca.NotAfter.UTC().Format(time.DateOnly)),
				Hint:   caRenewalHint(cluster, ca.Component),
				Detail: fleet.FaultDetail{Code: fleet.CAExpiring, Name: ca.Component, At: ca.NotAfter},
			})
		}
	}
	return all, nil
}

func caRenewalHint(cluster fleet.Cluster, api string) fleet.Advice {
	switch api {
	case "Talos", "Kubernetes":
		return fleet.Advicef("rotate it, which takes minutes and reboots no node: %s", fleet.Command("cluster rotate-ca", cluster.Name, "--api="+strings.ToLower(api)))
	}
	return fleet.Advicef("migrate to a new cluster before then: Talos %s cannot rotate this CA in a running cluster", cluster.TalosVersion)
}
