package incoming

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// fileType is a type of file that users mistake for a machine config, patch or secrets bundle. In hints, FILE stands for the file's name.
type fileType struct {
	description string // completes "it is "
	hint        string // shown where a config or patch is expected
	secretsHint string // shown where secrets are expected; defaults to hint
	matchText   func(string) bool
	matchDocs   func(docs []*yaml.Node) bool
	checkAlways bool // check even if the text looks like a Talos file
}

const (
	expectConfigHint       = "specify controlplane.yaml, worker.yaml or a patch"
	expectSecretsHint      = "specify the secrets bundle (secrets.yaml), or the machine config of a control plane"
	talosconfigDescription = "a talosconfig"
)

// opaqueTypes are encrypted, compressed or incomplete files, recognized by their text. They may be valid YAML with values that
// no node can use.
var opaqueTypes = []fileType{
	{description: "encrypted with SOPS", hint: "decrypt it first: sops -d FILE", matchText: matchSubstring("ENC[AES256_GCM,data:")},
	{description: "encrypted with talm", hint: "decrypt it first: talm init --decrypt", matchText: matchSubstring("ENC[AGE,data:")},
	{description: "encrypted with age", hint: "decrypt it first: age -d -i KEYFILE FILE", matchText: matchPrefix("-----BEGIN AGE ENCRYPTED FILE-----", "age-encryption.org/")},
	{description: "encrypted with ansible-vault", hint: "decrypt it first: ansible-vault view FILE", matchText: matchPrefix("$ANSIBLE_VAULT;")},
	{description: "a file with values encrypted by ansible-vault", hint: "replace them with plaintext: ansible-vault decrypt reads one from stdin", matchText: regexp.MustCompile(`!vault\s*\|`).MatchString},
	{description: "encrypted with GPG", hint: "decrypt it first: gpg -d FILE", matchText: matchPrefix("-----BEGIN PGP MESSAGE-----")},
	{description: "encrypted with git-crypt", hint: "decrypt it first: git-crypt unlock", matchText: matchPrefix("\x00GITCRYPT\x00")},
	{description: "a Git LFS pointer", hint: "fetch the file itself first: git lfs pull", matchText: matchPrefix("version https://git-lfs.github.com/")},
	{description: "a zip archive", hint: "unpack it first, and specify one of its files: unzip FILE", matchText: matchPrefix("PK\x03\x04")},
	{description: "compressed with gzip", hint: "unpack it first: gzip -dc FILE", matchText: matchPrefix("\x1f\x8b")},
	{description: "compressed with zstd", hint: "unpack it first: zstd -dc FILE", matchText: matchPrefix("\x28\xb5\x2f\xfd")},
	{description: "Pulumi output without secrets", hint: "export it again: pulumi stack output NAME --json --show-secrets", matchText: matchSubstring("1b47061264138c4ac30d75fd1eb44270")},
	{description: "a file with Git merge conflicts", hint: "resolve them first: git diff lists them", matchText: regexp.MustCompile(`(?m)^<<<<<<< \S`).MatchString},
}

// nonTalosTextTypes are also recognized by their text. They are not YAML, or mean nothing to Talos.
var nonTalosTextTypes = []fileType{
	{description: "for cloud-init, which Talos does not support", hint: "convert it to a patch: talos-manager recipe list shows common patches", secretsHint: expectSecretsHint, matchText: regexp.MustCompile(`^\s*#cloud-config\b`).MatchString},
	{
		description: "a shell script", hint: "specify the YAML file that it writes", secretsHint: expectSecretsHint,
		matchText: regexp.MustCompile(`^\s*(#!/\S*(sh|env)\b|(\S*[$%#] )?(cat|tee)\b[^\n]*<<)`).MatchString,
	},
	{description: "human-readable Terraform output", hint: "export it as JSON: terraform output -json > FILE", matchText: regexp.MustCompile(`(?m)^\s*("?\w+"? = (\{|<sensitive>|<<-?EOT)|<sensitive>|\(sensitive value\))\s*$|^\{\n\s*"\w+" = `).MatchString},
	{
		description: "the source of a Terraform module", hint: "pass its output: terraform output -json", matchText: regexp.MustCompile(`(?m)^(resource|data|module|provider|output|variable)\s+"[\w-]+"(\s+"[\w-]+")?\s*\{`).MatchString,
	},
	{
		description: "a standalone certificate or key", hint: expectConfigHint, secretsHint: "specify the secrets bundle; talos-manager secrets generate --from-kubernetes-pki creates one from a kubeadm PKI directory",
		matchText: regexp.MustCompile(`^\s*-----BEGIN [A-Z0-9 ]+-----`).MatchString,
	},
	{description: "an unrendered template: it contains {{ }}", hint: "render it first, for example with helm template; patches use ${name} for variables", matchText: isUnrenderedTemplate, checkAlways: true},
}

