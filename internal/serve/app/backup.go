package app

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Backup describes a backup file and its contents.
type Backup struct {
	File string `json:"file"`
	store.Summary
	// KeyLocation is where the sealing key is. The key is not in the backup, so a stolen backup reveals no secrets.
	KeyLocation string `json:"key"`
	// Recipient is the public key that the whole backup is encrypted to, if any.
	Recipient string `json:"recipient,omitempty"`
	// People and Tokens have access after a restore. Some may have been removed since the backup was made.
	People []string `json:"people,omitempty"`
	Tokens []string `json:"tokens,omitempty"`
	// PausedPools names the node pools that a restore has paused, as CLUSTER/POOL.
	PausedPools []string `json:"pausedPools,omitempty"`
}

// backupNameLayout is a time layout, so backup names sort by age.
const backupNameLayout = "talos-manager-20060102-150405.db"

// BackupName returns the file name for a backup made at now.
func BackupName(now time.Time, s Settings) string {
	if s.BackupRecipient != "" {
		return now.UTC().Format(backupNameLayout) + encryptedSuffix
	}
	return now.UTC().Format(backupNameLayout)
}

const encryptedSuffix = ".age"

// CreateBackup backs up the configured database to file, whether or not a manager is running on it.
func CreateBackup(ctx context.Context, s Settings, file string) (Backup, error) {
	from, err := openBesideManager(ctx, s)
	if err != nil {
		return Backup{}, err
	}
	defer from.Close()
	return writeBackup(ctx, s, from, file)
}

// openBesideManager opens the configured database, which must exist. A manager of any release may be running on it.
func openBesideManager(ctx context.Context, s Settings) (*store.Store, error) {
	if err := checkDatabaseIsHere(s); err != nil {
		return nil, err
	}
	if s.DatabaseURL == "" {
		if _, err := os.Stat(filepath.Join(s.DataDir, store.FileName)); err != nil {
			return nil, fleet.Errorf(fleet.NotFound, "no database found in %s: %w", s.DataDir, err).
				WithHint("set --data-dir to the directory that `talos-manager serve` uses, or DATABASE_URL for Postgres")
		}
	}
	box, err := requireSealKey(s)
	if err != nil {
		return nil, err
	}
	return store.Open(ctx, store.Options{DataDir: s.DataDir, DatabaseURL: s.DatabaseURL, Box: box, SkipMigrations: true})
}

// checkDatabaseIsHere refuses the data directory of a manager that has moved to a server. A move that still copies passes,
// because it takes a backup itself.
func checkDatabaseIsHere(s Settings) error {
	if s.DatabaseURL != "" {
		return nil
	}
	m, err := ReadMoveMark(s.DataDir)
	if err != nil || m.State == "" || m.State == MoveCopying {
		return err
	}
	if m.State != MoveDone {
		return CheckNotMoved(s.DataDir)
	}
	return fleet.Errorf(fleet.Refused, "the manager in %s has moved to %s", s.DataDir, m.Server).
		WithHint("run this command there as root, with --data-dir /var/lib/talos-manager")
}

// writeBackup writes a backup, verifies it, and encrypts it if a recipient is configured.
func writeBackup(ctx context.Context, s Settings, from *store.Store, file string) (Backup, error) {
	if s.BackupRecipient == "" {
		if err := from.BackUpDatabase(ctx, file); err != nil {
			return Backup{}, err
		}
		return CheckBackup(ctx, s, file)
	}
	if _, err := os.Lstat(file); err == nil {
		return Backup{}, fleet.Errorf(fleet.Conflict, "%s already exists", file).WithHint("choose another name")
	}
	tmpDir, err := store.NewScratchDir(s.scratchDir())
	if err != nil {
		return Backup{}, fleet.Errorf(fleet.Invalid, "write the backup %s: %w", file, err)
	}
	defer os.RemoveAll(tmpDir)
	plain := filepath.Join(tmpDir, store.ScratchFile)
	if err := from.BackUpDatabase(ctx, plain); err != nil {
		return Backup{}, err
	}
	b, err := CheckBackup(ctx, s, plain)
	if err != nil {
		return b, err
	}
	b.File, b.Recipient = file, s.BackupRecipient
	return b, encryptFile(plain, file, s.BackupRecipient)
}

// scratchDir returns the directory for a backup that is not encrypted yet. The backup directory is unsuitable, because it may be
// copied elsewhere at any time.
func (s Settings) scratchDir() string {
	if info, err := os.Stat(s.DataDir); err != nil || !info.IsDir() { // with Postgres, a command needs no data directory
		return os.TempDir()
	}
	return s.DataDir
}

