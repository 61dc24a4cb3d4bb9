package operation_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/rescue"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A wrong checksum stops the install before anything is written. It is put right at the retry, which costs no restart: the
// machine still is in the rescue system.
func TestAWrongChecksumIsPutRightAtTheRetry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLabWith(t, quick, rescuehost.Options{})
		l.cluster(t, []string{"control-plane-1"}, nil)
		m := l.machine(t, "control-plane-1")
		l.engine(t, workflow.Options{})
		op, err := l.ops.Install(t.Context(), "test", "control-plane-1", install.Options{ImageSHA256: strings.Repeat("0", 64)})
		if err != nil {
			t.Fatal(err)
		}
		op = l.finish(t, op.ID, 60*time.Second)
		if sum, err := l.ops.Checksum(t.Context(), op); err != nil || sum != strings.Repeat("0", 64) || op.Step != "write the image" {
			t.Fatalf("it is %s at %q, and compares with %q, %v", op.State, op.Step, sum, err)
		}
		boots, none, wrong := m.Boots(), "", "abc"
		if err := l.ops.RetryWith(t.Context(), "test", op.ID, operation.RetryChange{ImageSHA256: &wrong}); fleet.KindOf(err) != fleet.Invalid {
			t.Errorf("what is no checksum: %v", err)
		}
		if err := l.ops.RetryWith(t.Context(), "test", op.ID, operation.RetryChange{ImageSHA256: &none}); err != nil {
			t.Fatal(err)
		}
		l.succeeds(t, op.ID)
		if n := m.Boots() - boots; n != 1 || !l.logSays(t, op.ID, "no restart is needed") {
			t.Errorf("it booted %d times, and not only into Talos", n)
		}
	})
}

// A server that was only looked at goes back to what it ran; until then a person can log in.
func TestAServerIsLedOutOfTheRescueSystem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLabWith(t, quick, rescuehost.Options{})
		l.cluster(t, []string{"control-plane-1"}, nil)
		m := l.machine(t, "control-plane-1")
		m.OldSystem = true
		l.engine(t, workflow.Options{})
		_, private, err := ed25519.GenerateKey(rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		own, err := ssh.NewSignerFromKey(private)
		if err != nil {
			t.Fatal(err)
		}
		line := string(ssh.MarshalAuthorizedKey(own.PublicKey()))
		if _, err := l.ops.LetIn(t.Context(), "test", "control-plane-1", line); fleet.KindOf(err) != fleet.Refused || !strings.Contains(fleet.HintOf(err), "server rescue control-plane-1") {
			t.Errorf("before it is in the rescue system: %v", err)
		}
		if _, err := l.ops.Boot(t.Context(), "test", "control-plane-1"); fleet.KindOf(err) != fleet.Refused {
			t.Errorf("a server that is in no rescue system is booted: %v", err)
		}
		op, err := l.ops.Rescue(t.Context(), "test", "control-plane-1")
		if err != nil {
			t.Fatal(err)
		}
		l.succeeds(t, op.ID)
		if _, err := l.ops.LetIn(t.Context(), "test", "control-plane-1", "ssh-rsa nonsense"); fleet.KindOf(err) != fleet.Invalid {
			t.Errorf("what is no key: %v", err)
		}
		door, err := l.ops.LetIn(t.Context(), "test", "control-plane-1", line)
		if err != nil {
			t.Fatal(err)
		}
		host, _, _, _, err := ssh.ParseAuthorizedKey([]byte(door.HostKey))
		if err != nil {
			t.Fatal(err)
		}
		session, err := rescue.Open(t.Context(), rescue.Options{Server: "control-plane-1", Address: door.Address, Key: own, Pins: []string{ssh.FingerprintSHA256(host)}, Dial: l.dial})
		if err != nil {
			t.Fatalf("the key is not let in: %v", err)
		}
		session.Close()
		if op, err = l.ops.Boot(t.Context(), "test", "control-plane-1"); err != nil {
			t.Fatal(err)
		}
		l.succeeds(t, op.ID)
		if !l.logSays(t, op.ID, "an installed system answers") {
			t.Error("nobody says what booted")
		}
	})
}

// The kubelet's image cannot be pulled, and Talos gives up: who waits for the node says what the node says.
func TestAWaitForANodeSaysWhatTheNodeSays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLabWith(t, quick, rescuehost.Options{})
		l.cluster(t, []string{"control-plane-1"}, nil)
		l.machine(t, "control-plane-1").Fault(func(f *world.Faults) { f.KubeletImageGone = true })
		l.engine(t, workflow.Options{})
		op := l.install(t, "control-plane-1")
		l.waits(t, op.ID, `the kubelet of control-plane-1 fails: Failed to run pre stage: failed to pull image "ghcr.io/siderolabs/kubelet:`)
	})
}
