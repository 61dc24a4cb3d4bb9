package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
)

func TestAnInstallOnADiskWithoutANameIsShown(t *testing.T) {
	var out strings.Builder
	table := &table{w: newTableWriter(&out), now: time.Now()}
	writeFacts(table, client.Server{Installed: &client.Installed{Cluster: "prod", At: table.now}})
	if err := table.w.Flush(); err != nil || !strings.Contains(out.String(), "on a disk without a serial number, for cluster prod") {
		t.Errorf("%s, %v", out.String(), err)
	}
}
