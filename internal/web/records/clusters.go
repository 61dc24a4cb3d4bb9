package records

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// ClusterRow is one cluster in a table.
type ClusterRow struct {
	ID, Name, Endpoint, Talos, Kubernetes string
	WantedTalos, WantedKubernetes         string // if that is not what runs
	KubernetesProgress                    string // of an upgrade that is not finished
	Status                                page.Status
	Since                                 time.Time // of the status; zero: not known
	Code                                  condition.Code
	Urgent                                bool // something urgent is wrong with it
	Health                                fleet.ClusterHealth
	Planes, ReadyPlanes                   int
	Workers, ReadyWorkers                 int
	Sites                                 []string // FSN1, HEL1
	Created                               time.Time
}

// SuggestEndpoint is the address of the first server whose name says control plane, as an endpoint.
func SuggestEndpoint(free []fleet.Server) string {
	for _, v := range free {
		if fleet.GuessRole(v.Name) == fleet.ControlPlane && v.IPv4 != "" {
			return "https://" + v.IPv4 + ":6443"
		}
	}
	return ""
}

// TalosVersions is what runs, with what is wanted.
func (r ClusterRow) TalosVersions() string { return fleet.FormatVersions(r.Talos, r.WantedTalos) }

// KubernetesVersions is what runs, with what is wanted.
func (r ClusterRow) KubernetesVersions() string {
	return fleet.FormatKubernetesVersions(r.Kubernetes, r.WantedKubernetes, r.KubernetesProgress)
}

// Unwell says that there is more to know of what is wrong, whatever else is said of it first: that it grows, or that an install stopped.
func (r ClusterRow) Unwell() bool {
	return r.Urgent || slices.Contains([]condition.Code{condition.Degraded, condition.NoQuorum, condition.NoAPI}, r.Code)
}

// TroubleFirst sorts clusters by how much they want a person.
func TroubleFirst(a, b ClusterRow) int {
	return cmp.Or(cmp.Compare(Urgency(b.Status.Tone), Urgency(a.Status.Tone)), fleet.CompareNames(a.Name, b.Name))
}

func ClusterRowOf(c fleet.Cluster, nodes []fleet.Server, standing manage.FleetStatus) ClusterRow {
	is := standing.ClusterCondition(c, nodes)
	row := ClusterRow{
		ID: c.ID, Name: c.Name, Endpoint: c.Endpoint, Talos: c.TalosVersion, Kubernetes: c.KubernetesVersion, Created: c.CreatedAt,
		WantedTalos: c.WantedTalos, WantedKubernetes: c.WantedKubernetes, KubernetesProgress: c.KubernetesProgress(nodes),
		Status: page.ConditionStatus(is.Condition), Since: is.Since, Code: is.Code, Urgent: standing.HasUrgentFault(c.ID), Health: c.Health,
		Planes: is.ControlPlanes, ReadyPlanes: is.ReadyControlPlanes, Workers: is.Workers, ReadyWorkers: is.ReadyWorkers,
	}
	for _, v := range nodes {
		if site := SiteOf(v.Location); !slices.Contains(row.Sites, site) {
			row.Sites = append(row.Sites, site)
		}
	}
	slices.SortFunc(row.Sites, fleet.CompareNames)
	return row
}

func ReadyOf(ready, all int) string {
	if all == 0 {
		return "0"
	}
	return strconv.Itoa(ready) + " of " + strconv.Itoa(all) + " ready"
}

// NoSite is the site of servers whose location nobody knows.
const NoSite = "Elsewhere"

// SiteOf is the site of a data centre: FSN1-DC8 and fsn1 are both FSN1.
func SiteOf(location string) string {
	name, _, _ := strings.Cut(strings.ToUpper(location), "-")
	return cmp.Or(name, NoSite)
}

// Urgency orders tones by how much they want to be seen.
func Urgency(t page.Tone) int {
	return slices.Index([]page.Tone{"", page.Ok, page.Working, page.Attention, page.Broken}, t)
}
