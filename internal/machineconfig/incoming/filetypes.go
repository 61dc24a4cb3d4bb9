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
	expectConfigHint       = "name controlplane.yaml, worker.yaml or a patch"
	expectSecretsHint      = "name the secrets bundle (secrets.yaml), or the machine config of a control plane"
	talosconfigDescription = "a talosconfig"
)

// opaqueTypes are encrypted, compressed or incomplete files, recognized by their text. They may be valid YAML with values that
// no node can use.
var opaqueTypes = []fileType{
	{description: "encrypted with SOPS", hint: "decrypt it first: sops -d FILE", matchText: matchSubstring("ENC[AES256_GCM,data:")},
	{description: "encrypted with talm", hint: "decrypt it first: talm init --decrypt", matchText: matchSubstring("ENC[AGE,data:")},
	{description: "encrypted with age", hint: "decrypt it first: age -d -i KEYFILE FILE", matchText: matchPrefix("-----BEGIN AGE ENCRYPTED FILE-----", "age-encryption.org/")},
	{description: "encrypted with ansible-vault", hint: "decrypt it first: ansible-vault view FILE", matchText: matchPrefix("$ANSIBLE_VAULT;")},
	{description: "a file with values that ansible-vault encrypted", hint: "write the plain values into it: ansible-vault decrypt reads one from stdin", matchText: regexp.MustCompile(`!vault\s*\|`).MatchString},
	{description: "encrypted with GPG", hint: "decrypt it first: gpg -d FILE", matchText: matchPrefix("-----BEGIN PGP MESSAGE-----")},
	{description: "encrypted with git-crypt", hint: "decrypt it first: git-crypt unlock", matchText: matchPrefix("\x00GITCRYPT\x00")},
	{description: "a placeholder of Git LFS", hint: "fetch the file itself first: git lfs pull", matchText: matchPrefix("version https://git-lfs.github.com/")},
	{description: "a zip archive", hint: "unpack it first, and name one of its files: unzip FILE", matchText: matchPrefix("PK\x03\x04")},
	{description: "compressed with gzip", hint: "unpack it first: gzip -dc FILE", matchText: matchPrefix("\x1f\x8b")},
	{description: "compressed with zstd", hint: "unpack it first: zstd -dc FILE", matchText: matchPrefix("\x28\xb5\x2f\xfd")},
	{description: "a file that Pulumi left the secrets out of", hint: "write it again: pulumi stack output NAME --json --show-secrets", matchText: matchSubstring("1b47061264138c4ac30d75fd1eb44270")},
	{description: "a file with conflicts of a Git merge", hint: "settle them first: git diff lists them", matchText: regexp.MustCompile(`(?m)^<<<<<<< \S`).MatchString},
}

// nonTalosTextTypes are also recognized by their text. They are not YAML, or mean nothing to Talos.
var nonTalosTextTypes = []fileType{
	{description: "for cloud-init, which Talos has not", hint: "write its settings as a patch: talos-manager recipe list shows patches for common needs", secretsHint: expectSecretsHint, matchText: regexp.MustCompile(`^\s*#cloud-config\b`).MatchString},
	{
		description: "a shell script", hint: "name the YAML file that it writes", secretsHint: expectSecretsHint,
		matchText: regexp.MustCompile(`^\s*(#!/\S*(sh|env)\b|(\S*[$%#] )?(cat|tee)\b[^\n]*<<)`).MatchString,
	},
	{description: "output of Terraform for people", hint: "write it for programs: terraform output -json > FILE", matchText: regexp.MustCompile(`(?m)^\s*("?\w+"? = (\{|<sensitive>|<<-?EOT)|<sensitive>|\(sensitive value\))\s*$|^\{\n\s*"\w+" = `).MatchString},
	{
		description: "the source of a Terraform module", hint: "give what it makes: terraform output -json", matchText: regexp.MustCompile(`(?m)^(resource|data|module|provider|output|variable)\s+"[\w-]+"(\s+"[\w-]+")?\s*\{`).MatchString,
	},
	{
		description: "a certificate or key by itself", hint: expectConfigHint, secretsHint: "name the secrets bundle; of the PKI folder of a kubeadm cluster, talos-manager secrets generate --from-kubernetes-pki makes one",
		matchText: regexp.MustCompile(`^\s*-----BEGIN [A-Z0-9 ]+-----`).MatchString,
	},
	{description: "a template that was not filled in: it has {{ }}", hint: "fill it in first, for example with helm template; in patches, variables are written as ${name}", matchText: isUnrenderedTemplate, checkAlways: true},
}

