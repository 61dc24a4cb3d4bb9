package workflow

import (
	"encoding/json"
	"time"
)

// StepStateKey names the value in which the engine stores the state of the current step.
const StepStateKey = "workflow:memo"

// WaitingSince decodes that value and returns when the step's current wait began, or the zero time.
func WaitingSince(value []byte) time.Time {
	var state stepState
	if len(value) == 0 || json.Unmarshal(value, &state) != nil {
		return time.Time{}
	}
	return state.WaitingSince
}
