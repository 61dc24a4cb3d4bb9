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
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/snapshot"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// dataPatience is how long a control plane may fail to hand over its data of etcd before a person decides.
const dataPatience = 5 * time.Minute

// keepSnapshot stores the newest data of etcd that a control plane has, also where etcd is to start from another snapshot: it is deleted next. Days may
// have gone by since the recovery began, and etcd may have run in them: so it looks once more with each retry.
func (o *Operations) keepSnapshot(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	r, err := recoveryOf(run)
	if err != nil || r.Looked {
		return err
	}
	wanted, err := o.snapshotIn(ctx, in)
	if err != nil {
		return err
	}
	from, err := o.Store.EtcdSnapshot(ctx, r.Snapshot)
	if fleet.KindOf(err) == fleet.NotFound { // it has just begun
		from, err = wanted, nil
	}
	if err != nil {
		return err
	}

	best, unread, err := o.newestData(ctx, run, in.Cluster, r)
	if err != nil {
		return err
	}
	if best != nil {
		defer best.Close()
	}
	if (best != nil || from.ID != "") && (wanted.ID == "" || r.Started) {
		if err := goOnWithout(ctx, run, unread); err != nil {
			return err
		}
	}
	if best != nil && (r.Snapshot == "" || r.Started || best.Revision > from.Revision) {
		kept, err := o.keep(ctx, best)
		if err != nil {
			return err
		}
		run.Log(ctx, "the snapshot of %s is kept as %s: %s, revision %d", kept.Source, kept.ID, megabytes(kept.Size), kept.Revision)
		if wanted.ID == "" || r.Started {
			from = kept
		}
	}

	switch {
	case from.ID != "":
	case len(unread) > 0:
		return unread[0].err
	default:
		return o.nothingLeft(ctx, in)
	}
	run.Log(ctx, "etcd is to start from revision %d, as %s had it", from.Revision, from.Source)
	r.Snapshot, r.Looked, r.Started = from.ID, true, false
	return run.Set(ctx, recoveryKey, r)
}

// keep stores a snapshot, unless it is kept already.
func (o *Operations) keep(ctx context.Context, s *scratch) (fleet.EtcdSnapshot, error) {
	if kept, err := o.sameSnapshot(ctx, s); err != nil || kept.ID != "" {
		return kept, err
	}
	return o.Store.KeepEtcdSnapshot(ctx, s.EtcdSnapshot, io.NewSectionReader(s.file, 0, s.Size))
}

// goOnWithout asks before the data of control planes is given up that cannot be read: it may be the newest, and is deleted next.
func goOnWithout(ctx context.Context, run *workflow.Run, unread []word) error {
	if len(unread) == 0 {
		return nil
	}
	q := fleet.Question{RequireAll: true}
	var why []string
	for _, w := range unread {
		q.Answers = append(q.Answers, w.server.Name)
		why = append(why, w.server.Name+": "+talos.ErrorText(w.err))
	}
	names := strings.Join(q.Answers, ", ")
	if answer, ok := run.Answer(); ok && q.CheckAnswer(answer) == nil {
		run.Warn(ctx, "the data of etcd on %s is given up", names)
		return nil
	}
	q.Title = fmt.Sprintf("Go on without the data of etcd on %s?", names)
	q.Text = fmt.Sprintf("%s It cannot be read (%s), may be the newest, and is deleted next. To go on with what the others have, answer %s", q.Title, strings.Join(why, "; "), q.ExampleAnswer())
	return workflow.Ask(q)
}

// newestData fetches what control planes have of etcd, and gives the newest, nil if there is none, and those whose data cannot be read, with why.
func (o *Operations) newestData(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, r recovery) (best *scratch, unread []word, err error) {
	planes, err := o.serversOf(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	words := o.askAll(ctx, &cluster, planes)
	wait := func(w word) error { // its data is deleted later, too, and may be the newest
		return workflow.Wait(w.server.Name+" to answer, so that its data of etcd can be kept", o.Paced(recoverLook)).Within(o.Paced(planeGiveUp)).
			Because(fleet.Cause{Code: fleet.CodeTalosUnreachable, Servers: []string{w.server.Name}}).WithHint("nothing is deleted yet. When it is back: %s", operation.RetryCommand(run))
	}
	for _, w := range words {
		if w.err != nil {
			return nil, nil, wait(w)
		}
	}

	defer func() {
		if err != nil && best != nil {
			best.Close()
			best = nil
		}
	}()
	for _, w := range words {
		got, err := o.dataOf(ctx, cluster, w)
		if err != nil && !talos.OnItsWay(err) { // a node ends what it cannot send on as if it were whole
			got, err = o.dataOf(ctx, cluster, w)
		}
		_, ours := errors.AsType[*fs.PathError](err)
		switch {
		case ours:
			return best, nil, err
		case talos.OnItsWay(err) && o.Now().Sub(run.StepStarted()) < o.Paced(dataPatience):
			return best, nil, wait(w)
		case err != nil && (etcd.HasData(w.etcd) || talos.OnItsWay(err)): // one that was just started may have data as well
			run.Warn(ctx, "the data of etcd on %s cannot be used: %s", w.server.Name, err)
			w.err = err
			unread = append(unread, w)
			continue
		case err != nil:
			continue
		}
		run.Log(ctx, "%s has revision %d", w.server.Name, got.Revision)
		if best == nil {
			best = got
			continue
		}
		if got.Revision > best.Revision {
			best, got = got, best
		}
		got.Close()
	}
	return best, unread, nil
}

// TakeSnapshot keeps a snapshot of etcd that somebody has as a file, to recover its cluster from. One that is not whole is refused, and one of
// another cluster.
func (o *Operations) TakeSnapshot(ctx context.Context, actor, clusterRef, name string, data io.Reader) (kept fleet.EtcdSnapshot, err error) {
	cluster, err := o.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return kept, err
	}
	authority, err := machineconfig.KubernetesCABundle(&cluster)
	if err != nil {
		return kept, err
	}
	s, err := newScratch()
	if err != nil {
		return kept, err
	}
	defer s.Close()

	if _, err := io.Copy(s, data); err != nil {
		return kept, fleet.Errorf(fleet.Unavailable, "take the snapshot %s: %w", name, err)
	}
	s.ClusterID, s.Source = cluster.ID, cmp.Or(name, "a file")
	facts, err := s.look()
	if err != nil {
		return kept, err
	}
	if !facts.Of(authority) {
		return kept, fleet.Errorf(fleet.Refused, "%s is no snapshot of cluster %s: Kubernetes in it has another certificate authority", s.Source, cluster.Name).
			WithHint("take a snapshot of this cluster")
	}

	if kept, err = o.keep(ctx, s); err != nil {
		return kept, err
	}
	return kept, o.Audit(ctx, actor, "cluster.etcd-snapshot", "cluster", cluster.ID, fmt.Sprintf("%s: snapshot %s of etcd taken from %s", cluster.Name, kept.ID, kept.Source))
}

