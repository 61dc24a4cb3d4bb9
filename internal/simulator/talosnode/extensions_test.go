package talosnode_test

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/simulator/installerimage"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

const (
	ownImage        = "manager.sim/own/image:1"
	withHello       = "0=iscsi-tools 1=schematic hello.0123456789abcdef=hello"
	withoutHello    = "0=qemu-guest-agent 1=schematic"
	agentConfig     = "\n---\napiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: agent\nenvironment: [LEVEL=1]\n"
	plainHTTPMirror = "\n---\napiVersion: v1alpha1\nkind: RegistryMirrorConfig\nname: manager.sim\nendpoints: [{url: 'http://manager.sim'}]\n"
)

// helloArchive returns an archive by mksquashfs, cpio and zstd. Its extension has the services hello and agent; agent waits for
// its config.
func helloArchive(t *testing.T) []byte { return readRecording(t, "hello.cpio.zst") }

func (l *lab) startSingleNode() (*world.Machine, *client.Client) {
	l.t.Helper()
	m, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
	l.bootstrap(c, &machine.BootstrapRequest{})
	l.waitForStage(c, "running true")
	return m, c
}

func (l *lab) applyWithoutReboot(c *client.Client, data []byte) {
	l.t.Helper()
	if _, err := c.ApplyConfiguration(l.t.Context(), &machine.ApplyConfigurationRequest{Data: data, Mode: machine.ApplyConfigurationRequest_NO_REBOOT}); err != nil {
		l.t.Fatal(err)
	}
}

func (l *lab) buildInstaller(archive []byte) (v1.Descriptor, installerimage.Blobs) {
	l.t.Helper()
	spec := world.ImageSpec{Version: l.version, Platform: "metal", Schematic: strings.Repeat("b", 64), Extensions: []string{"siderolabs/iscsi-tools"}}
	index, blobs, err := installerimage.Build(spec, installerimage.Options{Archive: archive})
	if err != nil {
		l.t.Fatal(err)
	}
	return index, blobs
}

func (l *lab) importInstaller(c *client.Client, archive []byte) (string, error) {
	l.t.Helper()
	root, blobs := l.buildInstaller(archive)
	root.Annotations = map[string]string{"io.containerd.image.name": ownImage}
	index, _ := json.Marshal(v1.IndexManifest{SchemaVersion: 2, Manifests: []v1.Descriptor{root}})
	files := map[string][]byte{"oci-layout": []byte(`{"imageLayoutVersion":"1.0.0"}`), "index.json": index}
	for digest, data := range blobs {
		files["blobs/sha256/"+digest.Hex] = data
	}
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for name, data := range files {
		w.WriteHeader(&tar.Header{Name: name, Size: int64(len(data))})
		w.Write(data)
	}
	w.Close()

	s, err := c.ImageClient.Import(l.t.Context())
	if err != nil {
		return "", err
	}
	s.Send(&machine.ImageServiceImportRequest{Request: &machine.ImageServiceImportRequest_Containerd{Containerd: system}})
	for chunk := range slices.Chunk(b.Bytes(), 5000) {
		s.Send(&machine.ImageServiceImportRequest{Request: &machine.ImageServiceImportRequest_ImageChunk{ImageChunk: &common.Data{Bytes: chunk}}})
	}
	r, err := s.CloseAndRecv()
	return r.GetName(), err
}

func (l *lab) installAndReboot(c *client.Client, archive []byte) {
	l.t.Helper()
	name, err := l.importInstaller(c, archive)
	if err != nil || name != ownImage {
		l.t.Fatalf("imported %q: %v", name, err)
	}
	if code, output, err := l.runInstaller(l.t.Context(), c, l.pullImage(c, name)); err != nil || code != 0 {
		l.t.Fatalf("exit code %d, %v\n%s", code, err, output)
	}
	if err := c.Reboot(l.t.Context()); err != nil {
		l.t.Fatal(err)
	}
}

func (l *lab) waitForExtensions(c *client.Client, want string) {
	l.t.Helper()
	l.eventually("the extensions "+want, func(ctx context.Context) bool {
		list, _ := safe.StateListAll[*runtime.ExtensionStatus](ctx, c.COSI)
		var got []string
		for e := range list.All() {
			got = append(got, e.Metadata().ID()+"="+e.TypedSpec().Metadata.Name)
		}
		return strings.Join(got, " ") == want
	})
}

