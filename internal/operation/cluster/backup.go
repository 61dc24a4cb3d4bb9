package cluster

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/snapshot"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) backupDefinition() operation.Definition {
	return operation.Definition{Verb: verb.Backup, Precheck: o.checkBackup, RetryPoint: backupRetryPoint, Steps: operation.FixedSteps(
		workflow.Step{Name: "store a backup", Do: o.RequestStep(o.storeBackup), Timeout: 2 * snapshotTransferTimeout},
		workflow.Step{Name: "delete old backups", Do: o.RequestStep(o.deleteOldBackups)},
	)}
}

const backupCertLifetime = 2 * snapshotTransferTimeout // of the certificate that reads the snapshot

const backupKey workflow.Key[time.Time] = "backup"

// backupRetryPoint clears the backup's timestamp, so that a retry gets a new one.
func backupRetryPoint(_ context.Context, _ fleet.Operation, _ fleet.Server) (string, []workflow.Edit, error) {
	return "", workflow.Clear(backupKey), nil
}

func (o *Operations) checkBackup(ctx context.Context, req operation.Request) error {
	p, err := o.Store.BackupPlan(ctx, req.Cluster.ID)
	if err != nil {
		return err
	}
	if p.Destination == "" {
		return fleet.Errorf(fleet.Refused, "cluster %s has no backup schedule", req.Cluster.Name).
			WithHint("create one: %s", fleet.Command("cluster backup plan", req.Cluster.Name, "--to=/var/lib/talos-manager/backups", "--recipient=age1…"))
	}
	if req.Cluster.BootstrappedAt.IsZero() {
		return fleet.Errorf(fleet.Refused, "cluster %s is not running yet", req.Cluster.Name).WithHint("back it up once it is running")
	}
	active, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: req.Cluster.ID, Kind: verb.Backup.Kind, Active: true})
	if err == nil && len(active) > 0 {
		return fleet.Errorf(fleet.Conflict, "a backup of cluster %s is in progress", req.Cluster.Name).WithHint("follow it: %s", fleet.Command("operation logs", active[0].ID, "--follow"))
	}
	return err
}

// storeBackup takes, seals and stores a snapshot in one step, so that none of it stays on the manager's disk when the program ends.
func (o *Operations) storeBackup(ctx context.Context, run *workflow.Run, req operation.Request) error {
	p, err := o.Store.BackupPlan(ctx, req.Cluster.ID)
	if err != nil {
		return err
	}
	storage, err := backup.OpenDestination(p)
	if err != nil {
		return err
	}
	b := fleet.Backup{ID: run.ID(), ClusterID: req.Cluster.ID, At: o.Now().UTC().Truncate(time.Second), Destination: p.Destination, Recipient: p.Recipient}
	if b.At, err = backupKey.GetOr(run, b.At); err != nil {
		return err
	}
	if err := backupKey.Set(ctx, run, b.At); err != nil { // a resumed step writes to the same file
		return err
	}
	b.Name = backup.FileName(req.Cluster.Name, b)

	snap, facts, err := o.takeSnapshot(ctx, run, req.Cluster)
	if err != nil {
		return err
	}
	defer snap.Close()
	b.Source, b.Revision, b.Members = snap.Source, facts.Revision, facts.Members
	files, err := o.backupFiles(ctx, req.Cluster, b, snap)
	if err != nil {
		return err
	}
	sealed, err := newTempSnapshot()
	if err != nil {
		return err
	}
	defer sealed.Close()
	sum := sha256.New()
	if err := backup.WriteArchive(io.MultiWriter(sealed, sum), p.Recipient, b.At, files); err != nil {
		return fmt.Errorf("write the backup: %w", err)
	}
	if b.Size, err = sealed.file.Seek(0, io.SeekCurrent); err != nil {
		return err
	}
	b.Sum = hex.EncodeToString(sum.Sum(nil))
	if err := storage.Put(ctx, b.Name, sealed.file, b.Size); err != nil {
		return err
	}
	run.Log(ctx, "stored %s in %s: etcd revision %d from %s, %s", b.Name, p.Destination, b.Revision, b.Source, formatMegabytes(b.Size))
	return o.Store.AddBackup(ctx, b)
}

// takeSnapshot reads a snapshot from the most up-to-date etcd member, preferring followers to the leader. It verifies that the
// snapshot is complete and belongs to this cluster.
func (o *Operations) takeSnapshot(ctx context.Context, run *workflow.Run, c fleet.Cluster) (*tempSnapshot, snapshot.Facts, error) {
	status, err := o.Etcd.Status(ctx, c.ID)
	if err != nil {
		return nil, snapshot.Facts{}, err
	}
	members := slices.DeleteFunc(slices.Clone(status.Members), func(m etcd.Member) bool { return !m.Running || m.Learner })
	slices.SortStableFunc(members, func(a, b etcd.Member) int {
		if a.Leader != b.Leader {
			return map[bool]int{false: -1, true: 1}[a.Leader]
		}
		return int(min(a.Behind, 1<<30)) - int(min(b.Behind, 1<<30)) //nolint:gosec // bounded just before
	})
	why := "no etcd member is running"
	for _, m := range members {
		snap, facts, err := o.readSnapshot(ctx, c, m)
		if err == nil {
			return snap, facts, nil
		}
		if kind := fleet.KindOf(err); kind == fleet.Internal || kind == fleet.Exhausted { // a fault of this program or its disk
			return nil, facts, err
		}
		why = m.Name() + ": " + talos.ErrorText(err)
		run.Warn(ctx, "%s returned no etcd snapshot: %s", m.Name(), talos.ErrorText(err))
	}
	return nil, snapshot.Facts{}, fleet.Errorf(fleet.Unavailable, "no control plane of cluster %s returned an etcd snapshot: %s", c.Name, why).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("check etcd: %s", fleet.Command("etcd status", c.Name))
}