// nonTalosYAMLTypes are recognized by the keys of their documents.
var nonTalosYAMLTypes = []fileType{
	{description: "a kubeconfig", hint: expectConfigHint, secretsHint: expectSecretsHint, matchDocs: firstDocHas("clusters", "contexts", "users")},
	{description: talosconfigDescription, hint: expectConfigHint, secretsHint: expectSecretsHint + ". A talosconfig contains only one client's key", matchDocs: firstDocHas("contexts")},
	{
		description: "a topf.yaml", hint: "run topf render, and specify a file that it writes into output/",
		secretsHint: "specify the decrypted secrets.yaml next to it, or a control plane file that topf render writes to output/", matchDocs: firstDocHas("clusterEndpoint", "nodes"),
	},
	{
		description: "a talhelper talconfig.yaml", hint: "run talhelper genconfig, and specify a file that it writes into clusterconfig/",
		secretsHint: "specify talsecret.yaml, or the decrypted talsecret.sops.yaml", matchDocs: firstDocHas("clusterName", "nodes"),
	},
	{description: "an environment file, such as talhelper's talenv.yaml", hint: "run talhelper genconfig, which fills them in, and specify a file in clusterconfig/", secretsHint: expectSecretsHint, matchDocs: isEnvFile},
	{
		description: "an Omni cluster template", hint: "pass one of its patches: the content of inline:, or the file in file:", secretsHint: expectSecretsHint,
		matchDocs: matchAPIVersion("", "Cluster", "ControlPlane", "Workers", "Machine"),
	},
	{
		description: "a Cluster API resource", hint: "pass one of its patches: the list under configPatches:, or a string under strategicPatches:",
		secretsHint: "save the cluster's bundle to a file: kubectl get secret CLUSTER-talos -o yaml > secrets.yaml", matchDocs: matchAPIVersion("cluster.x-k8s.io"),
	},
	{description: "a kustomization.yaml", hint: "build it first: kubectl kustomize .", secretsHint: expectSecretsHint, matchDocs: matchAPIVersion("kustomize.config.k8s.io")},
	{description: "a kubeadm config", hint: "convert its settings to Talos fields under cluster:", secretsHint: "create a bundle from its PKI directory: talos-manager secrets generate --from-kubernetes-pki /etc/kubernetes/pki", matchDocs: matchAPIVersion("kubeadm.k8s.io")},
	{description: "a Kubernetes audit policy", hint: "put its fields under cluster.apiServer.auditPolicy", secretsHint: expectSecretsHint, matchDocs: matchAPIVersion("audit.k8s.io")},
	{description: "a Kubernetes component config", hint: "put its fields where Talos expects them, such as machine.kubelet.extraConfig", secretsHint: expectSecretsHint, matchDocs: matchAPIVersion(".config.k8s.io")},
	{description: "a Kubernetes manifest", hint: "apply it to the cluster: kubectl apply -f FILE", secretsHint: expectSecretsHint, matchDocs: matchAPIVersion("/", "")},
	{description: "a Docker Compose file", hint: "convert it to Kubernetes manifests: kompose convert -f FILE", secretsHint: expectSecretsHint, matchDocs: firstDocHas("services")},
	{description: "a netplan file", hint: "set the addresses in a patch: talos-manager recipe list shows one", secretsHint: expectSecretsHint, matchDocs: func(docs []*yaml.Node) bool {
		return yamlnode.Get(docs[0], "network", "ethernets") != nil || hasKeys(docs[0], "ethernets")
	}},
	{description: "a schematic", hint: "see talos-manager schematic --help", secretsHint: expectSecretsHint, matchDocs: firstDocHas("customization")},
}

