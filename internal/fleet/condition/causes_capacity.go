package condition

import (
	"fmt"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// IsCapacityWarning reports whether c is about resources or applications. Such a cause leaves its cluster healthy.
func (c Cause) IsCapacityWarning() bool {
	return c.Kind == KindDiskForecast || c.Kind == KindPendingPods || c.Kind == KindHeadroom || c.Kind == KindWaiting
}

func (d *diagnosis) capacityCauses() (all []Cause) {
	for _, w := range d.PodLists[d.cluster.ID].Warnings {
		if w.RaisesAlert() {
			c := capacityCause(d.cluster, w)
			c.raise(c.ID, false)
			all = append(all, c)
		}
	}
	return all
}

func headroomItem(cluster fleet.Cluster, w fleet.CapacityWarning) ChecklistItem {
	if w.Count == 0 {
		return ChecklistItem{}
	}
	c := capacityCause(cluster, w)
	meaning := joinSentences(c.Fact+".", c.Meaning)
	return ChecklistItem{Precaution: fleet.PrecautionHeadroom, Title: c.Headline(), Meaning: meaning, Cause: &c}
}

func capacityCause(cluster fleet.Cluster, w fleet.CapacityWarning) Cause {
	c := Cause{
		ID: faultIDPrefix(cluster.ID) + string(w.Kind), Level: Attention, Began: w.Since,
		ClusterID: cluster.ID, Cluster: cluster.Name,
	}
	pods := fleet.Plural(w.Count, "Pod "+w.Pod, fmt.Sprintf("%d pods, such as %s,", w.Count, w.Pod))
	switch w.Kind {
	case fleet.ObjectsWaiting:
		describeWaiting(&c, w)
		return c
	case fleet.PodsPending:
		c.Kind, c.Impact = KindPendingPods, "is out of capacity"
		c.Fact = pods + fleet.Plural(w.Count, " stays", " stay") + " Pending: " + w.Reason
		c.Meaning = "That pod requests " + w.Requests + ". Lower the requests, or add large enough workers."
	case fleet.NoHeadroom:
		c.Kind, c.Impact = KindHeadroom, "has no spare capacity"
		c.Fact = pods + " would not fit on other nodes if " + w.Node + " failed"
	case fleet.DiskFillsSoon:
		c.Kind, c.Impact, c.ServerIDs = KindDiskForecast, "is running out of disk space", []string{w.ServerID}
		c.Fact = "At its current rate, the disk of " + w.Node + " fills within " + fleet.FormatCount(w.DaysLeft, "day")
		if w.Count > 1 {
			c.Fact += ", followed by " + fleet.FormatCount(w.Count-1, "other disk")
		}
		c.Meaning = "Kubernetes evicts pods at 90 %. Delete data, or move pods to another worker."
		c.Remedies = []Remedy{showServer(w.Node)}
	}
	if w.ScaleUp.Monthly != "" {
		c.Meaning = joinSentences(c.Meaning, "Each new worker costs "+w.ScaleUp.Monthly+" per month.")
	}
	c.Remedies = append(c.Remedies, scaleUpRemedy(cluster.Name, w.ScaleUp))
	return c
}

func describeWaiting(c *Cause, w fleet.CapacityWarning) {
	first := w.Waiting[0]
	c.Kind, c.Impact = KindWaiting, "has workloads that cannot start"
	c.Fact = fleet.Capitalize(first.String()) + " stays Pending: " + first.Reason
	if others := lists.Map(w.Waiting[1:], fleet.WaitingObject.String); len(others) > 0 {
		if more := w.Count - len(w.Waiting); more > 0 {
			others = append(others, fmt.Sprint(more, " more"))
		}
		c.Meaning = "Also Pending: " + fleet.JoinAnd(others) + "."
		for _, o := range w.Waiting[1:] {
			c.Effects = append(c.Effects, Note{fleet.Capitalize(o.String()) + ": " + o.Reason, w.Since})
		}
	}
	c.Remedies = []Remedy{newRemedy("Read its events", "",
		fleet.ExternalCommand("kubectl describe %s -n %s %s", first.Kind, first.Namespace, first.Name))}
}

func scaleUpRemedy(cluster string, s fleet.ScaleUp) Remedy {
	switch count := strconv.Itoa(s.Count); {
	case s.Pool.ID == "":
		return newRemedy("Add workers", "", s.Command)
	case s.Pool.Count < s.Count && !s.Pool.Hold.Paused:
		return newRemedy("Scale "+s.Pool.Name+" to "+count, "", s.Pool.Command("scale", cluster, "--count", count))
	}
	// Scaling could shrink a pool whose nodes have yet to join, or resume a paused one.
	return labelRemedy(s.Pool.Command("show", cluster))
}
