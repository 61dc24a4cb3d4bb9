package records

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

type ClusterRow struct {
	ID, Name, Endpoint, Talos, Kubernetes string
	WantedTalos, WantedKubernetes         string // set if different from the running version
	KubernetesProgress                    string // progress of an unfinished upgrade
	Status                                page.Status
	Since                                 time.Time // start of the status; zero if unknown
	Code                                  condition.Code
	OperationID                           string // the roll-out or other operation that is working on all nodes, or ""
	Health                                fleet.ClusterHealth
	ControlPlanes, ReadyControlPlanes     int
	Workers, ReadyWorkers                 int
	Sites                                 []string // e.g. FSN1, HEL1
	Created                               time.Time
}

// TalosVersions formats the running and the wanted version.
func (r ClusterRow) TalosVersions() string { return fleet.FormatVersions(r.Talos, r.WantedTalos) }

// KubernetesVersions formats the running and the wanted version.
func (r ClusterRow) KubernetesVersions() string {
	return fleet.FormatKubernetesVersions(r.Kubernetes, r.WantedKubernetes, r.KubernetesProgress)
}

// Size returns the number of the cluster's servers.
func (r ClusterRow) Size() int { return r.ControlPlanes + r.Workers }

// CompareByUrgency orders clusters by descending urgency, then by name.
func CompareByUrgency(a, b ClusterRow) int {
	return cmp.Or(cmp.Compare(Urgency(b.Status.Tone), Urgency(a.Status.Tone)), fleet.CompareNames(a.Name, b.Name))
}

// GroupByCluster returns the groups of each cluster, by its ID.
func GroupByCluster(groups []store.NodeGroup) map[string][]store.NodeGroup {
	byCluster := map[string][]store.NodeGroup{}
	for _, g := range groups {
		id := g.Sample.Assignment.ClusterID
		byCluster[id] = append(byCluster[id], g)
	}
	return byCluster
}

func NewClusterRow(c fleet.Cluster, nodes []store.NodeGroup, status manage.FleetStatus) ClusterRow {
	cond := status.GroupedClusterCondition(c, nodes)
	row := ClusterRow{
		ID: c.ID, Name: c.Name, Endpoint: c.Endpoint, Talos: c.TalosVersion, Kubernetes: c.KubernetesVersion, Created: c.CreatedAt,
		WantedTalos: c.WantedTalos, WantedKubernetes: c.WantedKubernetes,
		Status: page.ConditionStatus(cond.Condition), Since: cond.Since, Code: cond.Code, OperationID: cond.OperationID, Health: c.Health,
		ControlPlanes: cond.ControlPlanes, ReadyControlPlanes: cond.ReadyControlPlanes, Workers: cond.Workers, ReadyWorkers: cond.ReadyWorkers,
	}

	var otherKubelets []fleet.Server
	for _, g := range nodes {
		if site := SiteOf(g.Sample.Location); !slices.Contains(row.Sites, site) {
			row.Sites = append(row.Sites, site)
		}
		if version := g.Sample.KubernetesVersion; version != "" && version != c.KubernetesVersion {
			otherKubelets = append(otherKubelets, slices.Repeat([]fleet.Server{g.Sample}, g.Count)...)
		}
	}
	row.KubernetesProgress = c.KubernetesProgress(otherKubelets)
	slices.SortFunc(row.Sites, fleet.CompareNames)
	return row
}

func FormatReadyCount(ready, all int) string {
	if all == 0 {
		return "0"
	}
	return strconv.Itoa(ready) + " of " + strconv.Itoa(all) + " ready"
}

// UnknownSite is the site of servers without a known location.
const UnknownSite = "Elsewhere"

// SiteOf returns the site of a data centre: FSN1 for both FSN1-DC8 and fsn1.
func SiteOf(location string) string {
	name, _, _ := strings.Cut(page.FormatLocation(location), "-")
	return cmp.Or(name, UnknownSite)
}

// Urgency ranks a tone. Higher is more urgent.
func Urgency(t page.Tone) int {
	return slices.Index([]page.Tone{"", page.Ok, page.Working, page.Attention, page.Broken}, t)
}
