package main

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"
	"golang.org/x/crypto/ssh"
)

// testHcloudReads covers server list and describe, pagination, missing resources and a wrong token.
func (cs *clientSuite) testHcloudReads(t *testing.T) {
	all, err := cs.hcloud.Server.All(cs.ctx)
	if err != nil || len(all) != 3 {
		t.Fatalf("%d servers, %v", len(all), err)
	}
	for _, s := range all {
		if s.ID == 0 || s.Status != hcloud.ServerStatusRunning || !s.PublicNet.IPv4.IP.IsLoopback() || s.PublicNet.IPv6.Network == nil ||
			s.ServerType == nil || s.ServerType.Name == "" || s.ServerType.Cores == 0 || s.Location == nil || s.Location.Name == "" ||
			s.Location.NetworkZone == "" || s.Created.IsZero() || s.Labels == nil || s.RescueEnabled || s.Locked || s.PrimaryDiskSize == 0 {
			t.Errorf("%+v", s)
		}
	}

	first, response, err := cs.hcloud.Server.List(cs.ctx, hcloud.ServerListOpts{ListOpts: hcloud.ListOpts{PerPage: 2}, Sort: []string{"name:desc"}})
	if p := response.Meta.Pagination; err != nil || len(first) != 2 || p == nil || p.TotalEntries != 3 || p.LastPage != 2 || p.NextPage != 2 || p.Page != 1 {
		t.Errorf("page 1: %d servers, %+v, %v", len(first), p, err)
	}
	if !slices.IsSortedFunc(first, func(a, b *hcloud.Server) int { return cmp.Compare(b.Name, a.Name) }) {
		t.Error("it does not sort")
	}

	second, response, err := cs.hcloud.Server.List(cs.ctx, hcloud.ServerListOpts{ListOpts: hcloud.ListOpts{PerPage: 2, Page: 2}})
	if p := response.Meta.Pagination; err != nil || len(second) != 1 || p.NextPage != 0 {
		t.Errorf("page 2: %d servers, %+v, %v", len(second), p, err)
	}
	one, _, err := cs.hcloud.Server.GetByName(cs.ctx, "worker-2")
	if err != nil || one == nil {
		t.Fatalf("describe: %v, %v", one, err)
	}

	if byID, _, err := cs.hcloud.Server.GetByID(cs.ctx, one.ID); err != nil || byID.Name != one.Name {
		t.Errorf("describe by id: %v, %v", byID, err)
	}
	if none, response, err := cs.hcloud.Server.GetByID(cs.ctx, 1); none != nil || err != nil || response.StatusCode != 404 {
		t.Errorf("of nothing: %v, %v", none, err)
	}

	if response.Header.Get("RateLimit-Limit") == "" || response.Header.Get("RateLimit-Remaining") == "" {
		t.Errorf("no budget in %v", response.Header)
	}
	stranger := hcloud.NewClient(hcloud.WithEndpoint(cs.envValues["HCLOUD_ENDPOINT"]), hcloud.WithToken("wrong"))
	if _, err := stranger.Server.All(cs.ctx); !hcloud.IsError(err, hcloud.ErrorCodeUnauthorized) {
		t.Errorf("a wrong token: %v", err)
	}
	cs.checkServerUpdate(t, one)
}

func (cs *clientSuite) checkServerUpdate(t *testing.T, s *hcloud.Server) {
	renamed, _, err := cs.hcloud.Server.Update(cs.ctx, s, hcloud.ServerUpdateOpts{Name: "renamed", Labels: map[string]string{"a": "b"}})
	if err != nil || renamed.Name != "renamed" || renamed.Labels["a"] != "b" {
		t.Errorf("update: %+v, %v", renamed, err)
	}
	labelled, err := cs.hcloud.Server.AllWithOpts(cs.ctx, hcloud.ServerListOpts{ListOpts: hcloud.ListOpts{LabelSelector: "a=b"}})
	if err != nil || len(labelled) != 1 || labelled[0].ID != s.ID {
		t.Errorf("by label: %v, %v", labelled, err)
	}
	if _, _, err := cs.hcloud.Server.Update(cs.ctx, s, hcloud.ServerUpdateOpts{Name: "control-plane-2"}); !hcloud.IsError(err, hcloud.ErrorCodeUniquenessError) {
		t.Errorf("another one's name: %v", err)
	}
	if _, _, err := cs.hcloud.Server.Update(cs.ctx, s, hcloud.ServerUpdateOpts{Name: "not a name!"}); !hcloud.IsError(err, hcloud.ErrorCodeInvalidInput) {
		t.Errorf("no name: %v", err)
	}
	if _, _, err := cs.hcloud.Server.Update(cs.ctx, s, hcloud.ServerUpdateOpts{Name: s.Name, Labels: map[string]string{}}); err != nil {
		t.Error(err)
	}
}

