package install_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"strings"
	"testing"
	"testing/synctest"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A server that was only inspected returns to its old system. Until then a user can log in.
func TestAServerBootsOutOfTheRescueSystem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		m := l.Machine(t, "control-plane-1")
		m.OldSystem = true
		l.StartEngine(t, workflow.Options{})
		_, private, err := ed25519.GenerateKey(rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		own, err := ssh.NewSignerFromKey(private)
		if err != nil {
			t.Fatal(err)
		}
		line := string(ssh.MarshalAuthorizedKey(own.PublicKey()))
		if _, err := l.InstallOps.AuthorizeSSHKey(t.Context(), "test", "control-plane-1", line); fleet.KindOf(err) != fleet.Refused || !strings.Contains(fleet.HintOf(err), "server rescue control-plane-1") {
			t.Errorf("before it is in the rescue system: %v", err)
		}
		if _, err := l.InstallOps.BootFromDisk(t.Context(), "test", "control-plane-1"); fleet.KindOf(err) != fleet.Refused {
			t.Errorf("a server that is in no rescue system is booted: %v", err)
		}
		op, err := l.InstallOps.Rescue(t.Context(), "test", "control-plane-1")
		if err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
		if _, err := l.InstallOps.AuthorizeSSHKey(t.Context(), "test", "control-plane-1", "ssh-rsa nonsense"); fleet.KindOf(err) != fleet.Invalid {
			t.Errorf("what is no key: %v", err)
		}
		login, err := l.InstallOps.AuthorizeSSHKey(t.Context(), "test", "control-plane-1", line)
		if err != nil {
			t.Fatal(err)
		}
		host, _, _, _, err := ssh.ParseAuthorizedKey([]byte(login.HostKey))
		if err != nil {
			t.Fatal(err)
		}
		session, err := rescue.Open(t.Context(), rescue.Options{Server: "control-plane-1", Address: login.Address, Key: own, HostKeyPins: []string{ssh.FingerprintSHA256(host)}, Dial: l.Dial})
		if err != nil {
			t.Fatalf("the key is not let in: %v", err)
		}
		session.Close()
		if op, err = l.InstallOps.BootFromDisk(t.Context(), "test", "control-plane-1"); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, op.ID)
		if !l.LogContains(t, op.ID, "an installed system responds") {
			t.Error("nobody says what booted")
		}
	})
}
