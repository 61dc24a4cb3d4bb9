package mirror_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"testing"

	v1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/registry"
)

func TestReferrersAreCachedLikeTags(t *testing.T) {
	t.Parallel()
	const signature, sbom = "application/vnd.dev.sigstore.bundle.v0.3+json", "application/spdx+json"
	r, old := registry.New(registry.Options{}), newUpstream(t)
	defer r.Close()
	image := must(r.Push("library/app:v1", nil, ""))
	o := options{dir: t.TempDir(), registries: []string{"docker.io=" + r.Front.URL, "ghcr.io=" + old.URL}}
	s := startMirror(t, o)
	check := func(name, path string, status int, types ...string) {
		t.Helper()
		resp := must(http.Get(s.URL + "/v2/" + path))
		defer resp.Body.Close()
		var index v1.Index
		err := json.NewDecoder(resp.Body).Decode(&index)
		var got []string
		for _, d := range index.Manifests {
			got = append(got, d.ArtifactType)
		}
		slices.Sort(got)
		if err != nil || resp.StatusCode != status || !slices.Equal(got, types) || status == http.StatusOK && index.Manifests == nil {
			t.Errorf("%s: %s with %v, %v", name, resp.Status, got, err)
		}
	}

	path := "app/referrers/" + image.Digest.String()
	check("none yet", path, http.StatusOK)
	must(r.Push("library/app:signature", image, signature))
	must(r.Push("library/app:sbom", image, sbom))
	s.hoursAhead.Store(1)
	check("all pages", path, http.StatusOK, sbom, signature)
	check("as containerd asks", "library/"+path+"?ns=docker.io&artifactType=application/spdx%2Bjson", http.StatusOK, sbom)
	check("a registry without referrers: clients ask for a tag next", "ghcr.io/app/referrers/"+old.push(t, "app:v1", 1), http.StatusNotFound)
	if all := s.mirror.Status().Images; len(all) != 1 || len(all[0].Tags) > 0 || all[0].Lacked != "" {
		t.Errorf("the page shows %+v", all)
	}

	s.stop()
	r.Down.Store(true)
	s = startMirror(t, o)
	s.hoursAhead.Store(24)
	check("the registry is down", path, http.StatusOK, sbom, signature)
	check("it is down, and was never asked", "other/referrers/"+image.Digest.String(), http.StatusServiceUnavailable)
}
