package operation

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// KubeletPort is where the kubelet of a node answers.
const KubeletPort = "10250"

// served is a certificate that nodes present. Each is renewed long before its end, by Talos or at the next boot.
type served struct {
	port   string
	planes bool
	soon   time.Duration // before its end: nobody has renewed it
	what   string
	help   func(cluster string, n NodeLook) fleet.Advice
}

func servedByNodes() []served {
	look := func(_ string, n NodeLook) fleet.Advice {
		return fleet.Advicef("Talos renews it by itself, unless its clock is wrong or it cannot reach the control planes: %s", fleet.ExternalCommand("talosctl -n %s logs apid", n.Server.Address()))
	}
	return []served{
		{"50000", false, 6 * time.Hour, "Talos", look},
		{APIPort, true, 30 * 24 * time.Hour, "the Kubernetes API", look},
		{KubeletPort, false, 30 * 24 * time.Hour, "the kubelet", func(cluster string, _ NodeLook) fleet.Advice {
			return fleet.Advicef("Talos has it renewed at each boot: %s", fleet.Command("cluster reboot", cluster, "--ending"))
		}},
	}
}

// shut are ports of nodes that are closed to us: a firewall that says nothing costs seconds.
type shut struct{ since sync.Map }

const shutFor = time.Hour

// KubeletCertificate says until when the certificate of a node's kubelet is valid. Where its port is closed to us, nobody knows.
func (o *Runner) KubeletCertificate(ctx context.Context, s fleet.Server) (until time.Time, known bool) {
	return o.certificate(ctx, s, KubeletPort)
}

func (o *Runner) certificate(ctx context.Context, s fleet.Server, port string) (until time.Time, known bool) {
	at := s.Address() + ":" + port
	if since, closed := o.shut.since.Load(at); closed && o.Now().Sub(since.(time.Time)) < shutFor {
		return until, false
	}
	err := talos.Look(ctx, func(ctx context.Context) (err error) {
		until, err = talos.Serves(ctx, s.Address(), port, o.Dial)
		return err
	})
	if err != nil {
		if ctx.Err() == nil {
			o.shut.since.Store(at, o.Now())
		}
		return until, false
	}
	return until, true
}

// certificatesEnd says which certificates of nodes end soon, and notes in the look which it could not see.
func (o *Runner) certificatesEnd(ctx context.Context, look ClusterLook) (all []fleet.Fault) {
	found := make([][]fleet.Fault, len(look.Nodes))
	Each(len(look.Nodes), func(i int) {
		n := &look.Nodes[i]
		if n.Problem != "" { // it does not answer anyway
			return
		}
		for _, c := range servedByNodes() {
			if c.planes && n.Server.Assignment.Role != fleet.ControlPlane {
				continue
			}
			check := fleet.FaultCertificate + " " + c.what
			until, known := o.certificate(ctx, n.Server, c.port)
			if !known {
				n.untold = append(n.untold, check)
			}
			if left := until.Sub(o.Now()); known && left < c.soon {
				found[i] = append(found[i], fleet.Fault{
					ServerID: n.Server.ID, Node: n.Server.Hostname(), Check: check, Urgent: left < c.soon/4,
					Reason: fmt.Sprintf("the certificate of %s on it ends on %s: who looks at it is refused then", c.what, until.UTC().Format("2006-01-02 15:04")),
					Hint:   c.help(look.Cluster, *n),
				})
			}
		}
	})
	for _, troubles := range found {
		all = append(all, troubles...)
	}
	return all
}
