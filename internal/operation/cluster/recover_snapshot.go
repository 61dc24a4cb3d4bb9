package cluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/snapshot"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// dataFetchTimeout is how long fetching a control plane's etcd data may keep failing before a person must decide.
const dataFetchTimeout = 5 * time.Minute

// saveNewestData stores the newest etcd data of any control plane, even if etcd will start from another snapshot, because that
// data is deleted next. It checks again on each retry, since etcd may have run in the meantime.
func (o *Operations) saveNewestData(ctx context.Context, run *workflow.Run, req recoverRequest) error {
	r, err := recoveryKey.Get(run)
	if err != nil || r.DataCollected {
		return err
	}
	requested, err := o.RequestedSnapshot(ctx, req)
	if err != nil {
		return err
	}
	source, err := o.Store.EtcdSnapshot(ctx, r.SnapshotID)
	if fleet.KindOf(err) == fleet.NotFound { // the recovery has just started
		source, err = requested, nil
	}
	if err != nil {
		return err
	}

	newest, unreadable, err := o.fetchNewestData(ctx, run, req.Cluster, r)
	if err != nil {
		return err
	}
	if newest != nil {
		defer newest.Close()
	}
	if (newest != nil || source.ID != "") && (requested.ID == "" || r.EtcdRanSince) {
		if err := confirmUnreadableData(ctx, run, unreadable); err != nil {
			return err
		}
	}
	if newest != nil && (r.SnapshotID == "" || r.EtcdRanSince || newest.Revision > source.Revision) {
		stored, err := o.saveSnapshot(ctx, newest)
		if err != nil {
			return err
		}
		run.Log(ctx, "saved the snapshot from %s as %s: %s, revision %d", stored.Source, stored.ID, formatMegabytes(stored.Size), stored.Revision)
		if requested.ID == "" || r.EtcdRanSince {
			source = stored
		}
	}

	switch {
	case source.ID != "":
	case len(unreadable) > 0:
		return unreadable[0].err
	default:
		return o.noDataError(ctx, req)
	}
	run.Log(ctx, "etcd will start at revision %d, taken from %s", source.Revision, source.Source)
	r.SnapshotID, r.DataCollected, r.EtcdRanSince = source.ID, true, false
	return recoveryKey.Set(ctx, run, r)
}

// saveSnapshot stores a snapshot unless an identical one is stored.
func (o *Operations) saveSnapshot(ctx context.Context, s *tempSnapshot) (fleet.EtcdSnapshot, error) {
	if stored, err := o.findIdenticalSnapshot(ctx, s); err != nil || stored.ID != "" {
		return stored, err
	}
	return o.Store.SaveEtcdSnapshot(ctx, s.EtcdSnapshot, io.NewSectionReader(s.file, 0, s.Size))
}

// confirmUnreadableData asks before giving up etcd data that cannot be read. It may be the newest, and is deleted next.
func confirmUnreadableData(ctx context.Context, run *workflow.Run, unreadable []etcdReport) error {
	if len(unreadable) == 0 {
		return nil
	}
	q := fleet.Question{RequireAll: true}
	var why []string
	for _, report := range unreadable {
		q.Answers = append(q.Answers, report.server.Name)
		why = append(why, report.server.Name+": "+talos.ErrorText(report.err))
	}
	names := strings.Join(q.Answers, ", ")
	if answer, ok := run.Answer(); ok && q.CheckAnswer(answer) == nil {
		run.Warn(ctx, "discarding the etcd data on %s", names)
		return nil
	}
	q.Title = fmt.Sprintf("Continue without the etcd data on %s?", names)
	q.Text = fmt.Sprintf("%s It is unreadable (%s), may be the newest, and is deleted next. To continue with the other members' data, answer %s", q.Title, strings.Join(why, "; "), q.ExampleAnswer())
	return workflow.Ask(q)
}

