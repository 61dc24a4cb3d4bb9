package verb

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// A new operation fails this test until somebody decides whether it needs a second person.
func TestEveryOperationIsClassifiedForApproval(t *testing.T) {
	const (
		never = iota
		onControlPlanes
		always
	)
	const quorum = `{"loseQuorum": true}`
	type need map[string]int // by options
	table := map[string]need{
		"server.install":           {"": never}, // it asks when it has found data
		"server.rescue":            {"": onControlPlanes},
		"server.recover-uuid":      {"": onControlPlanes},
		"server.vswitch":           {"": never}, // it refuses to cut a node off
		"server.boot":              {"": never},
		"server.reboot":            {"": never, `{"hard": true}`: never, quorum: always},
		"server.apply":             {"": never, quorum: always},
		"server.keep":              {"": never},
		"server.revert":            {"": never},
		"server.encrypt":           {"": always},
		"server.upgrade":           {"": never, quorum: always},
		"server.rollback":          {"": never, quorum: always},
		"server.extension.install": {"": never, quorum: always},
		"server.extension.remove":  {"": never, quorum: always},
		"server.cordon":            {"": never},
		"server.drain":             {"": never},
		"server.uncordon":          {"": never},
		"server.shutdown":          {"": onControlPlanes},
		"server.power":             {`{"state": "on"}`: never, `{"state": "cycle"}`: never, `{"state": "off"}`: onControlPlanes},
		"server.renew-etcd":        {"": always},
		"server.reset":             {"": always, `{"yes": true}`: always},
		"server.leave":             {"": always, `{"lost": true}`: always},
		"server.destroy":           {"": always, `{"lost": true}`: always},
		"server.replace":           {"": always},

		"cluster.bootstrap":         {"": never},
		"cluster.take-ownership":    {"": never},
		"cluster.control-planes":    {"": always},
		"cluster.firewall":          {"": never},
		"cluster.addons":            {"": never},
		"cluster.order":             {"": never},
		"cluster.workers.replace":   {"": never}, // it asks a person itself
		"cluster.load-balance":      {"": never},
		"cluster.endpoint":          {"": never},
		"cluster.reboot":            {"": never, quorum: always},
		"cluster.apply":             {"": never, quorum: always},
		"cluster.encrypt":           {"": always},
		"cluster.upgrade":           {"": never, `{"prune": true}`: always, quorum: always},
		"cluster.kubernetes":        {"": never, `{"prune": true}`: always},
		"cluster.extension.install": {"": never, quorum: always},
		"cluster.extension.remove":  {"": never, quorum: always},
		"cluster.etcd.defragment":   {"": never},
		"cluster.destroy":           {"": always},
		"cluster.recover":           {"": always},
		"cluster.rotate-ca":         {"": never},
		"cluster.backup":            {"": never},
		"cluster.request":           {"": always},
	}

	node := func(role fleet.Role, state fleet.State) fleet.Server {
		return fleet.Server{State: state, Assignment: fleet.Assignment{ClusterID: "prod", Role: role}}
	}
	for _, v := range All() {
		if table[v.Kind] == nil {
			t.Errorf("%s is not in the table", v.Kind)
		}
		for text, want := range table[v.Kind] {
			options, err := v.ParseOptions([]byte(text))
			if err != nil {
				t.Errorf("%s %s: %v", v.Kind, text, err)
				continue
			}
			for name, c := range map[string]struct {
				server fleet.Server
				want   bool
			}{
				"a worker":                           {node(fleet.Worker, fleet.Ready), want == always},
				"a control plane":                    {node(fleet.ControlPlane, fleet.Unhealthy), want != never},
				"a control plane before its install": {node(fleet.ControlPlane, fleet.Known), want == always},
			} {
				if got := v.NeedsApproval(c.server, options); got != c.want {
					t.Errorf("%s %s on %s: needs approval is %v", v.Kind, text, name, got)
				}
			}
		}
	}
}
