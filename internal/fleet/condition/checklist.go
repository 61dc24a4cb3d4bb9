package condition

import (
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ChecklistItem is a precaution that a cluster has or lacks.
type ChecklistItem struct {
	Precaution fleet.Precaution
	Done       bool
	Title      string // "prod has no backup"
	Meaning    string // whole sentences
	Blocked    string // when it can be done, if not now: "After the first backup"
	ServerID   string // the control plane that should be replaced
	Cause      *Cause // set if "cluster health" shows the item too
	Surplus    bool   // ServerID needs no replacement: etcd tolerates as many failures without it
}

// Checklist returns the precautions of a cluster, the most important first, without the dismissed ones. It returns nil until the
// cluster has run.
func Checklist(c fleet.Cluster, p fleet.Precautions) []ChecklistItem {
	hasRun := func(s fleet.Server) bool { return s.State == fleet.Ready || s.State == fleet.Unhealthy }
	if c.BootstrappedAt.IsZero() || !slices.ContainsFunc(p.ControlPlanes, hasRun) {
		return nil
	}
	all := []ChecklistItem{
		backupKeyItem(c.Name, p), backupItem(c.Name, p), secondPlaceItem(c.Name, p), alertChannelItem(p), restoreTestItem(c.Name, p),
		controlPlanesItem(c.Name, len(p.ControlPlanes)), endpointItem(c, p.ControlPlanes), dataCentresItem(c.Name, p.ControlPlanes),
		headroomItem(c, p.Headroom),
	}
	return slices.DeleteFunc(all, func(item ChecklistItem) bool {
		return item.Title == "" || !item.Done && slices.Contains(p.Dismissed, item.Precaution)
	})
}

// hasBackup reports whether there is a backup for the plan's key.
func hasBackup(p fleet.Precautions) bool {
	return p.LastBackup.ID != "" && !p.LastBackup.HasEarlierKey(p.Plan)
}

// The functions below return an item without a title if it does not apply.

func backupKeyItem(cluster string, p fleet.Precautions) ChecklistItem {
	if !p.Plan.HasUnsavedKey() {
		return ChecklistItem{}
	}
	return ChecklistItem{Precaution: fleet.PrecautionSavedKey, Title: "The backup key of " + cluster + " was never saved", Meaning: "Its backups cannot be decrypted without it."}
}

func backupItem(cluster string, p fleet.Precautions) ChecklistItem {
	const noVolumes = " They do not include volume data."
	item := ChecklistItem{Precaution: fleet.PrecautionBackup, Meaning: "Without backups, a lost etcd is a lost cluster." + noVolumes}
	switch {
	case p.LastBackup.ID == "":
		item.Title = cluster + " has no backup"
	case p.Plan.Destination == "":
		item.Title = cluster + " is no longer backed up"
	case !hasBackup(p):
		item.Title, item.Meaning = cluster+" has no backup for its new key", "Its backups require an earlier key."
	case p.Plan.Interval == 0:
		item.Done, item.Title, item.Meaning = true, cluster+" has a backup", "Backups run on demand."+noVolumes
	default:
		item.Done, item.Title = true, cluster+" has a backup"
		item.Meaning = "Backups run every " + fleet.FormatDuration(p.Plan.Interval) + "." + noVolumes
	}
	return item
}

func secondPlaceItem(cluster string, p fleet.Precautions) ChecklistItem {
	item := ChecklistItem{Precaution: fleet.PrecautionSecondPlace}
	switch {
	case p.LastBackup.ID == "" || p.Plan.Destination == "":
	case fleet.IsBucket(p.LastBackup.Destination):
		item.Done, item.Title, item.Meaning = true, "Backups of "+cluster+" are stored in a bucket", "They survive the loss of this manager."
	default:
		item.Title, item.Meaning = "Backups of "+cluster+" are stored only on the manager’s disk", "They would be lost with that machine. Use a bucket for off-site storage."
	}
	return item
}

func alertChannelItem(p fleet.Precautions) ChecklistItem {
	item := ChecklistItem{Precaution: fleet.PrecautionAlertChannel, Done: p.HasAlertChannel}
	item.Title, item.Meaning = "No alert channel is configured", "Get alerts by Slack, ntfy or email, with a link to the fix."
	if item.Done {
		item.Title, item.Meaning = "An alert channel is configured", "You are notified when a cluster needs attention."
	}
	return item
}

func restoreTestItem(cluster string, p fleet.Precautions) ChecklistItem {
	item := ChecklistItem{
		Precaution: fleet.PrecautionRestoreTest, Title: "No restore test of " + cluster + " has passed",
		Meaning: "The test starts a temporary copy of the cluster from the backup.",
	}
	switch {
	case !hasBackup(p) && slices.Contains(p.Dismissed, fleet.PrecautionBackup):
		return ChecklistItem{}
	case !hasBackup(p):
		item.Blocked = "After the first backup"
	case p.Plan.HasUnsavedKey():
		item.Blocked = "After the key is saved"
	case p.TestPassedAt.After(p.Plan.KeyMadeAt):
		item.Done, item.Title, item.Meaning = true, "A restore test of "+cluster+" has passed", "A copy of the cluster started from a backup."
	case !p.TestPassedAt.IsZero():
		item.Title += " with its new key"
	}
	return item
}

func controlPlanesItem(cluster string, n int) ChecklistItem {
	item := ChecklistItem{Precaution: fleet.PrecautionControlPlanes, Title: fmt.Sprintf("%s has %d control planes", cluster, n)}
	switch n {
	case 1:
		item.Title, item.Meaning = cluster+" has one control plane", "While that server is down, so is Kubernetes."
	case 2:
		item.Meaning = "etcd needs both. High availability requires three."
	default:
		item.Done, item.Meaning = true, fmt.Sprintf("etcd tolerates the loss of %d.", (n-1)/2)
	}
	return item
}

// endpointItem is never done: the records do not show how many control planes another address leads to.
func endpointItem(c fleet.Cluster, planes []fleet.Server) ChecklistItem {
	if len(planes) < 3 || !c.HasSingleEndpoint(planes) {
		return ChecklistItem{}
	}
	return ChecklistItem{
		Precaution: fleet.PrecautionEndpoint, Title: "The endpoint of " + c.Name + " is a single point of failure",
		Meaning: "It is the address of one control plane. Use a load balancer or a DNS name for all of them.",
	}
}

// dataCentresItem checks that etcd keeps its quorum if one data centre fails.
func dataCentresItem(cluster string, planes []fleet.Server) ChecklistItem {
	if len(planes) < 3 {
		return ChecklistItem{}
	}
	byLocation, fullest := map[string][]fleet.Server{}, ""
	for _, s := range planes {
		location := strings.ToUpper(s.Location)
		byLocation[location] = append(byLocation[location], s)
		if location != "" && (fullest == "" || len(byLocation[location]) > len(byLocation[fullest])) {
			fullest = location
		}
	}

	item := ChecklistItem{Precaution: fleet.PrecautionDataCentres}
	switch together := byLocation[fullest]; {
	case fullest != "" && 2*len(together) >= len(planes):
		count := fmt.Sprintf("%d of %d", len(together), len(planes))
		if len(together) == len(planes) {
			count = fmt.Sprintf("All %d", len(planes))
		}
		item.Title = fmt.Sprintf("%s control planes of %s are in one data center, %s", count, cluster, fullest)
		item.Meaning, item.ServerID = "A power outage there takes "+cluster+" down.", together[len(together)-1].ID
		item.Surplus = len(planes)%2 == 0
	case len(byLocation[""]) == 0: // servers that were added by address have no location
		item.Done, item.Title = true, fmt.Sprintf("The control planes of %s are in %d data centers", cluster, len(byLocation))
		item.Meaning = "It survives a power outage in one."
	}
	return item
}
