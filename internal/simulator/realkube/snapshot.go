package realkube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
)

// Snapshot saves an etcd snapshot, and returns its ID for Restore.
func (c *ControlPlane) Snapshot(ctx context.Context) (id int, err error) {
	data, err := c.fetchSnapshot(ctx)
	if err != nil {
		return 0, fmt.Errorf("take an etcd snapshot: %w", err)
	}
	c.snapshots++
	return c.snapshots, os.WriteFile(c.snapshotPath(c.snapshots), data, 0o600)
}

func (c *ControlPlane) snapshotPath(id int) string { return c.path(fmt.Sprintf("snapshot-%d.db", id)) }

// fetchSnapshot uses etcd's JSON gateway, to avoid a dependency on its client.
func (c *ControlPlane) fetchSnapshot(ctx context.Context) (data []byte, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.etcd+"/v3/maintenance/snapshot", nil)
	if err != nil {
		return nil, err
	}
	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	for messages := json.NewDecoder(response.Body); ; {
		var message struct{ Result *struct{ Blob []byte } }
		switch err := messages.Decode(&message); {
		case errors.Is(err, io.EOF):
			return data, nil
		case err != nil:
			return nil, err
		case message.Result == nil:
			return nil, fmt.Errorf("etcd reported an error, with status %s", response.Status)
		}
		data = append(data, message.Result.Blob...)
	}
}

// Restore restarts the servers from a snapshot. As on Talos, resource versions go back too. Stop the controllers first.
func (c *ControlPlane) Restore(ctx context.Context, id int) error {
	if err := errors.Join(c.Stop(), os.RemoveAll(c.path("data"))); err != nil {
		return err
	}
	etcdutl := filepath.Join(c.options.Programs, "etcdutl")
	cmd := exec.CommandContext(ctx, etcdutl, "snapshot", "restore", c.snapshotPath(id), "--data-dir", c.path("data"))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("restore an etcd snapshot: %w\n%s", err, out)
	}
	return c.Restart(ctx)
}
