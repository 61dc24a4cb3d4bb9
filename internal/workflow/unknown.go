package workflow

import (
	"context"
	"encoding/json"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// During a rolling update, an older replica may meet operations and steps that only newer ones know. It leaves them to the newer replicas.

const (
	unknownRetryInterval = 5 * time.Second  // between checks of an unknown operation
	unknownTimeout       = 15 * time.Minute // the operation fails if no replica knows it by then
)

// unknownStepState is the stepState of an operation that is left to other replicas.
type unknownStepState struct {
	stepState
	UnknownSince time.Time `json:"unknown,omitzero"`
	LastRevision int64     `json:"look,omitempty"` // last claim that did not know it; a claim in between means that some replica does
}

// isUnknownOperation reports whether resolveSteps failed because this version does not know the operation or its step.
func isUnknownOperation(err error) bool { return fleet.CauseOf(err).Code == fleet.CodeOldManager }

// deferToNewerReplica releases the operation unchanged, without counting an attempt. It returns false once unknownTimeout has passed.
func (r *Run) deferToNewerReplica(ctx context.Context) (nextCheck, bool) {
	state, _ := Key[unknownStepState](StepStateKey).Get(r) // our own JSON
	now := r.engine.now()
	if state.UnknownSince.IsZero() || state.LastRevision != r.revision-1 {
		state.UnknownSince = now
	}
	if now.Sub(state.UnknownSince) >= unknownTimeout {
		return nextCheck{}, false
	}
	state.LastRevision = r.revision
	data, _ := json.Marshal(state) // cannot fail for this struct
	c := Change{State: fleet.Waiting, WaitUntil: &now, Release: true, Values: map[string][]byte{StepStateKey: data}}
	if r.stepState.FinalState == "" {
		reason := "a manager replica that supports this operation"
		c.WaitingFor = &reason
	}
	if r.persist(ctx, c) != nil {
		return nextCheck{}, true
	}
	return nextCheck{at: now.Add(unknownRetryInterval)}, true
}
