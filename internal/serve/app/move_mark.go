package app

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// MoveMarkFile marks a data directory whose manager is moving, or has moved, to a server. No manager starts on such a directory.
const MoveMarkFile = "moved.json"

// MoveState says how far a move has come.
type MoveState string

const (
	MoveCopying    MoveState = "copying"     // the server cannot have started the manager
	MoveHandedOver MoveState = "handed over" // the server may have started it
	MoveDone       MoveState = "done"        // it has answered at its public name
)

// MoveMark is the content of MoveMarkFile.
type MoveMark struct {
	ID     string    `json:"id"` // of one attempt
	State  MoveState `json:"state"`
	Server string    `json:"server"` // the SSH destination
	URL    string    `json:"url"`
	// Token is an API token that only the copy on the server knows.
	Token     string   `json:"token,omitempty"`
	TokenName string   `json:"tokenName,omitempty"`
	OldURLs   []string `json:"oldURLs,omitempty"` // where the manager answered before
}

// ReadMoveMark returns the mark of a data directory. Its State is empty if there is none.
func ReadMoveMark(dataDir string) (m MoveMark, err error) {
	file := filepath.Join(dataDir, MoveMarkFile)
	if _, statErr := os.Lstat(file); statErr != nil { // if the folder is unusable, opening the database says so
		return m, nil
	}

	text, err := os.ReadFile(file)
	if err != nil || json.Unmarshal(text, &m) != nil || m.State == "" {
		return m, fleet.Errorf(fleet.Refused, "the manager in %s may have moved to a server: cannot read %s", dataDir, file).
			WithHint("make sure that it runs nowhere else, then see \"Move it back\" in docs/getting-started/install-manager.md")
	}
	return m, nil
}

// CheckNotMoved returns an error that says where the manager of a data directory went, or nil if it is still there.
func CheckNotMoved(dataDir string) error {
	m, err := ReadMoveMark(dataDir)
	switch {
	case err != nil || m.State == "":
		return err
	case m.State == MoveDone:
		return fleet.Errorf(fleet.Refused, "the manager in %s has moved to %s and can no longer start here", dataDir, m.Server).
			WithHint("use it at %s. To start a new, empty manager, set DATA_DIR to a new directory", m.URL)
	case m.State == MoveHandedOver:
		return fleet.Errorf(fleet.Refused, "the manager in %s is moving to %s, may already be running there, and can no longer start here", dataDir, m.Server).
			WithHint("finish the move: talos-manager move %s --host %s", m.Server, m.URL)
	}
	return fleet.Errorf(fleet.Refused, "the manager in %s is moving to %s and cannot start here", dataDir, m.Server).
		WithHint("if `talos-manager move` was interrupted, run it again. To keep the manager here, answer no at its prompt")
}
