// Package drilltest provides fixtures for drills: real programs as images in a local registry, and a real cluster's snapshot,
// created by make.sh.
package drilltest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	_ "embed" // the snapshot
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/simulator/realkube"
)

//go:embed kubernetes.db.gz
var snapshotGz []byte

//go:embed key
var key string

// The number of objects in the snapshot.
const (
	Nodes      = 3
	Namespaces = 5
	Secrets    = 2
)

// EncryptionKey returns the key that encrypts the snapshot's Secrets.
func EncryptionKey() string { return strings.TrimSpace(key) }

// Snapshot returns a snapshot as etcd writes it.
func Snapshot(t *testing.T) []byte {
	t.Helper()
	r, err := gzip.NewReader(bytes.NewReader(snapshotGz))
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// StartRegistry starts a container registry on the loopback address.
func StartRegistry(t *testing.T) (s *httptest.Server, host string) {
	t.Helper()
	s = httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0)), registry.WithBlobHandler(registry.NewDiskBlobHandler(t.TempDir()))))
	t.Cleanup(s.Close)
	return s, strings.TrimPrefix(s.URL, "http://")
}

// PushRealImages pushes the real etcd and kube-apiserver to a registry. If they are missing, it skips the test, or fails it in CI.
func PushRealImages(t *testing.T, host string) (etcd, api string) {
	t.Helper()
	tier.Integration(t, tier.KubeAPIServer)
	dir, version := realkube.Programs(t)
	programs := map[string][]byte{}
	for _, name := range []string{"etcd", "etcdutl", "kube-apiserver"} {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		programs[name] = data
	}
	etcd, api = host+"/etcd:v3.6.8", host+"/kube-apiserver:"+version
	PushImage(t, etcd, map[string][]byte{"etcd": programs["etcd"], "etcdutl": programs["etcdutl"]})
	PushImage(t, api, map[string][]byte{"kube-apiserver": programs["kube-apiserver"]})
	return etcd, api
}

// PushImage pushes an image with the given programs for this architecture.
func PushImage(t *testing.T, ref string, programs map[string][]byte) v1.Image {
	t.Helper()
	var layer bytes.Buffer
	for _, data := range programs {
		layer.Grow(len(data) + 4096)
	}
	out := tar.NewWriter(&layer)
	for name, data := range programs {
		if err := out.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: "usr/local/bin/" + name, Size: int64(len(data)), Mode: 0o755}); err != nil {
			t.Fatal(err)
		}
		if _, err := out.Write(data); err != nil {
			t.Fatal(err)
		}
	}
	if err := out.Close(); err != nil {
		t.Fatal(err)
	}
	img, err := mutate.ConfigFile(mutate.MediaType(empty.Image, types.OCIManifestSchema1), &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH})
	if err == nil {
		img, err = mutate.AppendLayers(img, static.NewLayer(layer.Bytes(), types.OCIUncompressedLayer))
	}
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := name.ParseReference(ref)
	if err != nil {
		t.Fatal(err)
	}
	if err := remote.Write(parsed, img); err != nil {
		t.Fatal(err)
	}
	return img
}

// clusterSecrets is generated once, because its RSA key takes a second.
var clusterSecrets = sync.OnceValues(func() (*secrets.Bundle, error) { return secrets.NewBundle(secrets.NewClock(), config.TalosVersion1_13) })

// ControlPlaneConfig returns a machine config with the given images and Secrets encryption key.
func ControlPlaneConfig(t *testing.T, etcd, api, key string) []byte {
	t.Helper()
	bundle, err := clusterSecrets()
	if err != nil {
		t.Fatal(err)
	}
	bundle.Secrets.SecretboxEncryptionSecret = key
	in, err := generate.NewInput("prod", "https://192.0.2.1:6443", "1.36.3", generate.WithSecretsBundle(bundle), generate.WithVersionContract(config.TalosVersion1_13))
	if err != nil {
		t.Fatal(err)
	}
	c, err := in.Config(machine.TypeControlPlane)
	if err != nil {
		t.Fatal(err)
	}
	c.RawV1Alpha1().ClusterConfig.EtcdConfig.ContainerImage = etcd
	c.RawV1Alpha1().ClusterConfig.APIServerConfig.ContainerImage = api //lint:ignore SA1019 as Talos 1.13 has it
	text, err := c.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	return text
}
