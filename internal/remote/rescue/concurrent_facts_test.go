package rescue_test

import (
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// One replica may die while it reads a machine's facts, and another start at once. The first run then still has file systems
// mounted, or died with them mounted.
func TestConcurrentFactsRunsDoNotInterfere(t *testing.T) {
	r := newRig(t, rescuehost.Options{}, func(s *world.Spec) {
		s.Kind, s.Product, s.Manufacturer, s.Serial = world.Cloud, "cx23", "Hetzner", "321"
		if err := (world.StockSystem{Image: "debian-12", ServerID: s.Number}).Install(s.Disks[0]); err != nil {
			t.Fatal(err)
		}
		installOldTalos(t, s.Disks[1], oldConfig)
	})
	first := r.open(t)
	want, err := first.Facts(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	system, old := want.Disks[0].Partitions[0].System, want.Disks[1].Talos
	if system == nil || system.Name != "Debian GNU/Linux 12" || system.SignOfUse != "" || old == nil || old.Cluster != "old" {
		t.Fatalf("it found %+v and %+v", system, old)
	}

	again := func(when string) {
		t.Helper()
		s, err := rescue.Open(t.Context(), r.options())
		if err != nil {
			t.Errorf("%s: %v", when, err)
			return
		}
		defer s.Close()
		got, err := s.Facts(t.Context())
		if err != nil {
			t.Errorf("%s: %v", when, err)
			return
		}
		if diff := cmp.Diff(want.Disks, got.Disks, cmpopts.IgnoreFields(fleet.Partition{}, "MountedAt")); diff != "" {
			t.Errorf("%s it found something else: %s", when, diff)
		}
	}
	var looks sync.WaitGroup
	for range 6 {
		looks.Go(func() { again("beside other looks") })
	}
	looks.Wait()
	r.shell(t, `for device in $(lsblk -nrpo NAME,PARTLABEL | sed -n 's/ STATE$//p') /dev/sda1 /dev/sda15; do
	at=$(mktemp -d) && mount -o ro "$device" "$at" || exit
done
[ "$(grep -c '^/dev/sd' /proc/mounts)" = 3 ]`)
	again("after a look that died with its mounts")
}