// testHcloudSSHKeys covers ssh-key list and create, including their errors.
func (cs *clientSuite) testHcloudSSHKeys(t *testing.T) {
	all, err := cs.hcloud.SSHKey.All(cs.ctx)
	if err != nil || len(all) != 1 || all[0].Name != "talos-manager" || all[0].Fingerprint == "" {
		t.Fatalf("%+v, %v", all, err)
	}
	public, _ := newSSHKeyPair(t)
	text := string(ssh.MarshalAuthorizedKey(public))
	created, response, err := cs.hcloud.SSHKey.Create(cs.ctx, hcloud.SSHKeyCreateOpts{Name: "visitor", PublicKey: text, Labels: map[string]string{"of": "test"}})
	if err != nil || response.StatusCode != 201 || created.ID == 0 || created.Fingerprint != ssh.FingerprintLegacyMD5(public) || created.Created.IsZero() || created.Labels["of"] != "test" {
		t.Fatalf("%+v, %v", created, err)
	}

	_, _, err = cs.hcloud.SSHKey.Create(cs.ctx, hcloud.SSHKeyCreateOpts{Name: "again", PublicKey: text})
	if !hcloud.IsError(err, hcloud.ErrorCodeUniquenessError) {
		t.Errorf("the same key: %v", err)
	}
	_, _, err = cs.hcloud.SSHKey.Create(cs.ctx, hcloud.SSHKeyCreateOpts{Name: "garbage", PublicKey: "garbage"})
	var refusal hcloud.Error
	if !errors.As(err, &refusal) || refusal.Code != hcloud.ErrorCodeInvalidInput {
		t.Errorf("no key: %v", err)
	}

	if details, ok := refusal.Details.(hcloud.ErrorDetailsInvalidInput); !ok || len(details.Fields) != 1 || details.Fields[0].Name != "public_key" {
		t.Errorf("it does not say which field is wrong: %+v", refusal.Details)
	}
	if same, _, err := cs.hcloud.SSHKey.GetByFingerprint(cs.ctx, created.Fingerprint); err != nil || same == nil || same.ID != created.ID {
		t.Errorf("by fingerprint: %v, %v", same, err)
	}

	if _, err := cs.hcloud.SSHKey.Delete(cs.ctx, created); err != nil {
		t.Error(err)
	}
}

// newSSHKeyPair returns a public key and the path of a file with the private key.
func newSSHKeyPair(t *testing.T) (ssh.PublicKey, string) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	block, err := ssh.MarshalPrivateKey(private, "")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
		t.Fatal(err)
	}
	key, err := ssh.NewPublicKey(public)
	if err != nil {
		t.Fatal(err)
	}
	return key, file
}

// testHcloudPower covers reboot, reset, poweroff and poweron. Each action must finish, and the node must come back.
func (cs *clientSuite) testHcloudPower(t *testing.T) {
	s, _, err := cs.hcloud.Server.GetByName(cs.ctx, "worker-2")
	if err != nil || s == nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		what   string
		action func() (*hcloud.Action, *hcloud.Response, error)
		then   hcloud.ServerStatus
	}{
		{"reboot_server", func() (*hcloud.Action, *hcloud.Response, error) { return cs.hcloud.Server.Reboot(cs.ctx, s) }, hcloud.ServerStatusRunning},
		{"reset_server", func() (*hcloud.Action, *hcloud.Response, error) { return cs.hcloud.Server.Reset(cs.ctx, s) }, hcloud.ServerStatusRunning},
		{"stop_server", func() (*hcloud.Action, *hcloud.Response, error) { return cs.hcloud.Server.Poweroff(cs.ctx, s) }, hcloud.ServerStatusOff},
		{"start_server", func() (*hcloud.Action, *hcloud.Response, error) { return cs.hcloud.Server.Poweron(cs.ctx, s) }, hcloud.ServerStatusRunning},
	} {
		a, response, err := c.action()
		if err != nil || response.StatusCode != 201 || a.Command != c.what || a.ID == 0 || a.Started.IsZero() || len(a.Resources) != 1 || a.Resources[0].ID != s.ID {
			t.Fatalf("%s: %+v, %v", c.what, a, err)
		}
		cs.waitForActions(t, a)
		if now, _, err := cs.hcloud.Server.GetByID(cs.ctx, s.ID); err != nil || now.Status != c.then {
			t.Errorf("after %s it is %s, %v", c.what, now.Status, err)
		}
	}
	eventually(t, "the node is back", func() bool { return isNodeReady(getNode(t, cs, cs.kubeClient(t), "worker-2")) })
}

func (cs *clientSuite) waitForActions(t *testing.T, all ...*hcloud.Action) {
	t.Helper()
	if err := cs.hcloud.Action.WaitFor(cs.ctx, all...); err != nil {
		t.Fatal(err)
	}
	for _, a := range all {
		if now, _, err := cs.hcloud.Action.GetByID(cs.ctx, a.ID); err != nil || now.Status != hcloud.ActionStatusSuccess || now.Progress != 100 || now.Finished.IsZero() {
			t.Errorf("%s: %+v, %v", a.Command, now, err)
		}
	}
}

// bootRescue boots a server into its rescue system with a new SSH key.
func (cs *clientSuite) bootRescue(t *testing.T, name string) (keyFile string) {
	t.Helper()
	public, file := newSSHKeyPair(t)
	key, _, err := cs.hcloud.SSHKey.Create(cs.ctx, hcloud.SSHKeyCreateOpts{Name: "rescuer", PublicKey: string(ssh.MarshalAuthorizedKey(public))})
	if err != nil {
		t.Fatal(err)
	}

	s, _, err := cs.hcloud.Server.GetByName(cs.ctx, name)
	if err != nil || s == nil {
		t.Fatal(err)
	}
	armed, _, err := cs.hcloud.Server.EnableRescue(cs.ctx, s, hcloud.ServerEnableRescueOpts{Type: hcloud.ServerRescueTypeLinux64, SSHKeys: []*hcloud.SSHKey{key}})
	if err != nil || armed.RootPassword == "" {
		t.Fatalf("enable rescue: %+v, %v", armed, err)
	}

	cs.waitForActions(t, armed.Action)
	if now, _, err := cs.hcloud.Server.GetByID(cs.ctx, s.ID); err != nil || !now.RescueEnabled {
		t.Errorf("rescue is not enabled: %v", err)
	}
	reset, _, err := cs.hcloud.Server.Reset(cs.ctx, s)
	if err != nil {
		t.Fatal(err)
	}
	cs.waitForActions(t, reset)

	return file
}