// waitForEvents waits until count events of a service contain text.
func (l *lab) waitForEvents(c *client.Client, id, text string, count int) {
	l.t.Helper()
	l.eventually(id+": "+text, func(ctx context.Context) bool {
		r, _ := c.ServiceInfo(ctx, id)
		return len(r) == 1 && strings.Count(r[0].Service.GetEvents().String(), text) >= count
	})
}

func (l *lab) waitForStage(c *client.Client, stage string) {
	l.t.Helper()
	l.eventually("the stage "+stage, func(ctx context.Context) bool { return strings.HasPrefix(machineStage(ctx, c), stage) })
}

func TestAnImportedExtensionRunsOnceItHasItsConfigAndStaysUntilARollback(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		m, c := l.startSingleNode()
		m.SetFaults(func(f *world.Faults) { f.CrashingService = "ext-hello" })
		l.installAndReboot(c, helloArchive(t))
		l.waitForExtensions(c, withHello)
		l.waitForEvents(c, "ext-iscsid", "Started task", 1)
		l.waitForEvents(c, "ext-hello", "going to restart forever", 2)
		l.waitForEvents(c, "ext-agent", "Waiting for extension service config", 1)
		l.waitForEvents(c, "kubelet", "Health check successful", 1)
		time.Sleep(time.Second)
		l.waitForStage(c, "booting")

		config := string(l.controlPlaneConfig(m)) + agentConfig
		l.applyWithoutReboot(c, []byte(config))
		l.waitForStage(c, "running")
		l.applyWithoutReboot(c, []byte(strings.Replace(config, "LEVEL=1", "LEVEL=2", 1)))
		l.waitForEvents(c, "ext-agent", "Started task", 2)

		m.CutPower()
		m.PowerOn()
		c = l.waitForAPI(m)
		l.waitForExtensions(c, withHello)
		if err := c.Rollback(t.Context()); err != nil {
			t.Fatal(err)
		}
		l.waitForExtensions(c, withoutHello)
	})
}

func TestANodeWithAnUnusableImageDoesNotComeBack(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		archive []byte
		fault   func(*world.Faults)
	}{
		"a truncated archive": {helloArchive(t)[:200], func(*world.Faults) {}},
		"secure boot":         {helloArchive(t), func(f *world.Faults) { f.SecureBoot = true }},
		"the fault":           {helloArchive(t), func(f *world.Faults) { f.OwnExtensionsBreakBoot = true }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, "v1.14.1")
				m, c := l.startSingleNode()
				m.SetFaults(tc.fault)
				l.installAndReboot(c, tc.archive)
				time.Sleep(2 * time.Second) // five minutes in the world
				if version := l.talosVersion(t.Context(), c); version != "" {
					t.Errorf("it runs %s", version)
				}
			})
		})
	}
}

func TestAnOldNodeCannotImportAndPullsOverHTTPOnlyFromAMirror(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.12.11")
		m, c := l.startSingleNode()
		if _, err := l.importInstaller(c, nil); status.Code(err) != codes.Unimplemented {
			t.Errorf("import: %v", err)
		}

		index, blobs := l.buildInstaller(helloArchive(t))
		l.server.setHandler(func(w http.ResponseWriter, r *http.Request) {
			digest, err := v1.NewHash(path.Base(r.URL.Path))
			if err != nil {
				digest = index.Digest
				w.Header().Set("Content-Type", string(index.MediaType))
			}
			w.Write(blobs[digest])
		})
		upgrade := &machine.UpgradeRequest{Image: ownImage}
		if _, err := c.MachineClient.Upgrade(t.Context(), upgrade); err == nil || !strings.Contains(err.Error(), "https://manager.sim/v2/own/image/manifests/1") {
			t.Errorf("without a mirror: %v", err)
		}
		l.applyWithoutReboot(c, append(l.controlPlaneConfig(m), plainHTTPMirror...))
		if _, err := c.MachineClient.Upgrade(t.Context(), upgrade); err != nil {
			t.Fatal(err)
		}
		l.server.setHandler(http.NotFound)
		l.waitForExtensions(c, withHello)
	})
}