// encryptFile encrypts a file to recipient. The result only appears under its name once it is complete and synced.
func encryptFile(from, to, recipient string) error {
	fail := func(err error) error {
		return fleet.Errorf(fleet.Unavailable, "encrypt the backup %s: %w", to, err).WithHint("check free disk space and permissions")
	}
	in, err := os.Open(from)
	if err != nil {
		return fail(err)
	}
	defer in.Close()
	tmpDir, err := store.NewScratchDir(filepath.Dir(to))
	if err != nil {
		return fail(err)
	}
	defer os.RemoveAll(tmpDir)
	part := filepath.Join(tmpDir, "sealed")
	out, err := os.OpenFile(part, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fail(err)
	}
	sealed, err := backup.Encrypt(out, recipient)
	if err == nil {
		_, err = io.Copy(sealed, in)
		err = errors.Join(err, sealed.Close(), out.Sync())
	}
	if err = errors.Join(err, out.Close()); err != nil {
		return fail(err)
	}
	if err := os.Link(part, to); err != nil { // unlike a rename, this fails if the file exists by now
		return fail(err)
	}
	return nil
}

// CheckBackup verifies that a backup is readable and that the configured key opens it.
func CheckBackup(ctx context.Context, s Settings, file string) (Backup, error) {
	b := Backup{File: file, KeyLocation: sealKeyLocation(s)}
	err := withBackupCopy(ctx, s, file, func(from *store.Store) (err error) {
		b.Summary, err = from.CheckIntegrity(ctx)
		return err
	})
	return b, err
}

// RestoreBackup restores a backup into the configured database, which must be empty.
func RestoreBackup(ctx context.Context, s Settings, file string) (Backup, error) {
	b := Backup{File: file, KeyLocation: sealKeyLocation(s)}
	if err := checkDatabaseIsHere(s); err != nil {
		return b, err
	}
	err := withBackupCopy(ctx, s, file, func(from *store.Store) (err error) {
		if b.Summary, err = from.CheckIntegrity(ctx); err != nil {
			return err
		}
		if b.People, b.Tokens, err = listAccess(ctx, from); err != nil {
			return err
		}
		if b.PausedPools, err = listPools(ctx, from); err != nil {
			return err
		}
		box, err := requireSealKey(s)
		if err != nil {
			return err
		}
		to, err := store.Open(ctx, store.Options{DataDir: s.DataDir, DatabaseURL: s.DatabaseURL, Box: box, Exclusive: true, RequireEmpty: true})
		if err != nil {
			return err
		}
		return errors.Join(restoreStore(ctx, s, to, from), to.Close())
	})
	return b, err
}

func listPools(ctx context.Context, s *store.Store) (names []string, err error) {
	groups, err := s.WorkerGroups(ctx, "")
	for _, g := range groups {
		c, err := s.Cluster(ctx, g.ClusterID)
		if err != nil {
			return nil, err
		}
		names = append(names, c.Name+"/"+g.Name)
	}
	return names, err
}

func restoreStore(ctx context.Context, s Settings, to, from *store.Store) error {
	if err := to.Restore(ctx, from); err != nil {
		return err
	}
	identity, err := to.Identity(ctx)
	if err != nil {
		return err
	}
	if s.hasSealKeyFile() && s.SealKeyFile == "" {
		store.ChownToDirOwner(sealKeyLocation(s)) // the user has copied it there
	}
	if err := writeMarker(s, identity); err != nil && s.DatabaseURL == "" { // with Postgres, the directory need not exist
		return fleet.Errorf(fleet.Unavailable, "restored the backup, but could not record it in the data directory: %w", err)
	}
	return nil
}

// listDailyBackups returns the automatic backups in dir, oldest first.
func listDailyBackups(dir string) []string {
	if dir == "" {
		return nil
	}
	var files []string
	for _, suffix := range []string{"", encryptedSuffix} {
		matches, err := filepath.Glob(filepath.Join(dir, "talos-manager-????????-??????.db"+suffix))
		if err != nil { // the directory's name contains glob characters
			return nil
		}
		files = append(files, matches...)
	}
	slices.Sort(files)
	return files
}

// withBackupCopy opens a temporary copy of a backup and calls fn with it. Opening migrates an older schema, which must not
// change the original.
func withBackupCopy(ctx context.Context, s Settings, file string, fn func(*store.Store) error) error {
	box, err := requireSealKey(s)
	if err != nil {
		return err
	}
	tmpDir, err := store.NewScratchDir(os.TempDir())
	if err != nil {
		return fleet.Errorf(fleet.Unavailable, "open the backup %s: %w", file, err)
	}
	defer os.RemoveAll(tmpDir)
	if err := copyDecryptedBackup(s, file, filepath.Join(tmpDir, store.FileName)); err != nil {
		return err
	}
	from, err := store.Open(ctx, store.Options{DataDir: tmpDir, Box: box})
	if err != nil {
		return fleet.Errorf(fleet.KindOf(err), "open the backup %s: %w", file, err)
	}
	defer from.Close()
	return fn(from)
}