// nonTalosYAMLTypes are recognized by the keys of their documents.
var nonTalosYAMLTypes = []fileType{
	{description: "a kubeconfig", hint: expectConfigHint, secretsHint: expectSecretsHint, matchDocs: firstDocHas("clusters", "contexts", "users")},
	{description: talosconfigDescription, hint: expectConfigHint, secretsHint: expectSecretsHint + ". A talosconfig has one client's key only", matchDocs: firstDocHas("contexts")},
	{
		description: "a topf.yaml", hint: "run topf render, and name a file that it writes into output/",
		secretsHint: "name the decrypted secrets.yaml beside it, or the file of a control plane that topf render writes into output/", matchDocs: firstDocHas("clusterEndpoint", "nodes"),
	},
	{
		description: "a talconfig.yaml of talhelper", hint: "run talhelper genconfig, and name a file that it writes into clusterconfig/",
		secretsHint: "name talsecret.yaml, or the decrypted talsecret.sops.yaml", matchDocs: firstDocHas("clusterName", "nodes"),
	},
	{description: "a file of environment variables, such as talenv.yaml of talhelper", hint: "run talhelper genconfig, which fills them in, and name a file in clusterconfig/", secretsHint: expectSecretsHint, matchDocs: isEnvFile},
	{
		description: "a cluster template of Omni", hint: "give one of its patches: what is below inline:, or the file after file:", secretsHint: expectSecretsHint,
		matchDocs: matchAPIVersion("", "Cluster", "ControlPlane", "Workers", "Machine"),
	},
	{
		description: "a resource of Cluster API", hint: "give one of its patches: the list below configPatches:, or a text below strategicPatches:",
		secretsHint: "write the bundle of the cluster to a file: kubectl get secret CLUSTER-talos -o yaml > secrets.yaml", matchDocs: matchAPIVersion("cluster.x-k8s.io"),
	},
	{description: "a kustomization.yaml", hint: "build it first: kubectl kustomize .", secretsHint: expectSecretsHint, matchDocs: matchAPIVersion("kustomize.config.k8s.io")},
	{description: "a config of kubeadm", hint: "write its settings as fields of Talos, below cluster:", secretsHint: "make a bundle of its PKI folder: talos-manager secrets generate --from-kubernetes-pki /etc/kubernetes/pki", matchDocs: matchAPIVersion("kubeadm.k8s.io")},
	{description: "a file for Kubernetes' audit log", hint: "put its fields below cluster.apiServer.auditPolicy", secretsHint: expectSecretsHint, matchDocs: matchAPIVersion("audit.k8s.io")},
	{description: "a config of a part of Kubernetes", hint: "put its fields where Talos takes them, such as machine.kubelet.extraConfig", secretsHint: expectSecretsHint, matchDocs: matchAPIVersion(".config.k8s.io")},
	{description: "a Kubernetes manifest", hint: "apply it to the cluster: kubectl apply -f FILE", secretsHint: expectSecretsHint, matchDocs: matchAPIVersion("/", "")},
	{description: "a Compose file of Docker", hint: "make Kubernetes manifests of it: kompose convert -f FILE", secretsHint: expectSecretsHint, matchDocs: firstDocHas("services")},
	{description: "a netplan file", hint: "write the addresses as a patch: talos-manager recipe list shows one", secretsHint: expectSecretsHint, matchDocs: func(docs []*yaml.Node) bool {
		return yamlnode.Get(docs[0], "network", "ethernets") != nil || hasKeys(docs[0], "ethernets")
	}},
	{description: "a schematic", hint: "talos-manager schematic --help says what takes it", secretsHint: expectSecretsHint, matchDocs: firstDocHas("customization")},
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
		return fleet.Errorf(fleet.Invalid, "the secrets were taken out of it").
			WithHint("write it again with them: commands of talos-manager have --show-secrets for it, those of Pulumi --show-secrets")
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
			return fleet.Errorf(fleet.Invalid, "line %d has a letter that is not in UTF-8", i+1).WithLocations(fleet.PatchLocation{Line: i + 1, Column: 1, Reason: "a letter that is not in UTF-8"}).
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
		return fleet.Errorf(fleet.Invalid, "it is a secrets bundle, and no machine config or patch").
			WithHint("%s makes machine configs of it", fleet.Command("config generate", fleet.NamePlaceholder, "ENDPOINT", "--with-secrets", "FILE"))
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
		return fleet.Errorf(fleet.Invalid, "it is %s, and no machine config or patch", t.description).WithHint("%s", hint)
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
		return fleet.Errorf(fleet.Invalid, "it holds the machine configs of %d nodes", len(found)).
			WithHint("write one of them: talosctl --nodes %s get machineconfig v1alpha1 -o yaml", found[0].node)
	case found[0].id != "":
		return fleet.Errorf(fleet.Invalid, "it holds %d patches of Omni", len(found)).
			WithHint("give them one by one: omnictl get configpatch %s -o yaml", found[0].id)
	}
	return fleet.Errorf(fleet.Invalid, "it holds %d machine configs", len(found)).
		WithHint("write one of them: talosctl --nodes NODE get machineconfig v1alpha1 -o yaml, or terraform output -raw NAME")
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
	return fleet.ErrorAt(fleet.PatchLocation{Line: found.Line, Column: found.Column, Reason: "a word processor made the quotation marks round: YAML takes them for a part of the value"}).
		WithHint(`write " instead`)
}
