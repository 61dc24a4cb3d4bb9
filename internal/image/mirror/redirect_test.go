package mirror_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/crane"

	"github.com/talos-manager/talos-manager/internal/simulator/registry"
)

func TestRedirectsAreFollowedWithoutTheLogin(t *testing.T) {
	t.Parallel()
	logins := filepath.Join(t.TempDir(), "config.json")
	if err := os.WriteFile(logins, []byte(`{"auths":{"registry.k8s.io":{"username":"robot","password":"secret"}}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, o := range []registry.Options{{}, {Login: "robot:secret"}, {RedirectPing: true}, {Private: true}, {Private: true, RedirectPing: true}} {
		t.Run(fmt.Sprintf("%+v", o), func(t *testing.T) {
			r := registry.New(o)
			defer r.Close()
			want := must(r.Push("pause:3.10", nil, "")).Digest.String()
			s := startMirror(t, options{dir: t.TempDir(), logins: logins, registries: []string{"registry.k8s.io=" + r.Front.URL}})

			for _, image := range []string{"pause@" + want, "pause:3.10"} {
				got, err := s.pull("registry.k8s.io/" + image)
				if o.Private && (err == nil || !strings.Contains(err.Error(), "DENIED")) || !o.Private && got != want {
					t.Errorf("%s: got %s, %v", image, got, err)
				}
			}
			if tags, err := crane.ListTags(s.host() + "/registry.k8s.io/pause"); !o.Private && !slices.Equal(tags, []string{"3.10"}) {
				t.Errorf("tags are %v, %v", tags, err)
			}
			if n := r.CredentialLeaks.Load(); n > 0 {
				t.Errorf("%d requests brought credentials to another host", n)
			}
		})
	}
}
