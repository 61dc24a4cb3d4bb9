package operation

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

const KubeletPort = "10250"

const kubernetesService = "the Kubernetes API"

// servedCertificate describes a certificate that nodes present. Talos renews each long before it expires, or at the next boot.
type servedCertificate struct {
	port             string
	controlPlaneOnly bool
	warnBefore       time.Duration // less validity left means that renewal has failed
	service          string
	hint             func(cluster string, n NodeReport) fleet.Advice
}

func servedCertificates() []servedCertificate {
	talosHint := func(_ string, n NodeReport) fleet.Advice {
		return fleet.Advicef("Talos renews it by itself, unless its clock is wrong or it cannot reach the control planes: %s", fleet.ExternalCommand("talosctl -n %s logs apid", n.Server.Address()))
	}
	return []servedCertificate{
		{"50000", false, 6 * time.Hour, "Talos", talosHint},
		{APIPort, true, 30 * 24 * time.Hour, kubernetesService, talosHint},
		{KubeletPort, false, 30 * 24 * time.Hour, "the kubelet", func(cluster string, _ NodeReport) fleet.Advice {
			return fleet.Advicef("Talos renews it at each boot: %s", fleet.Command("cluster reboot", cluster, "--ending"))
		}},
	}
}

// closedPorts caches the node ports that we cannot reach. A firewall that drops packets costs seconds per attempt.
type closedPorts struct{ since sync.Map }

const closedPortTTL = time.Hour

// KubeletCertificateExpiry returns when the kubelet's certificate expires. known is false if it cannot be read.
func (r *Runner) KubeletCertificateExpiry(ctx context.Context, s fleet.Server) (until time.Time, known bool) {
	return r.certificateExpiry(ctx, s, KubeletPort)
}

// certificateExpiry asks Talos for the kubelet's certificate if its port is closed to the manager, as with the cluster's firewall.
func (r *Runner) certificateExpiry(ctx context.Context, s fleet.Server, port string) (until time.Time, known bool) {
	if until, known = r.servedCertificateExpiry(ctx, s, port); known || port != KubeletPort {
		return until, known
	}
	node, err := r.Connect(ctx, s)
	if err != nil {
		return until, false
	}
	defer node.Close()
	err = talos.WithProbeTimeout(ctx, func(ctx context.Context) (err error) {
		until, err = node.KubeletCertificateExpiry(ctx)
		return err
	})
	return until, err == nil
}

func (r *Runner) servedCertificateExpiry(ctx context.Context, s fleet.Server, port string) (until time.Time, known bool) {
	addr := s.Address() + ":" + port
	if since, closed := r.closedPorts.since.Load(addr); closed && r.Now().Sub(since.(time.Time)) < closedPortTTL {
		return until, false
	}
	err := talos.WithProbeTimeout(ctx, func(ctx context.Context) (err error) {
		until, err = talos.CertificateExpiry(ctx, s.Address(), port, r.Dial)
		return err
	})
	if err != nil {
		if ctx.Err() == nil {
			r.closedPorts.since.Store(addr, r.Now())
		}
		return until, false
	}
	return until, true
}

// certificateFaults reports node certificates that expire soon, and marks the unreadable ones as unchecked in the report.
func (r *Runner) certificateFaults(ctx context.Context, report ClusterReport) (all []fleet.Fault) {
	found := make([][]fleet.Fault, len(report.Nodes))
	ForEachParallel(len(report.Nodes), func(i int) {
		n := &report.Nodes[i]
		if n.Problem != "" { // the node is unreachable anyway
			return
		}
		for _, c := range servedCertificates() {
			if c.controlPlaneOnly && n.Server.Assignment.Role != fleet.ControlPlane {
				continue
			}
			check := fleet.FaultCertificate + " " + c.service
			until, known := r.certificateExpiry(ctx, n.Server, c.port)
			if !known {
				n.unchecked = append(n.unchecked, check)
			}
			if left := until.Sub(r.Now()); known && left < c.warnBefore {
				found[i] = append(found[i], fleet.Fault{
					ServerID: n.Server.ID, Node: n.Server.Hostname(), Check: check, Urgent: left < c.warnBefore/4,
					Reason: fmt.Sprintf("the certificate of %s on it expires on %s: clients then refuse it", c.service, until.UTC().Format("2006-01-02 15:04")),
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
