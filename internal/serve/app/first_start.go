package app

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"encoding/pem"
	"fmt"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// loadOrCreateSSHKey returns the SSH key for rescue systems: the configured key, or a key generated and stored at the first start.
func (a *App) loadOrCreateSSHKey(ctx context.Context) (ssh.Signer, error) {
	if a.Settings.SSHKey != nil {
		return a.Settings.SSHKey, nil
	}
	stored, err := a.Store.EnsureSSHKey(ctx, generateSSHKey)
	if err != nil {
		return nil, err
	}
	signer, err := ssh.ParsePrivateKey(stored.Private)
	if err != nil {
		return nil, fmt.Errorf("stored SSH key: %w", err)
	}
	return signer, nil
}

func generateSSHKey() (store.SSHKey, error) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return store.SSHKey{}, err
	}
	block, err := ssh.MarshalPrivateKey(key, "talos-manager")
	if err != nil {
		return store.SSHKey{}, err
	}
	signer, err := ssh.NewSignerFromKey(key)
	if err != nil {
		return store.SSHKey{}, err
	}
	return store.SSHKey{Public: string(ssh.MarshalAuthorizedKey(signer.PublicKey())), Private: pem.EncodeToMemory(block)}, nil
}

// syncConfiguredAccounts stores the accounts named in the settings, which the reference application also takes from the
// environment. It does not test the credentials, because a provider's outage must not prevent the start.
func (a *App) syncConfiguredAccounts(ctx context.Context) error {
	for _, want := range []fleet.Account{
		{Name: "hetzner-cloud", Provider: fleet.HetznerCloud, Token: a.Settings.CloudToken},
		{Name: "hetzner-robot", Provider: fleet.HetznerRobot, User: a.Settings.RobotUser, Password: a.Settings.RobotPass},
	} {
		if want.Validate() != nil {
			continue // not set
		}
		if err := a.syncAccount(ctx, want); err != nil {
			return err
		}
	}
	return nil
}

// syncAccount applies the configured credentials only if they changed since the last start. Otherwise a user's rotation stands,
// because the configured credentials may have been revoked.
func (a *App) syncAccount(ctx context.Context, want fleet.Account) error {
	name := "settings of account " + want.Name
	digest := fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q", []string{want.Token, want.User, want.Password})))
	last, err := a.Store.Secret(ctx, name)
	if err != nil && fleet.KindOf(err) != fleet.NotFound || last == digest {
		return err
	}
	if err := a.upsertAccount(ctx, want, last == ""); err != nil {
		return err
	}
	return a.Store.SetSecret(ctx, name, digest)
}

// upsertAccount creates the account or updates its credentials. On the first sync the previous settings are unknown, because
// earlier releases did not record them, so an account that was ever rotated is left alone.
func (a *App) upsertAccount(ctx context.Context, want fleet.Account, firstSync bool) error {
	have, err := a.Store.Account(ctx, want.Name)
	if fleet.KindOf(err) == fleet.NotFound {
		want.ID, want.CreatedAt = fleet.NewID(), a.Manager.Now()
		_, err = a.Store.CreateAccount(ctx, want)
		if fleet.KindOf(err) == fleet.Conflict {
			return nil // another replica was faster
		}
		return err
	}
	if err != nil || have.Token == want.Token && have.User == want.User && have.Password == want.Password {
		return err
	}
	if firstSync {
		rotated, err := a.Store.Events(ctx, store.EventFilter{Verb: "account.rotate", TargetID: have.ID, Limit: 1})
		if err != nil || len(rotated) > 0 {
			return err
		}
	}
	have.Token, have.User, have.Password = want.Token, want.User, want.Password
	if err := a.Store.UpdateAccount(ctx, have); err != nil {
		return err
	}
	return a.Store.Audit(ctx, "talos-manager", "account.rotate", "account", have.ID, "updated the credentials of "+have.Name+" from the settings")
}