// fetchNewestData fetches the etcd data of all control planes. It returns the newest, or nil if there is none, and the control
// planes whose data cannot be read.
func (o *Operations) fetchNewestData(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, r recoveryState) (newest *tempSnapshot, unreadable []etcdReport, err error) {
	planes, err := o.recoveryServers(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	reports := o.queryEtcdServices(ctx, &cluster, planes)
	wait := func(report etcdReport) error { // its data may be the newest, and will be deleted too
		return o.WaitAtMost(report.server.Name+" to respond, so that its etcd data can be saved",
			recoverPollInterval, controlPlaneTimeout).
			WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Servers: []string{report.server.Name}}).WithHint("nothing has been deleted. When it is back: %s", operation.RetryCommand(run))
	}
	for _, report := range reports {
		if report.err != nil {
			return nil, nil, wait(report)
		}
	}

	defer func() {
		if err != nil && newest != nil {
			newest.Close()
			newest = nil
		}
	}()
	for _, report := range reports {
		snap, err := o.fetchEtcdData(ctx, cluster, report)
		if err != nil && !talos.IsTransportError(err) { // a node ends a broken transfer as if it were complete
			snap, err = o.fetchEtcdData(ctx, cluster, report)
		}
		_, isLocalError := errors.AsType[*fs.PathError](err)
		// An etcd that is still starting may have data too. So may one that has started since the report.
		mayHaveData := etcd.HasData(report.etcd) || report.etcd.HasData || talos.IsTransportError(err)
		switch {
		case isLocalError:
			return newest, nil, err
		case talos.IsTransportError(err) && o.Now().Sub(run.StepStarted()) < o.PacedTimeout(dataFetchTimeout):
			return newest, nil, wait(report)
		case err != nil && mayHaveData:
			run.Warn(ctx, "the etcd data on %s is unusable: %s", report.server.Name, err)
			report.err = err
			unreadable = append(unreadable, report)
			continue
		case err != nil:
			continue
		}
		run.Log(ctx, "%s has revision %d", report.server.Name, snap.Revision)
		if newest == nil {
			newest = snap
			continue
		}
		if snap.Revision > newest.Revision {
			newest, snap = snap, newest
		}
		snap.Close()
	}
	return newest, unreadable, nil
}

// ImportSnapshot stores an etcd snapshot file that a user supplies for a recovery. It rejects a snapshot that is incomplete or
// belongs to another cluster. takenAt is zero if it is unknown.
func (o *Operations) ImportSnapshot(
	ctx context.Context, actor, clusterRef, name string, takenAt time.Time, data io.Reader,
) (stored fleet.EtcdSnapshot, err error) {
	cluster, err := o.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return stored, err
	}
	ca, err := machineconfig.KubernetesCABundle(&cluster)
	if err != nil {
		return stored, err
	}
	s, err := newTempSnapshot()
	if err != nil {
		return stored, err
	}
	defer s.Close()

	if _, err := io.Copy(s, data); err != nil {
		return stored, fleet.Errorf(fleet.Unavailable, "take the snapshot %s: %w", name, err)
	}
	s.ClusterID, s.Source = cluster.ID, cmp.Or(name, "a file")
	facts, err := s.inspect()
	if err != nil {
		return stored, err
	}
	if !facts.MatchesCA(ca) {
		return stored, fleet.Errorf(fleet.Refused, "%s is not a snapshot of cluster %s: it has a different Kubernetes CA", s.Source, cluster.Name).
			WithHint("use a snapshot of this cluster")
	}

	backups, err := o.Store.Backups(ctx, cluster.ID)
	if err != nil {
		return stored, err
	}
	s.TakenAt = takenAt
	if i := slices.IndexFunc(backups, func(b fleet.Backup) bool { return b.Revision == s.Revision }); i >= 0 {
		s.TakenAt = cmp.Or(takenAt, backups[i].At)
	}

	if stored, err = o.saveSnapshot(ctx, s); err != nil {
		return stored, err
	}
	return stored, o.Audit(ctx, actor, "cluster.etcd-snapshot", "cluster", cluster.ID, fmt.Sprintf("%s: etcd snapshot %s taken from %s", cluster.Name, stored.ID, stored.Source))
}

