package factory_test

import (
	"io"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/installerimage"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestTheRegistryServesInstallersOfEveryLayout(t *testing.T) {
	t.Parallel()
	w := world.New(world.Options{})
	t.Cleanup(w.Close)
	f := factory.New(w, factory.Options{})
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	var s factory.Schematic
	s.Customization.SystemExtensions.OfficialExtensions = []string{"siderolabs/iscsi-tools"}
	id, err := f.AddSchematic(s)
	if err != nil {
		t.Fatal(err)
	}
	get := func(repository, version string) (name.Tag, *remote.Descriptor, error) {
		tag, _ := name.NewTag(server.Listener.Addr().String() + "/" + repository + "/" + id + ":" + version)
		d, err := remote.Get(tag, remote.WithRetryBackoff(remote.Backoff{Steps: 1}))
		return tag, d, err
	}

	for _, tc := range []struct{ repository, version, platform string }{
		{"installer", "v1.7.7", ""},
		{"installer", "v1.9.6", ""},
		{"installer-secureboot", "v1.9.6", "metal"},
		{"hcloud-installer", "v1.14.1", "hcloud"},
		{"metal-installer-secureboot", "v1.14.1", "metal"},
	} {
		tag, d, err := get(tc.repository, tc.version)
		if err != nil {
			t.Fatal(err)
		}
		if index, err := d.ImageIndex(); err != nil || validate.Index(index) != nil {
			t.Fatalf("%s: %v, %v", tag, err, validate.Index(index))
		}
		image, err := installerimage.Unpack(d.Descriptor, func(d v1.Descriptor) ([]byte, error) {
			resp, err := server.Client().Get(server.URL + "/v2/" + tag.RepositoryStr() + "/blobs/" + d.Digest.String())
			if err != nil {
				return nil, err
			}
			defer resp.Body.Close()
			return io.ReadAll(resp.Body)
		}, "arm64")
		if err != nil {
			t.Fatal(err)
		}
		if got := image.System; image.Err != nil || got.InitError != "" || got.Version != tc.version || got.Platform != tc.platform || got.Schematic != id ||
			!slices.Equal(got.Extensions, []string{"ghcr.io/siderolabs/iscsi-tools:v0.2.0"}) || image.Signed != strings.HasSuffix(tc.repository, "secureboot") {
			t.Errorf("%s: %+v", tag, image)
		}
	}

	if _, _, err := get("metal-installer", "v9.9.9"); err == nil || !strings.Contains(err.Error(), "404") {
		t.Errorf("an unknown version: %v", err)
	}
	f.SetFaults(func(x *factory.Faults) { x.RegistryDown = -1 })
	if _, _, err := get("installer", "v1.9.6"); err == nil {
		t.Error("a registry that is down has answered")
	}
}
