package restoretest

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"runtime"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/drill"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
)

// keyCheckTimeout limits how long Start waits for the destination. If it is slower, the test itself finds a wrong key.
const keyCheckTimeout = 10 * time.Second

// ErrBadKey marks the errors of Start that concern the key.
var ErrBadKey = errors.New("bad key")

// Runner runs restore tests in the manager, one at a time.
type Runner struct {
	// SkipStart, if set, is the reason why tests only verify the backup and start nothing from it.
	SkipStart string

	manager *manage.Manager
	dir     string
	jobs    chan job // never blocks: a job holds the lock of the workspace
}

type job struct {
	cluster   fleet.Cluster
	backup    fleet.Backup
	plan      fleet.BackupPlan
	key       []byte
	workspace *drill.Workspace
	run       fleet.RestoreRun
}

// NewRunner returns a Runner that keeps its images and temporary files in dir.
func NewRunner(m *manage.Manager, dir string) *Runner {
	return &Runner{manager: m, dir: dir, jobs: make(chan job, 1)}
}

// CheckPlatform returns an error if this machine cannot run restore tests.
func CheckPlatform() error {
	if runtime.GOOS != "linux" {
		return fleet.Errorf(fleet.Unavailable, "etcd and Kubernetes need Linux, and this manager runs on %s", runtime.GOOS)
	}
	return nil
}

// Start begins a test of c's newest backup, which Run continues. Its progress is the cluster's fleet.RestoreRun.
func (r *Runner) Start(ctx context.Context, actor string, c fleet.Cluster, key []byte) error {
	j, err := r.newJob(ctx, c, key)
	if err != nil {
		return err
	}
	now := r.manager.Now()
	j.run = fleet.RestoreRun{ClusterID: c.ID, Actor: actor, BackupAt: j.backup.At, StartedAt: now, AliveUntil: now.Add(lease)}

	j.workspace, err = drill.Open(r.dir)
	if err != nil && fleet.KindOf(err) == fleet.Conflict {
		return fleet.Errorf(fleet.Conflict, "another restore test is running").WithHint("this manager runs one at a time: wait for it to finish")
	}
	if err != nil {
		j.run.Problem, j.run.FinishedAt, j.run.AliveUntil = err.Error(), now, time.Time{}
		return r.manager.Store.StartRestoreRun(ctx, j.run)
	}
	if err := r.manager.Store.StartRestoreRun(ctx, j.run); err != nil {
		return errors.Join(err, j.workspace.Close())
	}
	r.jobs <- j
	return nil
}

func (r *Runner) newJob(ctx context.Context, c fleet.Cluster, key []byte) (j job, err error) {
	if err := CheckPlatform(); err != nil {
		return j, err
	}
	all, err := r.manager.Store.Backups(ctx, c.ID)
	if err != nil {
		return j, err
	}
	if len(all) == 0 {
		return j, fleet.Errorf(fleet.NotFound, "%s has no backup yet", c.Name)
	}
	j = job{cluster: c, backup: fleet.MoveFutureDatedLast(all, r.manager.Now())[0], key: key}
	if j.plan, err = r.manager.Store.BackupPlan(ctx, c.ID); err != nil {
		return j, err
	}
	if err := j.checkKey(ctx); err != nil {
		return j, badKeyError{err}
	}
	return j, nil
}

type badKeyError struct{ error }

func (e badKeyError) Unwrap() []error { return []error{e.error, ErrBadKey} }

// checkKey fails if the key is malformed or does not open the backup. It leaves all other problems to the test, which records them.
func (j job) checkKey(ctx context.Context) error {
	if err := backup.CheckKey(j.key); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, keyCheckTimeout)
	defer cancel()
	file, err := j.openBackup(ctx)
	if err != nil {
		return nil
	}
	defer file.Close()
	if _, err := backup.Decrypt(file, j.key); err != nil && fleet.KindOf(err) == fleet.Refused {
		return fleet.Errorf(fleet.Invalid, "%w", err).WithHint("use the key that %s had when the backup was created", j.cluster.Name)
	}
	return nil
}