// ReadSnapshot opens a stored etcd snapshot. It audits the access, because the snapshot contains the cluster's secrets.
func (o *Operations) ReadSnapshot(ctx context.Context, actor, clusterRef, id string) (stored fleet.EtcdSnapshot, data io.Reader, err error) {
	c, err := o.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return stored, nil, err
	}
	if stored, err = o.Store.EtcdSnapshot(ctx, id); err == nil && stored.ClusterID != c.ID {
		err = fleet.Errorf(fleet.NotFound, "cluster %s has no snapshot %s", c.Name, id)
	}
	if err != nil {
		return stored, nil, err
	}
	return stored, o.Store.OpenEtcdSnapshot(ctx, stored), o.Audit(ctx, actor, "cluster.etcd-snapshot", "cluster", c.ID, c.Name+": etcd snapshot "+stored.ID+" downloaded")
}

// findIdenticalSnapshot returns the stored snapshot with the same content, or the zero value. A user who does a dry run first
// uploads the file twice.
func (o *Operations) findIdenticalSnapshot(ctx context.Context, s *tempSnapshot) (fleet.EtcdSnapshot, error) {
	all, err := o.Store.EtcdSnapshots(ctx, s.ClusterID)
	for _, stored := range all {
		if stored.Size != s.Size || stored.Revision != s.Revision {
			continue
		}
		if same, err := readersEqual(o.Store.OpenEtcdSnapshot(ctx, stored), io.NewSectionReader(s.file, 0, s.Size)); same || err != nil {
			return stored, err
		}
	}
	return fleet.EtcdSnapshot{}, err
}

// readersEqual reports whether two streams of the same length have the same content.
func readersEqual(a, b io.Reader) (bool, error) {
	bufA, bufB := make([]byte, 1<<20), make([]byte, 1<<20)
	for {
		n, err := io.ReadFull(a, bufA)
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return false, err
		}
		m, _ := io.ReadFull(b, bufB)
		switch {
		case n != m || !bytes.Equal(bufA[:n], bufB[:m]):
			return false, nil
		case n < len(bufA):
			return true, nil
		}
	}
}

// tempSnapshot is a snapshot in a temporary file that Close removes.
type tempSnapshot struct {
	fleet.EtcdSnapshot
	etcdVersion string // of the member that wrote it, if known
	file        *os.File
}

func newTempSnapshot() (*tempSnapshot, error) {
	file, err := os.CreateTemp("", "talos-manager-etcd-")
	if err != nil {
		return nil, fmt.Errorf("create a file for the etcd snapshot: %w", wrapDiskFullError(err))
	}
	_ = os.Remove(file.Name()) // leaves no secrets behind after a crash; Windows keeps it until it is closed
	return &tempSnapshot{file: file}, nil
}

func (s *tempSnapshot) Close() {
	s.file.Close()
	_ = os.Remove(s.file.Name())
}

// fetchEtcdData fetches a control plane's etcd data and verifies it. A member that is not running cannot make a snapshot, so its
// database file is copied instead.
func (o *Operations) fetchEtcdData(ctx context.Context, cluster fleet.Cluster, report etcdReport) (_ *tempSnapshot, err error) {
	s, err := newTempSnapshot()
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			s.Close()
		}
	}()

	err = o.withNodeNoTimeout(ctx, cluster, report.server, func(ctx context.Context, node *talos.Node) error {
		if report.etcd.State == "Running" {
			return node.WriteEtcdSnapshot(ctx, s)
		}
		return node.CopyEtcdDatabase(ctx, s)
	})
	if err != nil {
		return nil, err
	}
	s.ClusterID, s.Source, s.TakenAt = cluster.ID, report.server.Name, o.Now()
	_, err = s.inspect()
	return s, err
}

// inspect verifies the file and records its size and revision.
func (s *tempSnapshot) inspect() (facts snapshot.Facts, err error) {
	info, err := s.file.Stat()
	if err != nil {
		return facts, err
	}
	facts, err = snapshot.Inspect(s.file, info.Size())
	s.Size, s.Revision, s.HasChecksum, s.Members = info.Size(), facts.Revision, facts.HasChecksum, facts.Members
	return facts, err
}
