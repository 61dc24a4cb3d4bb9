package backup

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/agekey"
	"github.com/talos-manager/talos-manager/internal/simulator/bucket"
)

func tempFileWith(t *testing.T, text string) (*os.File, int64) {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "backup"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	n, err := file.WriteString(text)
	if err != nil {
		t.Fatal(err)
	}
	return file, int64(n)
}

// A folder and S3 storage behave the same.
func TestDestinationsStoreOpenAndRemoveFiles(t *testing.T) {
	t.Parallel()
	mem := s3mem.New()
	server := httptest.NewServer(gofakes3.New(mem).Server())
	t.Cleanup(server.Close)
	if err := mem.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	long := strings.Repeat("0123456789abcdef", 2<<20) // more than one part
	for _, to := range []string{filepath.Join(t.TempDir(), "new", "folder"), server.URL + "/backups/prod"} {
		plan := fleet.BackupPlan{Destination: to, KeyID: "id", Secret: "secret", Region: "eu"}
		place, err := OpenDestination(plan)
		if err == nil {
			err = PrepareDestination(plan)
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range []string{long, "another one of the same name"} {
			file, size := tempFileWith(t, text)
			if err := place.Put(t.Context(), "a.tar.age", file, size); err != nil {
				t.Fatalf("%s: %v", to, err)
			}
			from, long, err := place.Open(t.Context(), "a.tar.age")
			if err != nil || long != size {
				t.Fatalf("%s: it has %d bytes, %v", to, long, err)
			}
			got, err := io.ReadAll(from)
			if err != nil || string(got) != text {
				t.Errorf("%s: it gives %d bytes of %d back: %v", to, len(got), len(text), err)
			}
			from.Close()
			for prefix, want := range map[string]map[string]int64{"a": {"a.tar.age": size}, "b": {}} {
				if got, err := place.List(t.Context(), prefix); err != nil || !maps.Equal(got, want) {
					t.Errorf("%s: List(%q) = %v, %v", to, prefix, got, err)
				}
			}
		}
		for range 2 {
			if err := place.Remove(t.Context(), "a.tar.age"); err != nil {
				t.Errorf("%s: %v", to, err)
			}
		}
		if _, _, err := place.Open(t.Context(), "a.tar.age"); fleet.KindOf(err) != fleet.NotFound {
			t.Errorf("%s: what was removed is answered with %v", to, err)
		}
	}
}

func TestDestinationErrorsExplainTheCause(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(gofakes3.New(s3mem.New()).Server())
	t.Cleanup(server.Close)
	strict := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "<Error><Code>InvalidRequest</Code><Message>no</Message></Error>", http.StatusBadRequest)
	}))
	t.Cleanup(strict.Close)
	blocked, unmounted := filepath.Join(t.TempDir(), "file"), t.TempDir()
	if err := os.WriteFile(blocked, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for to, hint := range map[string]string{
		server.URL + "/nowhere": "create the bucket", strict.URL + "/backups": "rejected the request",
		blocked: "check the directory", unmounted: "check that its disk is mounted", "http://127.0.0.1:1/x": "can reach the storage", "/dev/full": "check the directory",
	} {
		place, err := OpenDestination(fleet.BackupPlan{Destination: to, KeyID: "id", Secret: "secret", Region: "eu"})
		if err != nil {
			t.Fatal(err)
		}
		file, size := tempFileWith(t, "text")
		if err := place.Put(t.Context(), "a", file, size); err == nil || !strings.Contains(fleet.HintOf(err), hint) {
			t.Errorf("%s: %v; %s", to, err, fleet.HintOf(err))
		}
	}
}

func TestABackupOpensForItsRecipientAlone(t *testing.T) {
	t.Parallel()
	who, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	other, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	var sealed bytes.Buffer
	files := []File{{"secrets.yaml", 6, strings.NewReader("secret")}, {"etcd.db", 4, strings.NewReader("data")}}
	if err := WriteArchive(&sealed, who.Recipient().String(), time.Now(), files); err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(sealed.Bytes(), []byte("secret")) {
		t.Error("it can be read without a key")
	}
	read := func(text []byte, key string) (all string, err error) {
		err = ReadArchive(bytes.NewReader(text), []byte(key), func(f File) error {
			data, err := io.ReadAll(f.Data)
			all += fmt.Sprintf("%s=%s ", f.Name, data)
			return err
		})
		return all, err
	}
	all, err := read(sealed.Bytes(), "# created: today\r\n"+who.String()+"\r\n")
	if err != nil || all != "secrets.yaml=secret etcd.db=data " {
		t.Errorf("it has %q, %v", all, err)
	}
	for what, err := range map[string]error{
		"cannot decrypt":               func() error { _, err := read(sealed.Bytes(), other.String()); return err }(),
		"is incomplete":                func() error { _, err := read(sealed.Bytes()[:sealed.Len()-20], who.String()); return err }(),
		"not an age or SSH secret key": func() error { _, err := read(sealed.Bytes(), who.Recipient().String()); return err }(),
		"recipient's secret key":       func() error { _, err := agekey.ParseRecipient(who.String()); return err }(),
	} {
		if err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("it does not say %q: %v", what, err)
		}
	}
}

func TestALockedBucketTakesFilesOfAnySize(t *testing.T) {
	t.Parallel()
	locked, err := bucket.New()
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(locked)
	t.Cleanup(server.Close)
	place, err := OpenDestination(fleet.BackupPlan{Destination: server.URL + "/" + bucket.Name, KeyID: "id", Secret: "secret", Region: "eu"})
	if err != nil {
		t.Fatal(err)
	}

	for _, size := range []int{10, partSize + 10} {
		file, want := tempFileWith(t, strings.Repeat("x", size))
		if err := place.Put(t.Context(), "a", file, want); err != nil {
			t.Errorf("%d bytes: %v", size, err)
			continue
		}
		from, got, err := place.Open(t.Context(), "a")
		if err != nil || got != want {
			t.Fatalf("%d of %d bytes are there, %v", got, want, err)
		}
		from.Close()
		if err := place.Remove(t.Context(), "a"); err != nil {
			t.Error(err)
		}
	}
}

func TestAKeyIsReadAsPeopleSaveIt(t *testing.T) {
	secret, recipient, err := GenerateKey()
	if err != nil {
		t.Fatal(err)
	}
	var archive bytes.Buffer
	if err := WriteArchive(&archive, recipient, time.Now(), nil); err != nil {
		t.Fatal(err)
	}
	file := string(FormatKeyFile("prod", secret))
	for why, text := range map[string]string{
		"as downloaded":       file,
		"by Notepad":          "\ufeff" + strings.ReplaceAll(file, "\n", "\r\n"),
		"by PowerShell":       "\xff\xfe" + strings.Join(strings.Split(file, ""), "\x00") + "\x00",
		"in a one-line field": strings.ReplaceAll(file, "\n", " "),
		"quoted and indented": "\u00a0 “" + secret + "”\t",
		"as rich text":        `{\rtf1\ansi \f0 ` + secret + `\` + "\n}",
		"in lower case":       strings.ToLower(secret),
	} {
		if _, err := Decrypt(bytes.NewReader(archive.Bytes()), []byte(text)); err != nil {
			t.Errorf("%s: %v", why, err)
		}
	}
	for text, want := range map[string]string{secret[:60]: "incomplete", secret[4:]: "not an age or SSH secret key", recipient: "not an age or SSH secret key"} {
		if err := CheckKey([]byte(text)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), secret[20:40]) {
			t.Errorf("want an error with %q that does not quote the key, got %v", want, err)
		}
	}
}