// CheckConfigFileType returns an error that identifies raw if it is a known type of file other than a usable machine config or
// patch. Otherwise it returns nil.
func CheckConfigFileType(raw []byte) error { return checkFileType(raw, false) }

// CheckSecretsFileType is like CheckConfigFileType for input that should contain secrets.
func CheckSecretsFileType(raw []byte) error {
	if err := checkSecretsReadable(string(raw)); err != nil {
		return err
	}
	return checkFileType(raw, true)
}

// checkSecretsReadable returns an error if text is encrypted, compressed or redacted, even if its structure is right.
func checkSecretsReadable(text string) error {
	for _, ft := range opaqueTypes {
		if ft.matchText(text) {
			return ft.toError(true)
		}
	}
	if strings.Contains(text, "[secret]") || strings.Contains(text, "W3NlY3JldF0=") {
		return fleet.Errorf(fleet.Invalid, "its secrets are redacted").
			WithHint("export it again with --show-secrets, in talos-manager or Pulumi")
	}
	return nil
}

func checkFileType(raw []byte, wantSecrets bool) error {
	text := string(raw)
	for _, ft := range opaqueTypes {
		if ft.matchText(text) {
			return ft.toError(wantSecrets)
		}
	}

	for i, line := range strings.Split(text, "\n") {
		if !utf8.ValidString(line) {
			return fleet.Errorf(fleet.Invalid, "line %d is not valid UTF-8", i+1).WithLocations(fleet.PatchLocation{Line: i + 1, Column: 1, Reason: "invalid UTF-8 character"}).
				WithHint("save it as UTF-8 in your editor, or: iconv -f WINDOWS-1252 -t UTF-8 FILE")
		}
	}

	docs, err := parseYAMLOrJSON(variableRef.ReplaceAllStringFunc(text, func(r string) string { return strings.Repeat("x", len(r)) }))
	if yamlnode.AsLimit(err) != nil {
		return nil // the type is unknown; the caller decides which limits apply
	}
	for _, ft := range nonTalosTextTypes {
		if (err != nil || !looksLikeTalos(docs) || ft.checkAlways) && ft.matchText(text) {
			return ft.toError(wantSecrets)
		}
	}

	if !wantSecrets {
		if found := findEmbeddedConfigs(text); len(found) > 1 {
			return multipleConfigsError(found)
		}
	}

	if err != nil || len(docs) == 0 || docs[0].Kind != yaml.MappingNode || looksLikeTalos(docs) {
		return checkCurlyQuotes(docs)
	}
	if bundle, _ := toSecretsBundle(docs[0]); !wantSecrets && (bundle != nil || hasKeys(docs[0], "certs", "secrets")) {
		return fleet.Errorf(fleet.Invalid, "it is a secrets bundle, not a machine config or patch").
			WithHint("%s generates machine configs from it", fleet.Command("config generate", fleet.NamePlaceholder, "ENDPOINT", "--with-secrets", "FILE"))
	}

	for _, ft := range nonTalosYAMLTypes {
		if ft.matchDocs(docs) {
			return ft.toError(wantSecrets)
		}
	}
	return checkCurlyQuotes(docs)
}

func (t *fileType) toError(wantSecrets bool) error {
	hint := t.hint
	if wantSecrets && t.secretsHint != "" {
		hint = t.secretsHint
	}
	if !wantSecrets && t.matchDocs != nil {
		return fleet.Errorf(fleet.Invalid, "it is %s, not a machine config or patch", t.description).WithHint("%s", hint)
	}
	return fleet.Errorf(fleet.Invalid, "it is %s", t.description).WithHint("%s", hint)
}

// looksLikeTalos reports whether any document may be a Talos config or patch.
func looksLikeTalos(docs []*yaml.Node) bool {
	return slices.ContainsFunc(docs, func(d *yaml.Node) bool {
		return d.Kind == yaml.SequenceNode || hasKeys(d, "machine") || yamlnode.Text(d, "apiVersion") == "v1alpha1"
	})
}

