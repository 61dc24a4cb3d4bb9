package machineconfig

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/role"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
)

// TalosContext describes one context of a talosconfig.
type TalosContext struct {
	IsTalosconfig bool // the input parsed, even if it is unusable
	Context       string
	Addresses     []string // endpoints, then nodes, as written
	Config        []byte   // a talosconfig with only this context
}

// controlPlaneConfigHint names the alternative to an unusable talosconfig.
const controlPlaneConfigHint = "also pass a control plane's machine config: --secrets @controlplane.yaml"

// ParseAdminContext parses one context of a talosconfig and checks that it may read the cluster's secrets, which takes an
// os:admin certificate. An empty context selects the default of talosctl.
func ParseAdminContext(raw []byte, context string, now time.Time) (tc TalosContext, err error) {
	text := incoming.ExtractTalosconfig(raw)
	if err := explainLimit(yamlnode.Check(string(text), yamlnode.File)); err != nil {
		return tc, err
	}
	c, err := config.FromBytes(text)
	if err != nil || len(c.Contexts) == 0 {
		return tc, incoming.NotTalosconfigError(raw)
	}
	tc.IsTalosconfig = true
	names := slices.Sorted(maps.Keys(c.Contexts))
	if tc.Context = context; context == "" {
		if tc.Context = c.Context; len(names) == 1 {
			tc.Context = names[0]
		}
	}
	selected := c.Contexts[tc.Context]
	if selected == nil {
		return tc, fleet.Errorf(fleet.Invalid, "the talosconfig has no context %q", tc.Context).WithHint("choose one with --talos-context: it has %s", strings.Join(names, ", "))
	}

	tc.Addresses = lists.Union(tc.Addresses, slices.Concat(selected.Endpoints, selected.Nodes))
	if err := checkCanReadSecrets(tc.Context, selected, now); err != nil {
		return tc, err
	}
	tc.Config, err = (&config.Config{Context: tc.Context, Contexts: map[string]*config.Context{tc.Context: selected}}).Bytes()
	return tc, err
}

// checkCanReadSecrets rejects a context whose certificate has expired or may not read machine configs.
func checkCanReadSecrets(name string, c *config.Context, now time.Time) error {
	if c.Auth.SideroV1 != nil {
		return fleet.Errorf(fleet.Refused, "talosconfig context %s points to Omni, which does not expose secrets", name).
			WithHint("if it was imported into Omni, omnictl kept the machine configs in an archive: %s. Omni does not export secrets of clusters that it created", controlPlaneConfigHint)
	}
	text, _ := base64.StdEncoding.DecodeString(c.Crt)
	block, _ := pem.Decode(text)
	if block == nil {
		return fleet.Errorf(fleet.Invalid, "talosconfig context %s has no client certificate", name).WithHint("%s", controlPlaneConfigHint)
	}
	crt, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return fleet.Errorf(fleet.Invalid, "talosconfig context %s has an invalid client certificate", name).WithHint("%s", controlPlaneConfigHint)
	}

	switch roles := crt.Subject.Organization; {
	case now.After(crt.NotAfter):
		return fleet.Errorf(fleet.Refused, "the client certificate of context %s expired on %s", name, crt.NotAfter.UTC().Format(time.DateOnly)).
			WithHint("%s. The manager uses it to issue a new certificate", controlPlaneConfigHint)
	case !slices.Contains(roles, string(role.Admin)):
		return fleet.Errorf(fleet.Refused, "the client certificate of context %s has the role %s, which cannot read cluster secrets", name, strings.Join(roles, ", ")).
			WithHint("use one with the role %s, or %s", role.Admin, controlPlaneConfigHint)
	}
	return nil
}
