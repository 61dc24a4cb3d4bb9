package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

const module = "github.com/talos-manager/talos-manager/"

// costlyPackages are left out of a plain make test, so that its first run costs no more CPU time than the first build.
// Most of them link the whole product, which costs several seconds however few of their tests run. To choose them, see
// make bench BENCH=tests.
var costlyPackages = []string{
	"cmd/talos-manager",
	"internal/cli",
	"internal/cli/move",
	"internal/machineconfig/recipe",
	"internal/manage",
	"internal/operation/addons",
	"internal/operation/adopt",
	"internal/operation/cloud",
	"internal/operation/cluster",
	"internal/operation/firewalls",
	"internal/operation/install",
	"internal/operation/node",
	"internal/operation/policy",
	"internal/operation/rails",
	"internal/operation/reconcile",
	"internal/serve/bootconfig",
	"internal/serve/telemetry",
	"internal/serve/web",
	"internal/serve/web/actions",
	"internal/serve/web/installs",
	"internal/serve/web/progress",
	"internal/serve/web/servers",
	"internal/simulator/talosnode",
	"test/acceptance",
}

// keepPrograms are flags of go test that keep the test programs of costly packages, so that later jobs need not link them
// again. The files are named after the last element of the import path, which must be unique.
var keepPrograms = []string{"-o", "bin/tests/", "-ldflags=-s -w"}

func isCostly(importPath string) bool {
	return slices.Contains(costlyPackages, strings.TrimPrefix(importPath, module))
}

// splitPackages returns the import paths of the module's packages.
func splitPackages(ctx context.Context) (quick, costly []string, err error) {
	cmd := exec.CommandContext(ctx, "go", "list", "-e", "-find", "./...")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, nil, fmt.Errorf("go list: %w", err)
	}
	for pkg := range strings.FieldsSeq(string(out)) {
		if isCostly(pkg) {
			costly = append(costly, pkg)
		} else {
			quick = append(quick, pkg)
		}
	}
	return quick, costly, nil
}
