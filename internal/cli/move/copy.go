package move

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/talos-manager/talos-manager/deploy"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/seal"
)

// dataCopy is everything that goes to the server, except the program.
type dataCopy struct {
	scratch  string            // directory with the copy of the database
	texts    map[string]string // small files, by their name in the archive
	files    map[string]string // paths of the others, by their name in the archive
	size     int64             // of files
	dbSize   int64
	summary  store.Summary
	token    string
	oldURLs  []string
	settings []string // names of the settings that move along
	warnings []string
}

func (c *dataCopy) remove() { _ = os.RemoveAll(c.scratch) } // later backups remove what is left

// takeCopy copies the manager's database and checks that it can move. The caller must remove the copy.
func (m *Move) takeCopy(ctx context.Context, p *Plan) (c *dataCopy, err error) {
	last, box, err := app.LastSettings(m.Local)
	if err != nil {
		return nil, err
	}
	c = &dataCopy{texts: map[string]string{"unit": deploy.Unit, "data/seal.key": box.KeyFile()}, files: map[string]string{}, oldURLs: oldURLs(last)}
	if err := c.addSettings(last, p); err != nil {
		return nil, err
	}
	if err := c.addFolder(m.folder, last); err != nil {
		return nil, err
	}

	if c.scratch, err = store.NewScratchDir(string(m.folder)); err != nil {
		return nil, err
	}
	if err := m.addDatabase(ctx, c, box, last, p); err != nil {
		c.remove()
		return nil, err
	}
	return c, nil
}

// addFolder adds the password and the node logs. Caches stay behind.
func (c *dataCopy) addFolder(f folder, last map[string]string) error {
	if last["BASIC_AUTH_PASSWORD"] == "" && f.has("password") {
		if err := c.addFile("data/password", f.path("password")); err != nil {
			return err
		}
	}

	return fs.WalkDir(os.DirFS(f.path("logs")), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			err = c.addFile("data/logs/"+name, filepath.Join(f.path("logs"), name))
		}
		if errors.Is(err, fs.ErrNotExist) { // there are no logs, or the running manager has just deleted old ones
			return nil
		}
		return err
	})
}

func (c *dataCopy) addFile(name, path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	c.files[name] = path
	c.size += info.Size()
	return nil
}

// addDatabase adds a verified backup, with an API token that the original does not know.
func (m *Move) addDatabase(ctx context.Context, c *dataCopy, box *seal.Box, last map[string]string, p *Plan) error {
	file := filepath.Join(c.scratch, store.FileName)
	local := m.Local
	local.BackupRecipient = ""
	b, err := app.CreateBackup(ctx, local, file)
	if err != nil {
		return err
	}
	c.summary = b.Summary

	s, err := store.Open(ctx, store.Options{DataDir: c.scratch, Box: box})
	if err != nil {
		return err
	}
	err = c.checkRecords(ctx, s, last, p)
	if err == nil {
		c.token, err = m.recordMove(ctx, s)
	}
	if err := errors.Join(err, s.Close()); err != nil {
		return err
	}

	before := c.size
	err = c.addFile("backup.db", file)
	c.dbSize = c.size - before
	return err
}

// recordMove writes the move's event and API token to the copy.
func (m *Move) recordMove(ctx context.Context, s *store.Store) (token string, err error) {
	a, err := access.New(ctx, s, fleet.NewID(), "") // the password plays no part
	if err != nil {
		return "", err
	}
	if _, token, err = a.NewToken(ctx, "admin", m.TokenName, time.Time{}); err != nil {
		return "", err
	}
	return token, s.Audit(ctx, "admin", "manager.move", "settings", "", "moved the manager to "+m.url)
}

// sendCopy streams the copy to the server, which verifies it.
func (m *Move) sendCopy(ctx context.Context, c *dataCopy) error {
	r, w := io.Pipe()
	written := make(chan error)
	go func() {
		err := c.writeArchive(w)
		w.CloseWithError(err)
		written <- err
	}()

	_, err := m.server.run(ctx, "receive-data", m.Mark.ID, r)
	r.Close()
	if writeErr := <-written; writeErr != nil && (err == nil || !errors.Is(writeErr, io.ErrClosedPipe)) {
		return fmt.Errorf("send the manager's data: %w", writeErr)
	}
	return err
}

func (c *dataCopy) writeArchive(to io.Writer) error {
	w := tar.NewWriter(to)
	for name, text := range c.texts {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(text)), ModTime: time.Now()}); err != nil {
			return err
		}
		if _, err := io.WriteString(w, text); err != nil {
			return err
		}
	}
	for name, path := range c.files {
		if err := archiveFile(w, name, path); err != nil {
			return err
		}
	}
	return w.Close()
}

func archiveFile(w *tar.Writer, name, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}

	if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: info.Size(), ModTime: info.ModTime()}); err != nil {
		return err
	}
	_, err = io.Copy(w, f)
	return err
}
