package archtest

import (
	"encoding/json"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/talos-manager/talos-manager"

// allowedImports lists the packages of ours that each package may import. Names are relative to internal/, or to the root if
// they start with a slash.
var allowedImports = map[string][]string{
	// nouns
	"internal/fleet":         {},
	"internal/rights":        {"fleet"},
	"internal/verdict":       {"fleet"},
	"internal/firewall":      {"fleet"},
	"internal/field":         {"/client", "fleet"},
	"internal/verb":          {"field", "fleet"},
	"internal/fleetfile":     {"/client", "fleet", "machineconfig/incoming", "yamlnode"},
	"internal/expression":    {"fleet"},
	"internal/condition":     {"fleet", "verb"},
	"internal/yamlnode":      {},
	"internal/wait":          {},
	"internal/agekey":        {"fleet", "machineconfig/incoming"},
	"internal/seal":          {"fleet"},
	"internal/machineconfig": {"fleet", "machineconfig/incoming", "machineconfig/kubeschema", "machineconfig/parse", "machineconfig/schema", "yamlnode"},
	"internal/redact":        {"fleet", "machineconfig/diff", "yamlnode"},
	// subpackages that each cover one aspect of machine configs
	"internal/machineconfig/incoming":   {"fleet", "yamlnode"},
	"internal/machineconfig/kubeschema": {"fleet"},
	"internal/machineconfig/parse":      {"yamlnode"},
	"internal/machineconfig/schema":     {"fleet", "yamlnode"},
	"internal/machineconfig/diff":       {"fleet", "yamlnode"},
	"internal/machineconfig/modernise":  {"fleet", "machineconfig", "machineconfig/parse", "machineconfig/schema", "yamlnode"},
	"internal/machineconfig/recipe":     {"fleet", "yamlnode"},
	"internal/machineconfig/takeover":   {"fleet", "machineconfig", "machineconfig/diff", "yamlnode"},
	// converts the files of other tools
	"internal/fleetfile/foreign": {"fleet", "fleetfile", "machineconfig", "machineconfig/diff", "machineconfig/modernise", "redact", "yamlnode"},
	// engine
	"internal/workflow":              {"fleet", "panics"},
	"internal/workflow/workflowtest": {"fleet", "workflow"},
	// shared by clients of container registries
	"internal/redirect":  {},
	"internal/diskspace": {},
	// shared by programs that own a folder
	"internal/filelock": {},
	// the world: these do not import each other
	"internal/provider":              {"fleet"},
	"internal/provider/robot":        {"fleet", "provider", "wait"},
	"internal/provider/hcloud":       {"fleet", "provider", "wait"},
	"internal/provider/manual":       {"fleet", "provider"},
	"internal/provider/providertest": {"fleet", "provider"},
	"internal/rescue":                {"fleet", "verdict", "yamlnode"},
	"internal/talos":                 {"fleet", "machineconfig/parse"},
	"internal/kube":                  {"fleet", "panics", "yamlnode"},
	"internal/kube/answers":          {},
	"internal/kube/kubetest":         {"simulator/world", "tier", "wait"},
	"internal/imagefactory":          {"fleet", "yamlnode"},
	"internal/backup":                {"agekey", "diskspace", "fleet"},
	"internal/drill":                 {"filelock", "fleet", "machineconfig/parse", "redirect", "wait"},
	"internal/drill/drilltest":       {"tier"},
	"internal/kms":                   {"panics", "seal"},
	"internal/logs":                  {"diskspace", "fleet", "panics"},
	"internal/installer":             {"diskspace", "fleet", "redirect", "yamlnode"},
	"internal/imagecache":            {"diskspace", "fleet", "panics"},
	"internal/mirror":                {"fleet", "redirect"},
	"internal/notify":                {"fleet"},
	"internal/extension":             {"diskspace", "extension/squashfs", "fleet", "redirect", "yamlnode"},
	"internal/extension/squashfs":    {},
	"internal/signon":                {"fleet"},
	"internal/signon/signontest":     {},
	"internal/snapshot":              {"fleet"},
	"internal/sops":                  {"agekey", "fleet", "yamlnode"},
	"internal/store":                 {"fleet", "panics", "provider", "rights", "seal", "wait", "workflow"},
	"internal/store/storetest":       {"fleet", "freeport", "seal", "tier", "store", "wait"},
	// use cases
	"internal/access":            {"/client", "fleet", "rights", "signon", "store", "wait"},
	"internal/audit":             {"/client", "fleet", "panics", "patches", "rights", "store"},
	"internal/patches":           {"fleet", "imagefactory", "machineconfig", "machineconfig/diff", "machineconfig/incoming", "machineconfig/modernise", "machineconfig/recipe", "machineconfig/schema", "panics", "redact", "rights", "store", "yamlnode"},
	"internal/manage":            {"/client", "agekey", "backup", "condition", "expression", "extension", "field", "firewall", "fleet", "fleetfile", "imagefactory", "machineconfig", "machineconfig/diff", "machineconfig/incoming", "machineconfig/recipe", "machineconfig/takeover", "panics", "patches", "provider", "redact", "rights", "sops", "store", "verb"},
	"internal/manage/managetest": {"/client", "app/core", "extension", "fleet", "imagecache", "imagefactory", "installer", "machineconfig", "manage", "notify", "operation", "panics", "patches", "provider", "provider/hcloud", "provider/manual", "provider/robot", "simulator", "simulator/hetzner", "simulator/world", "store", "store/storetest"},
	"internal/operation/etcd":    {"fleet", "kube", "panics", "store", "talos"},
	"internal/operation/rollout": {"expression", "fleet", "kube", "machineconfig/diff", "operation", "operation/etcd", "panics", "store", "verb", "workflow"},
	"internal/operation":         {"firewall", "fleet", "imagefactory", "installer", "kube", "machineconfig", "machineconfig/diff", "operation/etcd", "panics", "patches", "provider", "rights", "store", "talos", "verb", "workflow", "yamlnode"},
	// subpackages with one group of operations each
	"internal/operation/cloud":   {"/client", "fleet", "machineconfig", "manage", "operation", "patches", "provider", "rights", "store", "verb", "workflow"},
	"internal/operation/cluster": {"/client", "backup", "firewall", "fleet", "machineconfig", "machineconfig/takeover", "manage", "operation", "operation/etcd", "panics", "patches", "provider", "snapshot", "store", "talos", "verb", "workflow"},
	"internal/operation/node":    {"fleet", "imagefactory", "installer", "kube", "machineconfig", "machineconfig/diff", "manage", "operation", "operation/etcd", "operation/rollout", "patches", "provider", "rights", "store", "talos", "verb", "workflow"},
	"internal/operation/install": {"fleet", "imagefactory", "installer", "kube", "machineconfig", "operation", "operation/cluster", "operation/etcd", "patches", "provider", "rescue", "rights", "store", "talos", "verb", "verdict", "workflow"},
	"internal/operation/operationtest": {
		"/client", "app/core", "bootconfig", "fleet", "installer", "kube", "machineconfig", "machineconfig/parse",
		"manage", "manage/managetest", "operation", "operation/cloud", "operation/etcd", "operation/install",
		"operation/rollout", "patches", "provider", "provider/hcloud", "provider/manual", "provider/robot", "reconcile",
		"simulator", "simulator/factory", "simulator/hetzner", "simulator/installerimage", "simulator/rescuehost",
		"simulator/world", "store", "store/storetest", "talos", "verb", "wait", "workflow", "workflow/workflowtest",
	},
	"internal/restoretest": {"backup", "drill", "fleet", "manage", "snapshot"},
	"internal/reconcile":   {"condition", "fleet", "kube", "manage", "operation", "operation/cloud", "operation/etcd", "panics", "patches", "provider", "rights", "store", "talos", "verb"},
	// surfaces
	"internal/httpd":          {"fleet", "panics"},
	"internal/api":            {"/client", "access", "audit", "condition", "extension", "field", "fleet", "fleetfile", "httpd", "logs", "machineconfig", "machineconfig/diff", "machineconfig/modernise", "machineconfig/recipe", "machineconfig/schema", "manage", "mirror", "operation", "operation/cloud", "operation/cluster", "operation/etcd", "operation/install", "operation/rollout", "panics", "patches", "reconcile", "redact", "rights", "store", "talos", "verb"},
	"internal/web":            {"access", "fleet", "httpd", "web/actions", "web/backups", "web/clusters", "web/configs", "web/home", "web/installs", "web/operations", "web/orders", "web/page", "web/progress", "web/records", "web/servers", "web/settings"},
	"internal/web/page":       {"/client", "access", "condition", "field", "fleet", "httpd", "machineconfig/diff", "panics", "rights", "store", "verb"},
	"internal/web/progress":   {"condition", "fleet", "operation", "operation/install", "rights", "store", "verb", "web/page"},
	"internal/web/records":    {"/client", "access", "audit", "condition", "field", "fleet", "logs", "machineconfig", "machineconfig/diff", "manage", "mirror", "operation", "operation/cloud", "operation/cluster", "operation/install", "operation/rollout", "panics", "patches", "reconcile", "restoretest", "store", "verb", "web/page"},
	"internal/web/operations": {"/client", "access", "audit", "fleet", "operation", "operation/rollout", "rights", "store", "verb", "web/page", "web/progress", "web/records"},
	"internal/web/configs":    {"/client", "access", "field", "fleet", "machineconfig", "machineconfig/diff", "machineconfig/modernise", "machineconfig/recipe", "machineconfig/schema", "manage", "patches", "rights", "store", "web/page", "web/records"},
	"internal/web/servers":    {"/client", "access", "condition", "field", "fleet", "logs", "manage", "mirror", "operation", "operation/install", "patches", "store", "talos", "web/page", "web/progress", "web/records"},
	"internal/web/actions":    {"/client", "access", "extension", "field", "fleet", "httpd", "machineconfig", "operation", "operation/rollout", "panics", "store", "verb", "web/page", "web/records"},
	"internal/web/clusters":   {"/client", "access", "condition", "field", "firewall", "fleet", "manage", "operation", "operation/cluster", "operation/etcd", "operation/rollout", "patches", "rights", "store", "verb", "web/page", "web/progress", "web/records"},
	"internal/web/backups":    {"access", "agekey", "backup", "fleet", "restoretest", "store", "verb", "web/page", "web/records"},
	"internal/web/settings":   {"/client", "access", "field", "fleet", "machineconfig", "operation/install", "rights", "store", "verb", "web/page", "web/records"},
	"internal/web/installs":   {"/client", "access", "field", "fleet", "manage", "operation", "operation/install", "rights", "store", "verb", "web/page", "web/progress", "web/records"},
	"internal/web/orders":     {"/client", "access", "field", "fleet", "operation/cloud", "rights", "store", "verb", "web/page", "web/records"},
	"internal/web/home":       {"/client", "access", "condition", "fleet", "manage", "panics", "patches", "rights", "store", "web/page", "web/progress", "web/records"},
	"internal/web/webtest":    {"tier"},
	"internal/rails":          {"/client", "fleet", "fleetfile", "imagefactory", "machineconfig", "machineconfig/modernise", "manage", "operation/cluster", "provider", "store"},
	"internal/bootconfig":     {"fleet", "httpd", "panics", "patches", "store"},
	"internal/telemetry":      {"audit", "fleet", "machineconfig", "manage", "store", "verb"},
	"client":                  {},
	// the commands on plain files need no manager, so they use machineconfig directly
	"internal/cli": {"/client", "access", "agekey", "app", "audit", "backup", "demo", "drill", "extension", "field", "filelock", "firewall", "fleet", "fleetfile", "fleetfile/foreign", "machineconfig", "machineconfig/diff", "machineconfig/incoming", "machineconfig/modernise", "machineconfig/recipe", "machineconfig/schema", "move", "rails", "restoretest", "snapshot", "sops", "verb", "wait", "yamlnode"},
	// wiring
	"internal/app": {
		"access", "agekey", "api", "app/core", "audit", "backup", "bootconfig", "filelock", "fleet", "httpd",
		"imagecache", "imagefactory", "installer", "kms", "logs", "manage", "mirror", "notify", "operation", "panics",
		"provider", "provider/hcloud", "provider/manual", "provider/robot", "rails", "restoretest", "rights", "seal",
		"signon", "store", "telemetry", "web", "workflow", "yamlnode",
	},
	"internal/app/core": {"fleet", "manage", "notify", "operation", "operation/cloud", "operation/cluster", "operation/install", "operation/node", "patches", "reconcile", "verb", "workflow"},
	"internal/move":     {"/client", "/deploy", "access", "app", "filelock", "firewall", "fleet", "seal", "store", "verb", "wait"},
	"deploy":            {},
	"internal/demo":     {"/client", "app", "filelock", "fleet", "kube/answers", "simulator", "simulator/hetzner", "simulator/rescuehost", "simulator/world", "verb", "wait", "workflow"},
	"cmd/talos-manager": {"cli"},
	// the simulated world: imports none of the above
	"internal/simulator":                     {"simulator/factory", "simulator/hetzner", "simulator/kubeapi", "simulator/rescuehost", "simulator/talosnode", "simulator/world"},
	"internal/simulator/world":               {},
	"internal/simulator/hetzner":             {"simulator/world"},
	"internal/simulator/installerimage":      {"simulator/world"},
	"internal/simulator/factory":             {"simulator/installerimage", "simulator/world"},
	"internal/simulator/rescuehost":          {"simulator/world"},
	"internal/simulator/kubeapi":             {"simulator/world"},
	"internal/simulator/talosnode":           {"simulator/installerimage", "simulator/talosnode/apid", "simulator/talosnode/host", "simulator/talosnode/resources", "simulator/world"},
	"internal/simulator/talosnode/apid":      {},
	"internal/simulator/talosnode/host":      {"simulator/installerimage", "simulator/world"},
	"internal/simulator/talosnode/resources": {"simulator/world"},
	"internal/simulator/registry":            {},
	"internal/simulator/bucket":              {},
	"internal/simulator/emulated":            {"tier"},
	// a disk image for emulated machines, and the programs in it
	"internal/simulator/emulated/image":             {"simulator/emulated", "simulator/factory", "simulator/world", "tier"},
	"internal/simulator/emulated/image/console":     {},
	"internal/simulator/emulated/image/init":        {"simulator/emulated/image/console"},
	"internal/simulator/emulated/image/maintenance": {"simulator/emulated/image/console", "simulator/talosnode/apid", "simulator/talosnode/resources", "simulator/world"},
	// ends a test whose prerequisite is missing
	"internal/tier":     {},
	"internal/freeport": {},
	"internal/panics":   {},
}

// Components that several areas share belong in packages below the areas.
func TestNoWebAreaImportsAnother(t *testing.T) {
	shared := []string{"web/page", "web/progress", "web/records"}
	for name, may := range allowedImports {
		for _, next := range may {
			if strings.HasPrefix(name, "internal/web/") && strings.HasPrefix(next, "web/") && !slices.Contains(shared, next) {
				t.Errorf("%s must not import %s: move shared components to one of %s", name, next, strings.Join(shared, ", "))
			}
		}
	}
}

func TestImportsFollowTheMap(t *testing.T) {
	cmd := exec.Command("go", "list", "-json=ImportPath,Imports,Doc", module+"/...")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}

	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	seen, imports := map[string]bool{}, map[string][]string{}
	for dec := json.NewDecoder(out); ; {
		var pkg struct {
			ImportPath, Doc string
			Imports         []string
		}
		if err := dec.Decode(&pkg); err == io.EOF {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		name := strings.TrimPrefix(pkg.ImportPath, module+"/")
		if name == "internal/archtest" {
			continue
		}
		seen[name] = true
		may, known := allowedImports[name]
		if !known {
			t.Errorf("%s is not on the map", name)
			continue
		}
		if pkg.Doc == "" {
			t.Errorf("%s has no package comment", name)
		}
		unused := slices.Clone(may)
		for _, imp := range pkg.Imports {
			rel, ours := strings.CutPrefix(imp, module)
			if !ours {
				continue
			}
			imports[name] = append(imports[name], strings.TrimPrefix(rel, "/"))
			if !slices.Contains(may, shortPackageName(rel)) {
				t.Errorf("%s must not import %s", name, shortPackageName(rel))
			}
			unused = slices.DeleteFunc(unused, func(s string) bool { return s == shortPackageName(rel) })
		}
		if len(unused) > 0 {
			t.Errorf("%s does not import %s: remove that from allowedImports", name, strings.Join(unused, ", "))
		}
	}

	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	for name := range allowedImports {
		if !seen[name] {
			t.Errorf("%s is on the map but not in the tree", name)
		}
	}
	if chain := longestImportChain("cmd/talos-manager", imports, map[string][]string{}); len(chain)-1 > maxImportDepth {
		t.Errorf("the import chain has depth %d, the limit is %d:\n%s", len(chain)-1, maxImportDepth, strings.Join(chain, " > "))
	}
}

// maxImportDepth limits the chain of imports below main. A change in its last package can affect all the others.
const maxImportDepth = 14

// longestImportChain returns the longest chain of imports that starts at name. It memoizes results in cache.
func longestImportChain(name string, imports, cache map[string][]string) []string {
	if chain, ok := cache[name]; ok {
		return chain
	}
	var longest []string
	for _, next := range imports[name] {
		if chain := longestImportChain(next, imports, cache); len(chain) > len(longest) {
			longest = chain
		}
	}
	cache[name] = append([]string{name}, longest...)
	return cache[name]
}

func shortPackageName(rel string) string {
	if s, ok := strings.CutPrefix(rel, "/internal/"); ok {
		return s
	}
	return rel
}
