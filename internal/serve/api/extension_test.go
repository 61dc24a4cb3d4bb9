package api_test

import (
	"errors"
	"reflect"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
)

func TestAnExtensionIsUploadedAndListedWithItsUses(t *testing.T) {
	l, ctx := newLab(t), t.Context()
	_, err := l.AddExtension(ctx, managetest.ExtensionArchive(t, "hello", "v1", managetest.WithFile(t, "rootfs/etc/a", "x"), managetest.WithFile(t, "rootfs/etc/b", "x")))
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Kind != client.Invalid || len(e.Problems) != 2 || e.Problems[1].File != "rootfs/etc/b" || e.Problems[1].Hint == "" {
		t.Errorf("an extension with errors: %#v", err)
	}

	// It is larger than the limit of other requests.
	large := managetest.WithFile(t, "rootfs/usr/local/share/zeroes", string(make([]byte, 5<<20)))
	added, err := l.AddExtension(ctx, managetest.ExtensionArchive(t, "hello", "v1", large, managetest.NeedsConfig(t)))
	l.must(err)
	if added.ID != "hello."+added.Digest[:16] || added.Sizes["arm64"] == 0 || len(added.Warnings) != 1 || added.Warnings[0].Field != "depends[0].configuration" {
		t.Errorf("added %+v", added)
	}

	c, err := l.CreateCluster(ctx, client.NewCluster{Name: "prod", Endpoint: "https://203.0.113.9:6443", Secrets: l.secrets()})
	l.must(err)
	l.must(l.app.Store.SetExtension(ctx, fleet.ScopeCluster, c.ID, added.Digest))
	want := added.OwnExtension
	want.Clusters = []client.Ref{{ID: c.ID, Name: "prod"}}
	if all, err := l.OwnExtensions(ctx); err != nil || !reflect.DeepEqual(all.Items, []client.OwnExtension{want}) {
		t.Errorf("listed %+v, %v; want %+v", all, err, want)
	}
	if got, err := l.OwnExtension(ctx, "hello"); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("shown %+v, %v; want %+v", got, err, want)
	}
}
