package workflow

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
)

// Key names a value of type T that an operation stores as JSON:
//
//	const rebootedAtKey workflow.Key[time.Time] = "reboot"
//
// Other releases read the same values, so neither the name nor the JSON may change.
type Key[T any] string

// Lookup returns the value and reports whether it exists.
func (k Key[T]) Lookup(r *Run) (T, bool, error) {
	r.mu.Lock()
	data := r.values[string(k)]
	r.mu.Unlock()
	v, found, err := k.decode(r.ID(), data)
	return v, found, Permanent(err)
}

// Get returns the value, or the zero value if it does not exist.
func (k Key[T]) Get(r *Run) (T, error) {
	v, _, err := k.Lookup(r)
	return v, err
}

// GetOr returns the value, or fallback if it does not exist.
func (k Key[T]) GetOr(r *Run, fallback T) (T, error) {
	v, found, err := k.Lookup(r)
	if !found {
		return fallback, err
	}
	return v, nil
}

// ValueReader reads the stored values of operations. A value that does not exist is nil.
type ValueReader interface {
	OperationValue(ctx context.Context, id, name string) ([]byte, error)
}

// Read is like Lookup for code that runs outside the operation's steps.
func (k Key[T]) Read(ctx context.Context, from ValueReader, operationID string) (v T, found bool, err error) {
	data, err := from.OperationValue(ctx, operationID, string(k))
	if err != nil {
		return v, false, err
	}
	return k.decode(operationID, data)
}

func (k Key[T]) decode(operationID string, data []byte) (v T, found bool, err error) {
	if len(data) == 0 {
		return v, false, nil
	}
	if err := json.Unmarshal(data, &v); err != nil {
		return v, false, fmt.Errorf("read value %q of operation %s: %w", k, operationID, err)
	}
	return v, true, nil
}

// Set saves the value for later calls of this step and for later steps. The value is stored when Set returns. On
// ErrFenced the step must return, because it has lost the operation.
func (k Key[T]) Set(ctx context.Context, r *Run, v T) error { return r.save(ctx, k.To(v)) }

// Delete removes the value, with the same guarantees as Set.
func (k Key[T]) Delete(ctx context.Context, r *Run) error { return r.save(ctx, k.Cleared()) }

// SetBuffered saves the value together with the pending log lines, within half a second. Use it only for information
// shown to users, never for values that steps depend on.
func (k Key[T]) SetBuffered(r *Run, v T) error {
	values, err := Encode(k.To(v))
	if err != nil {
		return Permanent(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.staged = r.staged.merge(Change{Values: values})
	r.cacheValues(values)
	return nil
}

func (r *Run) save(ctx context.Context, e Edit) error {
	values, err := Encode(e)
	if err != nil {
		return Permanent(err)
	}
	if err := r.write(ctx, Change{Values: values}); err != nil {
		return fmt.Errorf("save value %q: %w", e.key, err)
	}
	return nil
}

// Edit sets or deletes one value of an operation; see Engine.RetryFrom.
type Edit struct {
	key   string
	value any // nil deletes
}

// To returns the edit that sets the value to v.
func (k Key[T]) To(v T) Edit { return Edit{key: string(k), value: v} }

// Cleared returns the edit that deletes the value.
func (k Key[T]) Cleared() Edit { return Edit{key: string(k)} }

// Clear returns the edits that delete the values of keys.
func Clear(keys ...interface{ Cleared() Edit }) []Edit {
	edits := make([]Edit, len(keys))
	for i, k := range keys {
		edits[i] = k.Cleared()
	}
	return edits
}

// Encode returns edits in the form of Change.Values. The last edit of a key wins.
func Encode(edits ...Edit) (map[string][]byte, error) {
	values := map[string][]byte{}
	for _, e := range edits {
		if strings.HasPrefix(e.key, "workflow:") {
			return nil, fmt.Errorf("value %q is reserved by the engine", e.key)
		}
		if e.value == nil {
			values[e.key] = nil
			continue
		}
		data, err := json.Marshal(e.value)
		if err != nil {
			return nil, fmt.Errorf("save value %q: %w", e.key, err)
		}
		values[e.key] = data
	}
	return values, nil
}