func (o *Operations) readSnapshot(ctx context.Context, c fleet.Cluster, m etcd.Member) (_ *tempSnapshot, facts snapshot.Facts, err error) {
	server, err := o.Etcd.ServerOf(ctx, m)
	if err != nil {
		return nil, facts, err
	}
	talosconfig, err := machineconfig.TalosconfigWithRoles(&c, []string{"os:etcd:backup"}, backupCertLifetime, []string{server.Address()}, nil)
	if err != nil {
		return nil, facts, err
	}
	node, err := talos.Open(ctx, talosconfig, server.Address(), o.ClientDialer())
	if err != nil {
		return nil, facts, err
	}
	defer node.Close()
	s, err := newTempSnapshot()
	if err != nil {
		return nil, facts, err
	}
	s.ClusterID, s.Source, s.etcdVersion = c.ID, m.Name(), m.Version
	if err = node.WriteEtcdSnapshot(ctx, s); err == nil {
		facts, err = s.inspect()
	}
	if err == nil && !facts.HasChecksum {
		err = fleet.Errorf(fleet.Invalid, "the snapshot is truncated")
	}
	if err == nil {
		var caBundle []byte
		if caBundle, err = machineconfig.KubernetesCABundle(&c); err == nil && len(facts.CACertificates) > 0 && !facts.MatchesCA(caBundle) {
			err = fleet.Errorf(fleet.Invalid, "the snapshot belongs to another cluster")
		}
	}
	if err != nil {
		s.Close()
		return nil, facts, err
	}
	return s, facts, nil
}

// Write appends to the file. It returns a fleet.Exhausted error if the manager's disk is full, so that etcd is not blamed.
func (s *tempSnapshot) Write(b []byte) (int, error) {
	n, err := s.file.Write(b)
	return n, wrapDiskFullError(err)
}

// wrapDiskFullError adds a hint if a snapshot does not fit on the manager's disk.
func wrapDiskFullError(err error) error {
	if !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
		return err
	}
	return fleet.Errorf(fleet.Exhausted, "the manager's directory %s is full: %w", os.TempDir(), err).
		WithHint("free up space, or start the manager with TMPDIR set to a directory on another disk: it needs twice the size of the etcd snapshot")
}

// backupFiles returns the files needed to restore the cluster. A snapshot alone is not enough, because the secrets in it are encrypted.
func (o *Operations) backupFiles(ctx context.Context, c fleet.Cluster, b fleet.Backup, snap *tempSnapshot) ([]backup.File, error) {
	newFile := func(name string, data []byte) backup.File {
		return backup.File{Name: name, Size: int64(len(data)), Data: bytes.NewReader(data)}
	}
	about, err := json.MarshalIndent(backup.About{
		Cluster: c.Name, Endpoint: c.Endpoint, Issuer: c.Issuer,
		Talos: c.TalosVersion, ConfigVersion: c.ConfigForm, Kubernetes: c.KubernetesVersion, Etcd: snap.etcdVersion,
		At: b.At, Revision: b.Revision, Members: b.Members, Source: b.Source,
	}, "", "  ")
	if err != nil {
		return nil, err
	}
	files := []backup.File{newFile(backup.AboutFile, append(about, '\n')), newFile(backup.SecretsFile, c.Secrets)}
	planes, err := o.Store.ControlPlanes(ctx, c, fleet.NodeStates...)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(planes, func(a, b fleet.Server) int { return strings.Compare(a.Hostname(), b.Hostname()) })
	for _, s := range planes {
		rendered, err := o.Renderer.MachineConfigUnchecked(ctx, s)
		if err != nil {
			return nil, err
		}
		files = append(files, newFile("machine-configs/"+strings.ReplaceAll(s.Hostname(), "/", "-")+".yaml", rendered.YAML))
	}
	return append(files, backup.File{Name: backup.SnapshotFile, Size: snap.Size, Data: io.NewSectionReader(snap.file, 0, snap.Size)}), nil
}

// deleteOldBackups deletes the backups that the plan no longer retains.
func (o *Operations) deleteOldBackups(ctx context.Context, run *workflow.Run, req operation.Request) error {
	p, err := o.Store.BackupPlan(ctx, req.Cluster.ID)
	if err != nil {
		return err
	}
	all, err := o.Store.Backups(ctx, req.Cluster.ID)
	if err != nil {
		return err
	}
	drills, err := o.Store.Drills(ctx, req.Cluster.ID)
	if err != nil {
		return err
	}
	for _, b := range p.BackupsToDelete(all, drills, o.Now()) {
		storage, err := backup.OpenDestinationOf(p, b)
		if fleet.KindOf(err) == fleet.Refused {
			run.Warn(ctx, "%s is no longer listed, but its file remains: %s", b.Name, talos.ErrorText(err))
		} else if err != nil {
			return err
		} else if err := storage.Remove(ctx, b.Name); errors.Is(err, backup.ErrLocked) {
			run.Log(ctx, "%s is kept until its storage retention period ends", b.Name)
			continue
		} else if err != nil {
			return err
		} else {
			run.Log(ctx, "deleted %s from %s", b.Name, b.At.Format(time.DateTime))
		}
		if err := o.Store.RemoveBackup(ctx, b); err != nil {
			return err
		}
	}
	return nil
}