// ReadSnapshot gives somebody a snapshot of etcd that is kept, and writes down who that was: it has secrets of the cluster.
func (o *Operations) ReadSnapshot(ctx context.Context, actor, clusterRef, id string) (kept fleet.EtcdSnapshot, data io.Reader, err error) {
	c, err := o.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return kept, nil, err
	}
	if kept, err = o.Store.EtcdSnapshot(ctx, id); err == nil && kept.ClusterID != c.ID {
		err = fleet.Errorf(fleet.NotFound, "cluster %s has no snapshot %s", c.Name, id)
	}
	if err != nil {
		return kept, nil, err
	}
	return kept, o.Store.OpenEtcdSnapshot(ctx, kept), o.Audit(ctx, actor, "cluster.etcd-snapshot", "cluster", c.ID, c.Name+": snapshot "+kept.ID+" of etcd read")
}

// sameSnapshot finds the one that is kept already, none if there is none: who looks at a plan first sends a file twice.
func (o *Operations) sameSnapshot(ctx context.Context, s *scratch) (fleet.EtcdSnapshot, error) {
	all, err := o.Store.EtcdSnapshots(ctx, s.ClusterID)
	for _, kept := range all {
		if kept.Size != s.Size || kept.Revision != s.Revision {
			continue
		}
		if same, err := equal(o.Store.OpenEtcdSnapshot(ctx, kept), io.NewSectionReader(s.file, 0, s.Size)); same || err != nil {
			return kept, err
		}
	}
	return fleet.EtcdSnapshot{}, err
}

// equal compares two texts of one length.
func equal(a, b io.Reader) (bool, error) {
	one, other := make([]byte, 1<<20), make([]byte, 1<<20)
	for {
		n, err := io.ReadFull(a, one)
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return false, err
		}
		m, _ := io.ReadFull(b, other)
		switch {
		case n != m || !bytes.Equal(one[:n], other[:m]):
			return false, nil
		case n < len(one):
			return true, nil
		}
	}
}

// scratch is a snapshot in a file of this program, which is gone when it is closed.
type scratch struct {
	fleet.EtcdSnapshot
	etcd string // version of the one that wrote it, if somebody asked
	file *os.File
}

func newScratch() (*scratch, error) {
	file, err := os.CreateTemp("", "talos-manager-etcd-")
	if err != nil {
		return nil, fmt.Errorf("make a file for a snapshot of etcd: %w", ofOurDisk(err))
	}
	_ = os.Remove(file.Name()) // so that nothing stays of the secrets in it, however this program ends. Windows keeps it until it is closed
	return &scratch{file: file}, nil
}

// Close removes it.
func (s *scratch) Close() {
	s.file.Close()
	_ = os.Remove(s.file.Name())
}

// dataOf fetches the data that a control plane has of etcd, and looks whether it is whole. A member that does not run makes no snapshot: its file is
// taken.
func (o *Operations) dataOf(ctx context.Context, cluster fleet.Cluster, w word) (_ *scratch, err error) {
	s, err := newScratch()
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			s.Close()
		}
	}()

	err = o.at(ctx, cluster, w.server, func(ctx context.Context, node *talos.Node) error {
		if w.etcd.State == "Running" {
			return node.EtcdSnapshot(ctx, s)
		}
		return node.EtcdFile(ctx, s)
	})
	if err != nil {
		return nil, err
	}
	s.ClusterID, s.Source = cluster.ID, w.server.Name
	_, err = s.look()
	return s, err
}

// look finds out whether it is whole, how new, and whose.
func (s *scratch) look() (facts snapshot.Facts, err error) {
	info, err := s.file.Stat()
	if err != nil {
		return facts, err
	}
	facts, err = snapshot.Look(s.file, info.Size())
	s.Size, s.Revision, s.HasChecksum = info.Size(), facts.Revision, facts.Hashed
	return facts, err
}
