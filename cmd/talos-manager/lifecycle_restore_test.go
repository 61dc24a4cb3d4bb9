package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// useEmptyDatabase kills the manager, and gives it a new data directory and database for its next start.
func (l *lifecycle) useEmptyDatabase() {
	l.manager.kill()
	l.note("serve gets an empty database")
	l.dataDir = l.t.TempDir()
	switch *lifecycleDatabase {
	case "postgres":
		l.databaseURL = storetest.UnmigratedPostgres(l.t).Options.DatabaseURL
	case "sqlite":
	default:
		l.t.Fatalf("unknown database %q, want sqlite or postgres", *lifecycleDatabase)
	}
	l.manager.env = append(l.manager.env, "DATA_DIR="+l.dataDir, "DATABASE_URL="+l.databaseURL)
}

// A backupMethod saves the manager's database to a file, and returns the function that restores it.
type backupMethod func(l *lifecycle, file string) (restore func())

func backupRestore(l *lifecycle, file string) func() {
	l.cli("backup", "create", file)
	return func() { l.cli("backup", "restore", file) }
}

// databaseCopy restores without the manager's knowledge.
func databaseCopy(l *lifecycle, file string) func() {
	if l.databaseURL != "" {
		l.exec("pg_dump", "--format=custom", "--file", file, l.libpqURL())
		return func() { l.exec("pg_restore", "--dbname", l.libpqURL(), file) }
	}
	l.cli("backup", "create", file)
	return func() { l.exec("cp", file, filepath.Join(l.dataDir, "talos-manager.db")) }
}

// libpqURL returns the database's URL without the parameter that only pgx knows.
func (l *lifecycle) libpqURL() string {
	return regexp.MustCompile(`&pool_max_conns=\d+`).ReplaceAllString(l.databaseURL, "")
}

func (c *clusterModel) restoreManagerAtRandom() {
	if !c.hasPoolMember() {
		c.scale(1)
		c.checkInvariants()
	}
	losesPatch := false
	patch := func() { c.patchAndApply(); losesPatch = true }
	meanwhile := pick(c.rand,
		c.scaleAtRandom, c.scaleAtRandom, patch, c.switchFirewall, c.deletePoolMember, func() { c.down() })
	hadFirewall, hasFirewall := c.hasFirewall(), false
	c.restoreManager(pick(c.rand, backupRestore, databaseCopy), func() {
		meanwhile()
		hasFirewall = c.isUp() && c.hasFirewall()
	})
	if c.isUp() && hasFirewall != hadFirewall { // the restore has lost that change
		c.setFirewall(hasFirewall)
	}
	c.resumeClusters()
	if losesPatch { // the drift would block upgrades
		c.change(c.verifySize, "cluster", "apply", c.name, "--yes", "--wait")
	}
	if c.isDown() { // its record is back
		c.remove("down", c.name, "--yes", "--wipe")
	}
}

// restoreAfterRenewal restores records that have a deleted pool member, and lack its running successor.
func (c *clusterModel) restoreAfterRenewal() {
	c.restoreManager(backupRestore, c.deletePoolMember)
	if out, code := c.start(binaryPath(c.t), "down", c.name, "--yes")(); code != 6 || !strings.Contains(out, "orphan adopt") {
		c.t.Fatalf("down exited with %d, want a refusal for the unknown node:\n%s", code, out)
	}
	c.resumeClusters()
}

// restoreAfterScaleDown restores records that want more servers than the user now does, and that lack the firewall.
func (c *clusterModel) restoreAfterScaleDown() {
	c.restoreManager(backupRestore, func() {
		c.scale(c.poolSize - 1)
		c.setFirewall(true)
	})
	c.await(func() error {
		out, _ := c.start(binaryPath(c.t), "server", "create", "--type", serverType, "--location", "fsn1", "--dry-run")()
		if !strings.Contains(out, "could not join") {
			return fmt.Errorf("a server is offered that the firewall would block:\n%s", out)
		}
		return nil
	})
	c.setFirewall(true)
	c.resumeClusters()
}

// restoreManager takes the manager back to a backup that lacks what happened meanwhile.
func (l *lifecycle) restoreManager(backUp backupMethod, meanwhile func()) {
	restore := backUp(l, filepath.Join(l.t.TempDir(), "backup"))
	meanwhile()
	l.settle()
	l.revokeConsent()

	l.useEmptyDatabase()
	restore()
	l.manager.start()
}

func (c *clusterModel) applyOnNewManager() {
	dir := c.t.TempDir()
	c.cli("export", "--to", dir, "--seal", c.recipient)
	c.useEmptyDatabase()
	c.manager.token = ""
	c.manager.start()
	c.cli("apply", "-f", dir, "--yes", "--share-token")
	for _, each := range c.clusters {
		each.inherited = each.isUp()
	}
	if record, err := c.manager.client.Cluster(c.t.Context(), c.name); record.Condition.Code != "runs-already" {
		c.t.Fatalf("before it is adopted, the cluster is %+v, %v", record.Condition, err)
	}
	c.resumeClusters()
}

// resumeClusters follows the manual for a manager whose records are stale. That must buy and delete nothing.
func (l *lifecycle) resumeClusters() {
	l.start(binaryPath(l.t), "server", "sync")() // fails if a project has lost all its servers
	l.linger(3 * time.Minute)
	for _, c := range l.clusters {
		const nothingToAdopt = 4
		if out, code := l.start(binaryPath(l.t), "cluster", "adopt", c.name)(); code != 0 && code != nothingToAdopt {
			l.t.Fatalf("adopt exited with %d:\n%s", code, out)
		}
	}
	for _, c := range l.clusters {
		if c.hasPool {
			c.scale(c.poolSize)
		}
	}
}

// takeOwnership lets the manager delete what its predecessor has created.
func (c *clusterModel) takeOwnership() {
	c.wantExit(6, "--predecessor-stopped", "cluster", "take-ownership", c.name, "--yes")
	c.cli(c.guideCommand("take-ownership prod --predecessor-stopped --wait", "--yes")...)
	c.inherited = false
}
