package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/talos-manager/talos-manager/client"
)

const remoteData = "/var/lib/private/talos-manager"

func TestAManagerMovesWithAllItKnows(t *testing.T) {
	t.Parallel()
	const awkward = "a \"b\" 'c' $HOME `id` \\n \\\n# d"
	key := []string{"SEAL_KEY=" + strings.Repeat("ab", 32) + "," + strings.Repeat("00", 32)} // old backups need the second
	r := newMoveRig(t, key[0], "BASIC_AUTH_PASSWORD="+awkward, "MAIL_SERVER=smtp://ops:mail-secret@127.0.0.1:1", "MAIL_FROM=ops@example.com")
	var err error
	if r.local.client, err = client.New(client.Options{URL: r.local.url, Password: awkward}); err != nil {
		t.Fatal(err)
	}
	r.local.start()
	r.expect(0, "", nil, "context", "add", "laptop", "--url", r.local.url, "--token", r.local.token)
	r.expect(0, "", nil, "cluster", "create", "prod", "--endpoint", "https://127.0.0.1:1")
	r.write(r.dataDir+"/logs/node-1/notes", "a line")
	r.write(r.dataDir+"/images/cached", "an image")
	r.write(r.root+"/etc/talos-manager/env", "# from the package\n")

	t.Log("nothing stops for a move that cannot succeed")
	r.expect(4, "SEAL_KEY", nil, r.moveArgs("root@server")...)
	r.expect(6, "same DATABASE_URL", []string{"DATABASE_URL=postgres://127.0.0.1:1/x"}, r.moveArgs("root@server")...)
	r.expect(3, "not an SSH destination", key, r.moveArgs("-V")...)
	r.expect(8, "Host key verification failed", key, r.moveArgs("root@stranger")...)
	r.expect(7, "sudo without a password", key, r.moveArgs("guest@server")...)
	r.expect(5, "is in use", key, r.moveArgs("root@server", "--listen", r.proxy.Listener.Addr().String())...)
	r.expect(3, "does not run on", key, r.moveArgs("root@server", "--binary", r.dir+"/key.pub")...)
	r.expect(6, "add --yes", key, r.moveArgs("root@server", "--yes=false")...)
	r.write(r.root+remoteData+"/seal.key", "another manager's")
	r.expect(5, "already appears to have a manager", key, r.moveArgs("root@server")...)
	r.remove(r.root + remoteData + "/seal.key")
	r.write(r.root+remoteData+".move-other-1/data/move-id", "other-1")
	r.expect(5, "the move of another data folder", key, r.moveArgs("root@server")...)
	r.remove(r.root + remoteData + ".move-other-1")
	if !r.answersHere() || r.everStartedThere() {
		t.Fatal("a refused move has stopped or started a manager")
	}

	out := r.expect(0, "has moved to "+r.proxy.URL, key, r.moveArgs("root@server")...)
	if r.answersHere() || strings.Contains(out, "mail-secret") {
		t.Errorf("it still answers here, or shows a secret:\n%s", out)
	}
	r.expect(0, "laptop "+r.proxy.URL, nil, "context", "list")
	r.expect(0, "contexts", nil, "cluster", "talosconfig", "prod") // needs the old token, and the key
	there, err := client.New(client.Options{URL: r.proxy.URL, Password: awkward, HTTP: r.proxy.Client()})
	if err != nil {
		t.Fatal(err)
	}
	if tokens, err := there.Tokens(t.Context()); err != nil || len(tokens.Items) != 1 {
		t.Errorf("the password lists the tokens %v, %v", tokens.Items, err)
	}

	for file, want := range map[string]string{
		remoteData + "/logs/node-1/notes":           "a line",
		"/etc/talos-manager/env":                    "# from the package\n",
		"/etc/systemd/system/talos-manager.service": r.read("../../deploy/systemd/talos-manager.service"),
	} {
		if got := r.read(r.root + file); !strings.HasPrefix(got, want) {
			t.Errorf("%s has %q", file, got)
		}
	}
	if env := r.read(r.root + "/etc/talos-manager/env"); !strings.Contains(env, "mail-secret") || !strings.Contains(env, "ROBOT_URL") {
		t.Errorf("settings are lost:\n%s", env)
	}
	if keys := r.read(r.root + remoteData + "/seal.key"); !strings.Contains(keys, strings.Repeat("A", 43)) {
		t.Errorf("the older key is lost:\n%s", keys)
	}
	if recorded := r.read(r.dataDir + "/last-settings.sealed"); recorded == "" || strings.Contains(recorded, "mail-secret") {
		t.Errorf("the recorded settings are %q", recorded)
	}
	if info, err := os.Stat(r.root + "/etc/talos-manager/env"); err != nil || info.Mode().Perm() != 0o600 || r.read(r.root+remoteData+"/images/cached") != "" {
		t.Errorf("others can read the settings, or a cache was copied: %v", err)
	}

	r.expectNoStartHere(6, "has moved to root@server")
	r.expect(0, "has moved", key, r.moveArgs("root@server")...)
	r.expect(5, "change LISTEN from", key, r.moveArgs("root@server", "--listen", "127.0.0.1:1")...)
	r.expect(6, "has moved to root@server", key, r.moveArgs("root@other")...)
	r.remove(r.dataDir + "/moved.json") // earlier releases do not read it
	r.expectNoStartHere(3, "is a directory")
}