// multipleConfigsError explains how to get a single config from a file that has several.
func multipleConfigsError(found []embeddedConfig) error {
	switch {
	case found[0].node != "":
		return fleet.Errorf(fleet.Invalid, "it contains the machine configs of %d nodes", len(found)).
			WithHint("export one of them: talosctl --nodes %s get machineconfig v1alpha1 -o yaml", found[0].node)
	case found[0].id != "":
		return fleet.Errorf(fleet.Invalid, "it contains %d Omni patches", len(found)).
			WithHint("pass them one at a time: omnictl get configpatch %s -o yaml", found[0].id)
	}
	return fleet.Errorf(fleet.Invalid, "it contains %d machine configs", len(found)).
		WithHint("export one of them: talosctl --nodes NODE get machineconfig v1alpha1 -o yaml, or terraform output -raw NAME")
}

// firstDocHas returns a matcher for files whose first document has all the keys.
func firstDocHas(keys ...string) func([]*yaml.Node) bool {
	return func(docs []*yaml.Node) bool { return hasKeys(docs[0], keys...) }
}

// matchAPIVersion returns a matcher for documents whose apiVersion contains substring; the kind "" also admits apiVersion v1.
// With an empty substring, it matches documents that have no apiVersion and one of the kinds.
func matchAPIVersion(substring string, kinds ...string) func([]*yaml.Node) bool {
	return func(docs []*yaml.Node) bool {
		return slices.ContainsFunc(docs, func(d *yaml.Node) bool {
			version := yamlnode.Text(d, "apiVersion")
			if substring == "" {
				return version == "" && slices.Contains(kinds, yamlnode.Text(d, "kind"))
			}
			return hasKeys(d, "kind") && (strings.Contains(version, substring) || slices.Contains(kinds, "") && version == "v1")
		})
	}
}

var envVarName = regexp.MustCompile(`^[A-Z][A-Z0-9_]*$`)

// isEnvFile reports whether the first document maps upper-case names to scalars.
func isEnvFile(docs []*yaml.Node) bool {
	for i, n := range docs[0].Content {
		if i%2 == 0 && !envVarName.MatchString(n.Value) || i%2 == 1 && n.Kind != yaml.ScalarNode {
			return false
		}
	}
	return len(docs[0].Content) > 0
}

var (
	templateExpression = regexp.MustCompile(`\{\{[^}]*\}\}`)
	templateDirective  = regexp.MustCompile(`(?m)^\s*(\{\{[^}]*\}\}|\{%[^%]*%\})\s*$`)
)

// isUnrenderedTemplate reports whether text is broken YAML that becomes valid when its {{ }} are replaced. YAML parses some of
// them as nested maps.
func isUnrenderedTemplate(text string) bool {
	if !strings.Contains(text, "{{") {
		return false
	}
	docs, err := parseYAMLOrJSON(text)
	broken := err != nil || slices.ContainsFunc(docs, func(d *yaml.Node) bool {
		return anyNode(d, func(n *yaml.Node) bool {
			return n.Kind == yaml.MappingNode && len(n.Content) > 0 && n.Content[0].Kind == yaml.MappingNode
		})
	})
	return broken && isCleanYAML(templateExpression.ReplaceAllString(templateDirective.ReplaceAllString(text, ""), "x"))
}

func matchPrefix(prefixes ...string) func(string) bool {
	return func(text string) bool {
		text = strings.TrimLeft(text, " \t\n")
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
	}
}

func matchSubstring(part string) func(string) bool {
	return func(text string) bool { return strings.Contains(text, part) }
}

// checkCurlyQuotes rejects the typographic quotes that word processors insert. YAML treats them as part of the value.
func checkCurlyQuotes(docs []*yaml.Node) error {
	var found *yaml.Node
	for _, d := range docs {
		anyNode(d, func(n *yaml.Node) bool {
			if n.Kind == yaml.ScalarNode && n.Style&quotedStyles == 0 && strings.ContainsAny(n.Value, "“”„‟‘’‚") && strings.Trim(n.Value, "“”„‟‘’‚") != n.Value && found == nil {
				found = n
			}
			return found != nil
		})
	}
	if found == nil {
		return nil
	}
	return fleet.ErrorAt(fleet.PatchLocation{Line: found.Line, Column: found.Column, Reason: "curly quotes: YAML treats them as part of the value"}).
		WithHint(`use " instead`)
}