func (j job) openBackup(ctx context.Context) (io.ReadCloser, error) {
	dest, err := backup.OpenDestinationOf(j.plan, j.backup)
	if err != nil {
		return nil, err
	}
	file, _, err := dest.Open(ctx, j.backup.Name)
	return file, err
}

// Run deletes the files of a test that was killed, and then runs the started tests until ctx ends.
func (r *Runner) Run(ctx context.Context) {
	if err := drill.RemoveLeftovers(r.dir); err != nil {
		r.manager.Log.Error("delete the files of an interrupted restore test", "error", err)
	}
	for {
		select {
		case <-ctx.Done():
			return
		case j := <-r.jobs:
			r.runJob(ctx, j)
		}
	}
}

func (r *Runner) runJob(ctx context.Context, j job) {
	p := &progress{manager: r.manager, run: j.run}
	j.workspace.Logf = func(format string, args ...any) { p.logf(ctx, format, args...) }
	stopRenewing := p.keepAlive(ctx)
	result, err := r.test(ctx, j)
	clear(j.key)
	if err := j.workspace.Close(); err != nil {
		r.manager.Log.Error("delete the files of a restore test", "error", err)
	}
	stopRenewing()

	interrupted := ctx.Err() != nil
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	if err == nil && !interrupted {
		result, err = r.manager.RecordDrill(ctx, j.run.Actor, j.cluster.ID, j.backup.ID, result)
	}
	p.update(ctx, func(run *fleet.RestoreRun) {
		run.AliveUntil = time.Time{}
		switch {
		case interrupted:
		case err != nil:
			run.FinishedAt, run.Problem = r.manager.Now(), err.Error()
		default:
			run.FinishedAt, run.Drill = r.manager.Now(), result
		}
	})
}

// test returns the verdict on j's backup, or an error if a problem that is not the backup's prevents one.
func (r *Runner) test(ctx context.Context, j job) (fleet.Drill, error) {
	plane, err := j.unpack(ctx)
	if kind := fleet.KindOf(err); err != nil && (kind == fleet.Invalid || kind == fleet.NotFound) {
		return fleet.Drill{Result: fleet.DrillFailed, Reason: err.Error()}, nil
	}
	if err != nil {
		return fleet.Drill{}, err
	}
	if r.SkipStart != "" {
		return fleet.Drill{Result: fleet.DrillNotStarted, Reason: r.SkipStart}, nil
	}

	found, err := j.workspace.RestoreAndCount(ctx, plane, SnapshotFile)
	switch {
	case err == nil:
		return fleet.Drill{Result: fleet.DrillPassed, Nodes: found.Nodes, Namespaces: found.Namespaces, Secrets: found.Secrets}, nil
	case fleet.KindOf(err) == fleet.Invalid:
		return fleet.Drill{Result: fleet.DrillFailed, Reason: err.Error()}, nil
	case fleet.KindOf(err) == fleet.Unavailable:
		return fleet.Drill{Result: fleet.DrillNotStarted, Reason: err.Error()}, nil
	}
	return fleet.Drill{}, err
}

// unpack copies the whole backup before it decrypts it. Otherwise a lost connection would look like a truncated backup.
func (j job) unpack(ctx context.Context) (plane drill.ControlPlane, err error) {
	j.workspace.Logf("reading %s from %s", j.backup.Name, j.backup.Destination)
	src, err := j.openBackup(ctx)
	if err != nil {
		return plane, err
	}
	defer src.Close()
	file, err := j.workspace.CreateFile("backup.tar.age")
	if err != nil {
		return plane, err
	}
	defer os.Remove(file.Name()) // frees its space for etcd
	defer file.Close()

	sum := sha256.New()
	size, err := io.Copy(io.MultiWriter(file, sum), src)
	if err != nil {
		return plane, j.workspace.WrapWriteError(err)
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != j.backup.Sum {
		return plane, fleet.Errorf(fleet.Invalid, "it has changed since it was created: its SHA-256 is %s, expected %s", got, j.backup.Sum)
	}
	return Unpack(j.workspace, io.NewSectionReader(file, 0, size), j.key, j.cluster.Name, j.backup)
}
