package health

import (
	"context"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
)

const kubernetesService = "the Kubernetes API"

// servedCertificate describes a certificate that nodes present. Talos renews each long before it expires, or at the next boot.
type servedCertificate struct {
	port             string
	controlPlaneOnly bool
	warnBefore       time.Duration // less validity left means that renewal has failed
	service          string
	hint             func(cluster string, n operation.NodeReport) fleet.Advice
}

func servedCertificates() []servedCertificate {
	talosHint := func(_ string, n operation.NodeReport) fleet.Advice {
		return fleet.Advicef("Talos renews it automatically, unless its clock is wrong or it cannot reach the control planes: %s", fleet.ExternalCommand("talosctl -n %s logs apid", n.Server.Address()))
	}
	return []servedCertificate{
		{"50000", false, 6 * time.Hour, "Talos", talosHint},
		{operation.APIPort, true, 30 * 24 * time.Hour, kubernetesService, talosHint},
		{operation.KubeletPort, false, 30 * 24 * time.Hour, "the kubelet", func(cluster string, _ operation.NodeReport) fleet.Advice {
			return fleet.Advicef("Talos renews it at each boot: %s", fleet.Command("cluster reboot", cluster, "--expiring"))
		}},
	}
}

// certificateFaults reports node certificates that expire soon, and marks the unreadable ones as unchecked in the report.
func certificateFaults(ctx context.Context, r *operation.Runner, report ClusterReport) (all []fleet.Fault) {
	found := make([][]fleet.Fault, len(report.Nodes))
	operation.ForEachParallel(len(report.Nodes), func(i int) {
		n := &report.Nodes[i]
		if n.Problem != "" { // the node is unreachable anyway
			return
		}
		for _, c := range servedCertificates() {
			if c.controlPlaneOnly && n.Server.Assignment.Role != fleet.ControlPlane {
				continue
			}
			check := fleet.FaultCertificate + " " + c.service
			until, known := r.CertificateExpiry(ctx, n.Server, c.port)
			if !known {
				n.Unchecked = append(n.Unchecked, check)
			}
			if left := until.Sub(r.Now()); known && left < c.warnBefore {
				found[i] = append(found[i], fleet.Fault{
					ServerID: n.Server.ID, Node: n.Server.Hostname(), Check: check, Urgent: left < c.warnBefore/4,
					Reason: fmt.Sprintf("its certificate for %s expires on %s: clients will then reject it", c.service, until.UTC().Format("2006-01-02 15:04")),
					Hint:   c.hint(report.Cluster, *n),
					Detail: fleet.FaultDetail{Code: fleet.CertExpiring, Name: c.service, At: until},
				})
			}
		}
	})
	for _, faults := range found {
		all = append(all, faults...)
	}
	return all
}

// NodeCertificates returns the certificates that a node presents on its reachable ports.
func NodeCertificates(ctx context.Context, r *operation.Runner, s fleet.Server) (all []client.NodeCertificate) {
	for _, c := range servedCertificates() {
		if c.controlPlaneOnly && s.Assignment.Role != fleet.ControlPlane {
			continue
		}
		if until, known := r.CertificateExpiry(ctx, s, c.port); known {
			all = append(all, client.NodeCertificate{Of: c.service, Until: until})
		}
	}
	return all
}
