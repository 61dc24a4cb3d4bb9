package etcd_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

// A control plane that stops in the moment in which it joins may begin an etcd of its own. Who else lists other members than it does is no such one.
func TestAControlPlaneWithAnEtcdOfItsOwnIsKnown(t *testing.T) {
	t.Parallel()
	s := fleet.Server{ID: "c", Name: "c", IPv4: "192.0.2.3"}
	own := etcd.Member{ID: 9, Hostname: "c", Server: "c", Running: true, Behind: 8000, SeenBy: []string{"c"}, Missed: []string{"a", "b"}}
	a := etcd.Member{ID: 1, Hostname: "a", Server: "a", Running: true, SeenBy: []string{"a", "b"}, Missed: []string{"c"}}
	newest, known, seen, one := own, own, a, own
	newest.Behind, known.Missed, seen.SeenBy, one.Missed = 0, nil, []string{"a", "b", "c"}, []string{"a"}
	expected := etcd.Member{ID: 2, Learner: true, Address: "192.0.2.3", SeenBy: []string{"a"}, Missed: []string{"c"}}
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
		if got := (etcd.Look{Members: tc.members}).Apart(s); got != tc.want {
			t.Errorf("%s: %t", tc.why, got)
		}
	}
}