// Each attempt gets further than the one before.
func TestAnInterruptedMoveIsFinishedByTheSameCommand(t *testing.T) {
	t.Parallel()
	r := newMoveRig(t)
	r.local.start()
	move := r.moveArgs("root@server", "--binary", r.dir+"/small-program")
	fault := func(text string) []string { return []string{"FAULT=" + text} }
	createConfig := func(name string) {
		if _, err := r.local.client.CreateConfig(t.Context(), client.NewConfig{Name: name}); err != nil {
			t.Fatal(err)
		}
	}
	createConfig("first")

	r.expect(-1, "", fault("receive-program kill-after"), move...)
	if !r.answersHere() {
		t.Fatal("the manager stopped before the program was tried")
	}

	t.Log("killed while the manager stops")
	_ = r.local.process.Process.Signal(syscall.SIGSTOP)
	cmd := r.command(t.Context(), nil, move...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the mark", func() bool { return r.read(r.dataDir+"/moved.json") != "" })
	r.expect(5, "another move", nil, move...)
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	r.local.kill() // its last changes are now in the write-ahead log only
	r.expectNoStartHere(6, "is moving to root@server")

	t.Log("a failure before the handover leaves the manager usable here")
	r.expect(8, "Nothing has moved", fault("receive-data cut"), move...)
	r.expect(1, "Nothing has moved", fault("receive-data interrupt"), move...)
	r.expect(-1, "", fault("receive-data kill-after"), move...)
	r.expectNoStartHere(6, "is moving")
	r.expect(8, "the local manager can run again", nil, r.moveArgs("root@stranger")...)
	r.local.start()
	createConfig("second")

	t.Log("after the handover it only goes forward")
	r.expect(-1, "", fault("start kill-before"), move...)
	r.expectNoStartHere(6, "is moving")
	r.write(r.root+remoteData+"/seal.key", "another manager's")
	r.expect(8, "not empty", nil, move...)
	r.remove(r.root + remoteData + "/seal.key")
	r.write(r.root+"/usr/local/bin/install", "#!/bin/sh\nexit 1") // the data is in place, but not the settings
	r.expect(8, "Repeat the command", nil, move...)
	r.remove(r.root + "/usr/local/bin/install")
	id := r.read(r.root + remoteData + "/move-id")
	r.remove(r.root + remoteData + "/move-id") // as the way back in the manual does
	r.expect(8, "was moved back", nil, move...)
	r.write(r.root+remoteData+"/move-id", id)
	if r.everStartedThere() || r.answersHere() {
		t.Fatal("a manager has started too early")
	}

	r.expect(8, "may be running there", fault("start lose-answer"), move...)
	r.expectNoStartHere(6, "is moving")
	r.write(r.root+"/run/journal", "level=ERROR msg=\"there is no certificate\"\n")
	out := r.expect(8, "is running on root@server, but is not reachable", []string{"SSL_CERT_FILE="}, r.moveArgs("root@server", "--timeout=1s")...)
	if !strings.Contains(out, "there is no certificate") {
		t.Errorf("the server's log is missing:\n%s", out)
	}

	r.expect(5, "change HOST from", nil, r.moveArgs("root@server", "--host", "127.0.0.1:1")...)
	r.expect(0, "has moved", nil, move...)
	if out := r.expect(0, "first", nil, "config", "list"); !strings.Contains(out, "second") { // through a new context
		t.Errorf("an older copy has started:\n%s", out)
	}
	for _, pattern := range []string{remoteData + ".move-*", "/usr/bin/talos-manager.move-*"} {
		if left, _ := filepath.Glob(r.root + pattern); len(left) > 0 {
			t.Errorf("attempts have left %v", left)
		}
	}
}
