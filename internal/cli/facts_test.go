package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func TestAnInstallOnADiskWithoutANameIsShown(t *testing.T) {
	var out strings.Builder
	table := term.NewTable(&out)
	table.Now = time.Now()
	writeFacts(table, client.Server{Installed: &client.Installed{Cluster: "prod", At: table.Now}})
	if err := table.Flush(); err != nil || !strings.Contains(out.String(), "on a disk without a serial number, for cluster prod") {
		t.Errorf("%s, %v", out.String(), err)
	}
}
