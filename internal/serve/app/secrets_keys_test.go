package app_test

import (
	"path/filepath"
	"time"

	"filippo.io/age"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// backUpAndRotateCAs backs up a running cluster and starts rotating its CAs.
func (l *lab) backUpAndRotateCAs() {
	l.Helper()
	ctx := l.Context()
	identity, err := age.GenerateX25519Identity()
	l.must(err)
	const storage = "key-of-the-storage-4711"
	dir := filepath.Join(l.dir, "backups")
	_, err = l.SetBackupPlan(ctx, "prod", client.BackupPlan{To: dir, KeyID: "id", Secret: storage, Recipient: identity.Recipient().String()})
	l.must(err)
	op, err := l.StartOperation(ctx, verb.Backup.Kind, "prod", nil)
	l.must(err)
	_, err = l.WaitOperation(ctx, op.ID, func(client.Event) {})
	l.must(err)
	if files, err := filepath.Glob(filepath.Join(dir, "*.tar.age")); err != nil || len(files) != 1 { // it is scanned together with the database
		l.Errorf("there are %d backups: %v", len(files), err)
	}

	was, err := l.app.Store.Cluster(ctx, "prod")
	l.must(err)
	next := was
	next.AcceptedSecrets, err = machineconfig.SecretsWithNewCAs(&was, []fleet.API{fleet.KubernetesAPI, fleet.TalosAPI}, time.Now())
	l.must(err)
	l.must(l.app.Store.SetClusterCAs(ctx, was, next))
	l.secrets = append(l.secrets, secret{what: "the key of the storage", value: storage, notInConfig: true})
	for _, s := range bundleSecrets(l.T, "prod, in an exchange", next.AcceptedSecrets) {
		s.notInConfig = true
		l.secrets = append(l.secrets, s)
	}
}
