package operation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

const (
	mostFilled = 85 // percent of a file system. At 85 the kubelet deletes images, at 90 it moves pods away
	// etcd takes no writes any more at 2 GiB, unless its config says otherwise.
	etcdFull  = 2 << 30
	etcdFills = etcdFull / 4 * 3
	// endsSoon is before the end of a certificate authority: to replace one takes planning.
	endsSoon = 180 * 24 * time.Hour
	endsNow  = 14 * 24 * time.Hour
)

// Checkup is what is not well with a cluster, and what will not be for long; and the look that found it, which knows what it could not find out.
func (o *Runner) Checkup(ctx context.Context, cluster fleet.Cluster) (all []fleet.Fault, look ClusterLook, err error) {
	if look, err = o.LookAtCluster(ctx, cluster.ID); err != nil {
		return nil, look, err
	}
	ends, err := authorityEnds(cluster, o.Now())
	if err != nil {
		return nil, look, err
	}
	access, err := o.accessEnds(ctx, cluster)
	if err != nil {
		return nil, look, err
	}
	backups, err := o.backupTroubles(ctx, cluster)
	if err != nil {
		return nil, look, err
	}
	unapproved, read, err := o.unapproved(ctx, cluster)
	if err != nil {
		return nil, look, err
	}
	look.Kubernetes.unread = !read
	all = slices.Concat(look.Troubles(), look.Cautions(), ends, o.certificatesEnd(ctx, look), access, backups, unapproved)
	for i := range all {
		all[i].ClusterID = cluster.ID
	}
	look.off, err = o.calm(ctx, look, all)
	return all, look, err
}

// Cautions are what does not stop anything yet.
func (l ClusterLook) Cautions() (all []fleet.Fault) {
	for _, n := range l.Nodes {
		for _, f := range n.Fills {
			all = append(all, fleet.Fault{
				ServerID: n.Server.ID, Node: n.Server.Hostname(), Check: fleet.FaultDisk + " " + f.On, Urgent: f.Percent >= 95,
				Reason: fmt.Sprintf("%s is %d %% full", f.On, f.Percent),
				Hint:   fleet.Advicef("see what takes the room: %s", fleet.ExternalCommand("talosctl -n %s usage -d 2 %s", n.Server.Address(), f.On)),
			})
		}
	}
	for _, m := range l.Members {
		all = append(all, l.memberCautions(m)...)
	}
	for _, n := range l.Kubernetes.Nodes {
		if !n.Cordoned || n.HeldBy != "" {
			continue
		}
		all = append(all, CordonTrouble(n.Server, n.Name, l.uncordon(n)))
	}
	return all
}

func (l ClusterLook) memberCautions(m etcd.Member) (all []fleet.Fault) {
	add := func(what, why string, hint fleet.Advice) {
		all = append(all, fleet.Fault{ServerID: m.Server, Node: m.Name(), Check: fleet.FaultDatabase + " " + what, Reason: why, Hint: hint})
	}
	if m.Size >= etcdFills {
		add("size", fmt.Sprintf("the database of its etcd has %.1f GB. At 2.1 GB it takes no writes any more, unless its config says otherwise", float64(m.Size)/1e9),
			fleet.Advicef("make room: %s", fleet.Command("etcd defragment", l.Cluster)))
	}
	if m.Lags() {
		add("lag", fmt.Sprintf("its etcd has %d changes to catch up with", m.Behind), fleet.Advicef("if that stays so, its disk or network is slow: %s", fleet.Command("etcd status", l.Cluster)))
	}
	for _, kind := range m.Alarms {
		add("alarm "+kind, "its etcd has the alarm "+kind, fleet.Advicef("see what that means: %s", fleet.Command("etcd alarms", l.Cluster)))
		all[len(all)-1].Urgent = true
	}
	return all
}

// authorityEnds says which certificate authorities of a cluster end soon. Talos renews what they sign by itself, but not them.
func authorityEnds(cluster fleet.Cluster, now time.Time) (all []fleet.Fault, err error) {
	authorities, err := machineconfig.ListCAs(&cluster)
	if err != nil {
		return nil, err
	}
	for _, a := range authorities {
		if left := a.NotAfter.Sub(now); left < endsSoon {
			all = append(all, fleet.Fault{
				Check: fleet.FaultCertificate + " " + a.Component, Urgent: left < endsNow,
				Reason: fmt.Sprintf("the certificate authority of %s ends on %s: nothing that it has signed is believed then", a.Component, a.NotAfter.UTC().Format(time.DateOnly)),
				Hint:   renewing(cluster, a.Component),
			})
		}
	}
	return all, nil
}

// renewing is how an authority gets another one in its place.
func renewing(cluster fleet.Cluster, of string) fleet.Advice {
	switch of {
	case "Talos", "Kubernetes":
		return fleet.Advicef("exchange it, which takes minutes and reboots no node: %s", fleet.Command("cluster rotate-ca", cluster.Name, "--api="+strings.ToLower(of)))
	}
	return fleet.Advicef("move to a new cluster before that day: Talos %s cannot exchange this one while the cluster runs", cluster.TalosVersion)
}
