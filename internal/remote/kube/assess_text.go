package kube

import (
	"fmt"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	maxPodsListed   = 5
	maxClaimsListed = 50 // the user consents to each
)

// Describe returns sentences on what moves, followed by the Warnings.
func (i Impact) Describe() string {
	moves := func(p DrainPod) bool { return p.SkipReason+p.BlockReason == "" && !p.LacksRoom }
	text := "No pods need to move."
	switch n := len(lists.Filter(i.Pods, moves)); {
	case i.IsDead && len(i.Pods) > 0:
		text = "Kubernetes reports it as down, so its pods block nothing."
	case n == 0 && len(i.Warnings()) > 0:
		return strings.Join(i.Warnings(), " ")
	case n > 0:
		text = fmt.Sprintf("Of its pods, %d will move to other nodes.", n)
	}
	return strings.Join(append([]string{text}, i.Warnings()...), " ")
}

// Warnings returns a sentence for each kind of harm.
func (i Impact) Warnings() (all []string) {
	addPods := func(intro string, matches func(DrainPod) bool) {
		if pods := lists.Filter(i.Pods, matches); len(pods) > 0 {
			all = append(all, intro+": "+FormatPodsWithReasons(pods)+".")
		}
	}
	stay := "These pods stop with it"
	if i.Fate == KeepsRunning {
		stay = "These pods stay on it"
	}
	addPods(stay, func(p DrainPod) bool { return p.SkipReason != "" && p.BlockReason == "" })
	addPods("Cannot be evicted now", DrainPod.IsBlocked)
	if pods := lists.Filter(i.Pods, func(p DrainPod) bool { return p.LacksRoom }); len(pods) > 0 {
		all = append(all, "No other node has room, so these pods may stay Pending: "+FormatPods(pods)+".")
	}
	return append(all, i.DescribeClaims()...)
}

// DescribeClaims returns the Warnings about volumes.
func (i Impact) DescribeClaims() (all []string) {
	if len(i.LostClaims) > 0 {
		all = append(all, "These local volumes are lost with "+i.Node+": "+fleet.JoinTruncated(i.LostClaims, maxClaimsListed)+".")
	}
	if len(i.StrandedClaims) > 0 {
		all = append(all, "Without "+i.Node+", no node can use the volumes of these claims, and their pods stay Pending: "+
			fleet.JoinTruncated(i.StrandedClaims, maxClaimsListed)+".")
	}
	return all
}

// IsBlocked reports whether a budget keeps the pod from stopping.
func (p DrainPod) IsBlocked() bool { return p.BlockReason != "" }

// Reason returns why the pod does not leave its node, or "".
func (p DrainPod) Reason() string {
	reasons := []string{p.SkipReason, p.BlockReason}
	if p.BlockReason == "" && p.Budget != "" {
		reasons[1] = "it counts against disruption budget " + p.Budget
	}
	return strings.Join(lists.Filter(reasons, func(r string) bool { return r != "" }), ", and ")
}

// FormatPods names the first few pods.
func FormatPods(all []DrainPod) string {
	return fleet.JoinTruncated(lists.Map(all, func(p DrainPod) string { return "pod " + p.String() }), maxPodsListed)
}

// FormatPodsWithReasons is like FormatPods, and adds why each pod does not leave.
func FormatPodsWithReasons(all []DrainPod) string {
	return fleet.JoinTruncated(lists.Map(all, func(p DrainPod) string {
		if p.Reason() == "" {
			return "pod " + p.String()
		}
		return "pod " + p.String() + " (" + p.Reason() + ")"
	}), maxPodsListed)
}
