package workflowtest

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Journal is an in-memory workflow.Journal for tests that need no database. It follows the same rules as package store.
type Journal struct {
	mu      sync.Mutex
	records map[string]*record
	order   []string
}

type record struct {
	op       fleet.Operation
	input    []byte
	values   map[string][]byte
	log      []fleet.LogLine
	revision int64
	holder   string
	lease    time.Time
}

var _ workflow.Journal = (*Journal)(nil)

// NewJournal returns an empty journal.
func NewJournal() *Journal { return &Journal{records: map[string]*record{}} }

// OperationLog returns the log lines after line after. A limit of 0 means all.
func (j *Journal) OperationLog(_ context.Context, id string, after int64, limit int) ([]fleet.LogLine, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	r, err := j.findRecord(id)
	if err != nil {
		return nil, err
	}
	lines := slices.Clone(r.log[min(int(after), len(r.log)):])
	if limit > 0 && len(lines) > limit {
		lines = lines[:limit]
	}
	return lines, nil
}

// CreateOperation rejects a second active operation on a server or, without a server, of the same cluster and kind.
func (j *Journal) CreateOperation(_ context.Context, op fleet.Operation, input []byte) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.records[op.ID] != nil {
		return fleet.Errorf(fleet.Conflict, "operation %s exists already", op.ID)
	}
	if err := j.checkNotBusy(op); err != nil {
		return err
	}
	op.State = fleet.Pending
	j.records[op.ID] = &record{op: op, input: slices.Clone(input), values: map[string][]byte{}}
	j.order = append(j.order, op.ID)
	return nil
}

func (j *Journal) checkNotBusy(op fleet.Operation) error {
	for id, r := range j.records {
		if id == op.ID || r.op.State.IsFinal() {
			continue
		}
		if op.ServerID != "" && r.op.ServerID == op.ServerID {
			return fleet.Errorf(fleet.Conflict, "server %s is busy with operation %s", op.ServerID, id)
		}
		sameCluster := op.ClusterID != "" && r.op.ClusterID == op.ClusterID && r.op.Kind == op.Kind
		if sameCluster && op.ServerID == "" && r.op.ServerID == "" {
			return fleet.Errorf(fleet.Conflict, "cluster %s is busy with operation %s", op.ClusterID, id)
		}
	}
	return nil
}

func (j *Journal) Operation(_ context.Context, id string) (fleet.Operation, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	r, err := j.findRecord(id)
	if err != nil {
		return fleet.Operation{}, err
	}
	return r.snapshot(), nil
}

func (j *Journal) ChildOperations(_ context.Context, id string) ([]fleet.Operation, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	var out []fleet.Operation
	for _, c := range j.order {
		if r := j.records[c]; id != "" && r.op.ParentID == id {
			out = append(out, r.snapshot())
		}
	}
	return out, nil
}

func (j *Journal) ClaimOperation(_ context.Context, id, holder string, now time.Time, lease time.Duration) (workflow.Claim, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	r, err := j.findRecord(id)
	if err != nil {
		return workflow.Claim{}, err
	}
	if !r.isDue(now) || j.hasStoppingPredecessor(r.op, now) {
		return workflow.Claim{}, workflow.ErrNotDue
	}
	takenOver := r.op.State == fleet.Running && r.holder != ""
	r.op.State, r.op.UpdatedAt = fleet.Running, now
	r.revision++
	r.holder, r.lease = holder, now.Add(lease)
	return workflow.Claim{
		Operation: r.snapshot(), Input: slices.Clone(r.input), Values: maps.Clone(r.values), Revision: r.revision, TakenOver: takenOver,
	}, nil
}

func (r *record) isDue(now time.Time) bool {
	if r.lease.After(now) {
		return false
	}
	switch r.op.State {
	case fleet.Pending, fleet.Running:
		return true
	case fleet.Waiting:
		return !r.op.WaitUntil.After(now)
	}
	return false
}

// hasStoppingPredecessor reports whether a cancelled operation may still be running on op's server, or with op's kind on its cluster.
func (j *Journal) hasStoppingPredecessor(op fleet.Operation, now time.Time) bool {
	for id, r := range j.records {
		same := r.op.ServerID == op.ServerID && (op.ServerID != "" || op.ClusterID != "" && r.op.ClusterID == op.ClusterID && r.op.Kind == op.Kind)
		if same && id != op.ID && r.op.State == fleet.Cancelled && r.lease.After(now) {
			return true
		}
	}
	return false
}

func (j *Journal) WriteOperation(_ context.Context, id string, revision int64, c workflow.Change) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	r, err := j.findRecord(id)
	if err != nil {
		return err
	}
	if r.revision != revision {
		return workflow.ErrFenced
	}
	r.apply(c)
	return nil
}

func (j *Journal) CheckRevision(_ context.Context, id string, revision int64) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	r, err := j.findRecord(id)
	if err == nil && r.revision != revision {
		err = workflow.ErrFenced
	}
	return err
}

// UpdateAndFence applies a person's change and fences the running slice.
func (j *Journal) UpdateAndFence(_ context.Context, id string, change func(fleet.Operation) (workflow.Change, error)) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	r, err := j.findRecord(id)
	if err != nil {
		return err
	}
	c, err := change(r.snapshot())
	if err != nil {
		return err
	}
	after := r.snapshot()
	c.ApplyTo(&after)
	if !after.State.IsFinal() {
		if err := j.checkNotBusy(after); err != nil {
			return err
		}
	}
	r.revision++
	r.apply(c)
	return nil
}

func (j *Journal) DueOperations(_ context.Context, now time.Time, limit int) ([]string, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	var ids []string
	for _, id := range j.order {
		if j.records[id].isDue(now) && len(ids) < limit {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

func (j *Journal) ReleaseLeases(_ context.Context, holder string) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, r := range j.records {
		if r.holder == holder {
			r.lease = time.Time{}
		}
	}
	return nil
}

func (j *Journal) findRecord(id string) (*record, error) {
	if r := j.records[id]; r != nil {
		return r, nil
	}
	return nil, fleet.Errorf(fleet.NotFound, "there is no operation %s", id)
}

func (r *record) snapshot() fleet.Operation {
	op := r.op
	op.Steps = slices.Clone(op.Steps)
	return op
}

func (r *record) apply(c workflow.Change) {
	c.ApplyTo(&r.op)
	r.op.UpdatedAt = time.Now().UTC()
	for k, v := range c.Values {
		if v == nil {
			delete(r.values, k)
			continue
		}
		r.values[strings.Clone(k)] = slices.Clone(v)
	}
	for _, l := range c.Log {
		l.Seq = int64(len(r.log) + 1)
		r.log = append(r.log, l)
	}
	if c.Lease != nil {
		r.lease = *c.Lease
	}
	if c.Release {
		r.holder, r.lease = "", time.Time{}
	}
}
