package etcd_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

// A control plane that stops just as it joins may start its own etcd. Other differences between member lists must not be
// mistaken for that.
func TestAControlPlaneWithASeparateEtcdIsDetected(t *testing.T) {
	t.Parallel()
	s := fleet.Server{ID: "c", Name: "c", IPv4: "192.0.2.3"}
	own := etcd.Member{ID: 9, Hostname: "c", ServerID: "c", Running: true, Behind: 8000, SeenBy: []string{"c"}, NotSeenBy: []string{"a", "b"}}
	a := etcd.Member{ID: 1, Hostname: "a", ServerID: "a", Running: true, SeenBy: []string{"a", "b"}, NotSeenBy: []string{"c"}}
	newest, known, seen, one := own, own, a, own
	newest.Behind, known.NotSeenBy, seen.SeenBy, one.NotSeenBy = 0, nil, []string{"a", "b", "c"}, []string{"a"}
	expected := etcd.Member{ID: 2, Learner: true, Address: "192.0.2.3", SeenBy: []string{"a"}, NotSeenBy: []string{"c"}}
	for _, tc := range []struct {
		why     string
		members []etcd.Member
		want    bool
	}{
		{"two others do without it", []etcd.Member{own, a}, true},
		{"the only other one expects it at its address", []etcd.Member{one, a, expected}, true},
		{"of two, nobody knows which is the right one", []etcd.Member{one, a}, false},
		{"the others know less than it does", []etcd.Member{newest, a}, false},
		{"the others have it", []etcd.Member{known, a}, false},
		{"it has the others", []etcd.Member{own, seen}, false},
		{"it does not run", []etcd.Member{a}, false},
	} {
		if got := (etcd.View{Members: tc.members}).RunsSeparateEtcd(s); got != tc.want {
			t.Errorf("%s: %t", tc.why, got)
		}
	}
}
