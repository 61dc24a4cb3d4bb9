package store_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// A node's recorded volumes say nothing about the volumes of the next install.
func TestVolumesAreKnownUntilTheyChange(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		id, ctx := mustSync(t, s, mustAccount(t, s, "a").ID, "x").Added[0].ID, t.Context()
		for name, forget := range map[string]func() error{
			"they are about to change": func() error { return s.SetVolumeConfig(ctx, id, nil) },
			"an install":               func() error { return s.SetInstalled(ctx, id, fleet.InstallRecord{}) },
		} {
			must(0, s.SetVolumeConfig(ctx, id, []byte("machine: {}\n")))(t)
			if all := must(s.VolumeConfigs(ctx))(t); string(all[id]) != "machine: {}\n" {
				t.Errorf("known is %q", all)
			}
			must(0, forget())(t)
			if all := must(s.VolumeConfigs(ctx))(t); len(all) != 0 {
				t.Errorf("after %s, known is %q", name, all)
			}
		}
	})
}
