package foreign

import (
	"cmp"
	"crypto/sha1"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// state holds the instances of a Terraform state that describe Talos clusters.
type state struct {
	*importer
	configs    []instance // data sources talos_machine_configuration
	applies    []instance // talos_machine_configuration_apply and talos_machine
	servers    []instance // hcloud_server
	schematics []instance // talos_image_factory_schematic
}

// instance is one instance of a resource. Its node holds the attributes.
type instance struct {
	*node
	kind, name string // of the resource
	index      string // key of for_each or count, or ""
}

func (i instance) String() string {
	if i.index == "" {
		return i.kind + "." + i.name
	}
	return i.kind + "." + i.name + "[" + i.index + "]"
}

// hasKey reports whether key is the instance's key of for_each. The numbers of count identify nothing.
func (i instance) hasKey(key string) bool {
	return i.index == key && strings.Trim(key, "0123456789") != ""
}

// load reads a state, and reports the resources that have no counterpart.
func (s *state) load(path string) error {
	root, err := s.parseState(path)
	if err != nil {
		return err
	}

	wanted := map[string]*[]instance{
		"data talos_machine_configuration":          &s.configs,
		"managed talos_machine_configuration_apply": &s.applies,
		"managed talos_machine":                     &s.applies,
		"managed hcloud_server":                     &s.servers,
		"data hcloud_server":                        &s.servers,
		"managed talos_image_factory_schematic":     &s.schematics,
	}
	seen := map[string]bool{"talos_machine_secrets": true} // each data source has a copy
	for _, resource := range root.lookup("resources").items() {
		mode, kind := resource.value("mode"), resource.value("type")
		list := wanted[mode+" "+kind]
		if list == nil && mode == "managed" && !seen[kind] {
			resource.skip("resources of type %s: still managed by Terraform", kind)
			seen[kind] = true
		}
		for _, i := range resource.lookup("instances").items() {
			if list != nil && i.value("deposed") == "" && i.lookup("attributes") != nil {
				*list = append(*list, instance{i.lookup("attributes"), kind, resource.value("name"), i.value("index_key")})
			}
		}
	}
	if len(s.configs) == 0 {
		return fleet.Errorf(fleet.Invalid, "%s has no data source talos_machine_configuration; ephemeral resources are not in a state", root.at.File).
			WithHint("read the machine configs from the running nodes: %s", fleet.Command("cluster adopt", fleet.NamePlaceholder, "--talosconfig", "FILE"))
	}
	return nil
}

// stateError returns an error that says how to get a readable state.
func stateError(file, problem string) error {
	return fleet.Errorf(fleet.Invalid, "%s %s", file, problem).
		WithHint("in the Terraform directory, pipe `terraform state pull` or `tofu state pull` into `%s`", fleet.Command("import terraform", "-"))
}

func (s *state) readState(path string) (file, text string, err error) {
	if path == "-" {
		raw, err := io.ReadAll(s.Stdin)
		decoded, decodeErr := fleetfile.Decode("stdin", raw)
		return "stdin", decoded.Text, cmp.Or(err, decodeErr)
	}
	if err := s.findMain(path, "terraform.tfstate"); err != nil {
		if sources, _ := filepath.Glob(filepath.Join(path, "*.tf")); len(sources) > 0 {
			err = stateError(path, "has no terraform.tfstate, and the import does not read HCL")
		}
		return "", "", err
	}
	f, err := s.read(s.main)
	return s.main, f.text, err
}

// parseState returns the root of a state. Its errors say what the file is instead.
func (s *state) parseState(path string) (*node, error) {
	file, text, err := s.readState(path)
	if err != nil {
		return nil, err
	}

	var head struct {
		Version   int        `json:"version"`
		Encrypted string     `json:"encrypted_data"`
		Resources []struct{} `json:"resources"`
	}
	var problem string
	switch err := json.Unmarshal([]byte(text), &head); {
	case strings.TrimSpace(text) == "":
		problem = "is empty; the state may be in a remote backend"
	case slices.Contains([]string{".tf", ".tofu", ".tfvars", ".hcl"}, filepath.Ext(file)):
		problem = "is HCL, and the import reads only the state"
	case err != nil:
		problem = "is not a state file: invalid or truncated JSON"
	case head.Encrypted != "":
		problem = "is encrypted by OpenTofu"
	case head.Version == 0:
		problem = "is not a state file; terraform show and terraform output use a different format"
	case head.Version != 4:
		problem = "is not a version 4 state file (Terraform 0.12 and later)"
	case len(head.Resources) == 0:
		problem = "has no resources: nothing was applied in this workspace, or everything was destroyed"
	}
	if problem != "" {
		return nil, stateError(file, problem)
	}

	docs, err := s.parse(file, yamlnode.JSONPrefix+text)
	if err != nil {
		return nil, err
	}
	return docs[0], nil
}

// stateNode is a node, or a data source that no node uses.
type stateNode struct {
	config    instance
	apply     instance // zero if the node got its config as user data
	server    instance // zero unless it is at Hetzner Cloud
	schematic instance // zero if unknown
	patches   []patch
	all       []patch // also those that went to a shared layer
}

// members joins each data source with the nodes that got its machine config, and reports the other nodes and servers.
func (s *state) members() (members []*stateNode) {
	for _, apply := range s.applies {
		input := cmp.Or(apply.value("machine_configuration_input"), apply.value("machine_configuration"))
		i := slices.IndexFunc(s.configs, func(c instance) bool { return c.value("machine_configuration") == input })
		switch {
		case i < 0:
			apply.skip("%s: its machine config is not from a data source in this state. Adopt the node: %s", apply, fleet.Command("cluster adopt", fleet.NamePlaceholder))
		case slices.ContainsFunc(members, func(m *stateNode) bool { return m.apply.value("node") == apply.value("node") }):
			apply.skip("%s: an earlier resource configures the same node", apply)
		default:
			members = append(members, &stateNode{config: s.configs[i], apply: apply, server: s.serverOf(apply)})
		}
	}
	members = s.addUserDataNodes(members)

	for _, c := range s.configs {
		if !slices.ContainsFunc(members, func(m *stateNode) bool {
			return m.config.value("machine_configuration") == c.value("machine_configuration")
		}) {
			members = append(members, &stateNode{config: c})
		}
	}
	return members
}

// addUserDataNodes appends the Cloud servers that got their machine config at creation, and reports the other ones.
func (s *state) addUserDataNodes(members []*stateNode) []*stateNode {
	var hashes []string // the provider hcloud keeps only a hash of the user data
	for _, c := range s.configs {
		sum := sha1.Sum([]byte(c.value("machine_configuration")))
		hashes = append(hashes, base64.StdEncoding.EncodeToString(sum[:]))
	}
	for _, server := range s.servers {
		i := slices.Index(hashes, server.value("user_data"))
		if i < 0 {
			i = slices.IndexFunc(s.configs, func(c instance) bool { return c.hasKey(server.value("name")) })
		}
		switch {
		case slices.ContainsFunc(members, func(m *stateNode) bool { return m.server.value("name") == server.value("name") }):
		case i < 0:
			server.skip("%s: the state does not show which machine config the server %s has", server, server.value("name"))
		default:
			members = append(members, &stateNode{config: s.configs[i], server: server})
		}
	}
	return members
}

// serverOf returns the Cloud server of a node, if there is one.
func (s *state) serverOf(apply instance) instance {
	public, private := s.addresses(apply)
	for _, server := range s.servers {
		for _, address := range []string{server.value("ipv4_address"), server.value("ipv6_address"), cloudPrivateIP(server)} {
			if address != "" && (address == public || address == private) {
				return server
			}
		}
	}
	return instance{}
}

func cloudPrivateIP(server instance) string {
	if networks := server.lookup("network").items(); len(networks) > 0 {
		return networks[0].value("ip")
	}
	return ""
}

// addresses returns the address at which Terraform reaches a node, and its private address if that is another one. An endpoint that
// several nodes share is a control plane that passes requests on.
func (s *state) addresses(apply instance) (address, private string) {
	node, endpoint := apply.value("node"), apply.value("endpoint")
	shared := slices.ContainsFunc(s.applies, func(other instance) bool {
		return other.value("endpoint") == endpoint && other.value("node") != node
	})
	if ip, _ := netip.ParseAddr(node); ip.IsPrivate() && endpoint != "" && endpoint != node && !shared {
		return endpoint, node
	}
	return node, ""
}