func copyDecryptedBackup(s Settings, from, to string) error {
	in := s.Stdin
	if from != "-" {
		file, err := os.Open(from)
		if err != nil {
			return fleet.Errorf(fleet.NotFound, "read the backup: %w", err)
		}
		defer file.Close()
		in = file
	}
	var plain io.Reader = bufio.NewReader(in)
	var err error
	if head, _ := plain.(*bufio.Reader).Peek(16); backup.IsEncrypted(head) {
		if len(s.BackupIdentity) == 0 {
			return fleet.Errorf(fleet.Invalid, "%s is encrypted", from).WithHint("pass the recipient's private key: --identity FILE")
		}
		if plain, err = backup.Decrypt(plain, s.BackupIdentity); err != nil {
			return err
		}
	}
	head := make([]byte, 16)
	if _, err := io.ReadFull(plain, head); err != nil || string(head) != "SQLite format 3\x00" {
		return fleet.Errorf(fleet.Invalid, "%s is not a talos-manager backup", from).WithHint("create one with `talos-manager backup create`")
	}
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = out.Write(head)
	if err == nil {
		_, err = io.Copy(out, plain)
	}
	if err = errors.Join(err, out.Close()); err != nil {
		return fleet.Errorf(fleet.Unavailable, "copy the backup %s: %w", from, err).WithHint("free up space in %s", filepath.Dir(to))
	}
	return nil
}

// backupCheckInterval is how often runBackups checks whether a backup is due. It is also the tolerated clock skew.
const backupCheckInterval = 10 * time.Minute

// runBackups makes a daily backup and prunes old ones until ctx is done. It also removes scratch files that crashed processes left behind.
func (a *App) runBackups(ctx context.Context) {
	for {
		for _, folder := range []string{a.Settings.scratchDir(), os.TempDir(), a.Settings.BackupDir} {
			if err := store.RemoveAbandonedScratchDirs(folder); err != nil && folder != "" {
				a.log.Warn("cannot clean up an incomplete backup", "error", err)
			}
		}
		if a.Settings.BackupDir != "" {
			if err := a.backUpIfDue(ctx, time.Now()); err != nil && ctx.Err() == nil {
				a.log.Error("backup failed", "error", err, "hint", fleet.HintOf(err))
			}
		}
		if !wait.Sleep(ctx, backupCheckInterval) {
			return
		}
	}
}

// parseBackupTime returns the time in a backup's file name.
func parseBackupTime(file string) (time.Time, error) {
	return time.Parse(backupNameLayout, strings.TrimSuffix(filepath.Base(file), encryptedSuffix))
}

func (a *App) backUpIfDue(ctx context.Context, now time.Time) error {
	dir := a.Settings.BackupDir
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fleet.Errorf(fleet.Invalid, "setting backup-dir (BACKUP_DIR): %w", err)
	}
	// Ignore backups dated in the future, made while the clock was wrong. They must neither suppress new backups nor displace others.
	files := slices.DeleteFunc(listDailyBackups(dir), func(f string) bool {
		createdAt, err := parseBackupTime(f)
		return err != nil || createdAt.After(now.Add(backupCheckInterval))
	})
	if len(files) > 0 {
		if last, err := parseBackupTime(files[len(files)-1]); err == nil && now.Sub(last) < 24*time.Hour {
			return nil
		}
	}

	// Do not back up an empty database. Another replica that starts on it may be unable to open the backup, and would conclude
	// that it has the wrong database.
	if identity, err := a.Store.Identity(ctx); err != nil || identity.Empty() {
		return err
	}

	file := filepath.Join(dir, BackupName(now, a.Settings))
	if a.Settings.BackupRecipient != "" {
		if _, err := writeBackup(ctx, a.Settings, a.Store, file); err != nil {
			return err
		}
	} else if err := a.Store.BackUpDatabase(ctx, file); err != nil {
		return err
	}
	a.log.Info("backup created", "file", file)
	files = slices.DeleteFunc(files, func(f string) bool { return f == file })
	for len(files) >= a.Settings.BackupKeep { // only now that the new backup exists
		if err := os.Remove(files[0]); err != nil {
			return fleet.Errorf(fleet.Unavailable, "remove an old backup: %w", err)
		}
		files = files[1:]
	}

	return nil
}
