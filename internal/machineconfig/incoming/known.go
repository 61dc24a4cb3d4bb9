package incoming

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// kind is a kind of files that people give for a machine config, a patch or a secrets bundle. In hints, FILE is the name of the file.
type kind struct {
	what    string // after "it is "
	hint    string // what to do where a config or a patch is wanted
	secrets string // the same where secrets are wanted; "": hint
	text    func(string) bool
	docs    func(docs []*yaml.Node) bool
	always  bool // it may look like Talos' own
}

const (
	nameConfig  = "name controlplane.yaml, worker.yaml or a patch"
	nameSecrets = "name the secrets bundle (secrets.yaml), or the machine config of a control plane"
	talosconfig = "a talosconfig"
)

// encrypted are known by their text. They may be valid YAML, with values that no node can use.
var encrypted = []kind{
	{what: "encrypted with SOPS", hint: "decrypt it first: sops -d FILE", text: holds("ENC[AES256_GCM,data:")},
	{what: "encrypted with talm", hint: "decrypt it first: talm init --decrypt", text: holds("ENC[AGE,data:")},
	{what: "encrypted with age", hint: "decrypt it first: age -d -i KEYFILE FILE", text: begins("-----BEGIN AGE ENCRYPTED FILE-----", "age-encryption.org/")},
	{what: "encrypted with ansible-vault", hint: "decrypt it first: ansible-vault view FILE", text: begins("$ANSIBLE_VAULT;")},
	{what: "a file with values that ansible-vault encrypted", hint: "write the plain values into it: ansible-vault decrypt reads one from stdin", text: regexp.MustCompile(`!vault\s*\|`).MatchString},
	{what: "encrypted with GPG", hint: "decrypt it first: gpg -d FILE", text: begins("-----BEGIN PGP MESSAGE-----")},
	{what: "encrypted with git-crypt", hint: "decrypt it first: git-crypt unlock", text: begins("\x00GITCRYPT\x00")},
	{what: "a placeholder of Git LFS", hint: "fetch the file itself first: git lfs pull", text: begins("version https://git-lfs.github.com/")},
	{what: "a zip archive", hint: "unpack it first, and name one of its files: unzip FILE", text: begins("PK\x03\x04")},
	{what: "compressed with gzip", hint: "unpack it first: gzip -dc FILE", text: begins("\x1f\x8b")},
	{what: "compressed with zstd", hint: "unpack it first: zstd -dc FILE", text: begins("\x28\xb5\x2f\xfd")},
	{what: "a file that Pulumi left the secrets out of", hint: "write it again: pulumi stack output NAME --json --show-secrets", text: holds("1b47061264138c4ac30d75fd1eb44270")},
	{what: "a file with conflicts of a Git merge", hint: "settle them first: git diff lists them", text: regexp.MustCompile(`(?m)^<<<<<<< \S`).MatchString},
}

// foreign are known by their text, too, and are no YAML, or mean nothing to Talos.
var foreign = []kind{
	{what: "for cloud-init, which Talos has not", hint: "write its settings as a patch: talos-manager recipe list shows patches for common needs", secrets: nameSecrets, text: regexp.MustCompile(`^\s*#cloud-config\b`).MatchString},
	{
		what: "a shell script", hint: "name the YAML file that it writes", secrets: nameSecrets,
		text: regexp.MustCompile(`^\s*(#!/\S*(sh|env)\b|(\S*[$%#] )?(cat|tee)\b[^\n]*<<)`).MatchString,
	},
	{what: "output of Terraform for people", hint: "write it for programs: terraform output -json > FILE", text: regexp.MustCompile(`(?m)^\s*("?\w+"? = (\{|<sensitive>|<<-?EOT)|<sensitive>|\(sensitive value\))\s*$|^\{\n\s*"\w+" = `).MatchString},
	{
		what: "the source of a Terraform module", hint: "give what it makes: terraform output -json", text: regexp.MustCompile(`(?m)^(resource|data|module|provider|output|variable)\s+"[\w-]+"(\s+"[\w-]+")?\s*\{`).MatchString,
	},
	{
		what: "a certificate or key by itself", hint: nameConfig, secrets: "name the secrets bundle; of the PKI folder of a kubeadm cluster, talos-manager secrets generate --from-kubernetes-pki makes one",
		text: regexp.MustCompile(`^\s*-----BEGIN [A-Z0-9 ]+-----`).MatchString,
	},
	{what: "a template that nobody has filled in: it has {{ }}", hint: "fill it in first, for example with helm template; in patches, variables are written as ${name}", text: unfilled, always: true},
}

// documented are known by the keys of their documents.
var documented = []kind{
	{what: "a kubeconfig", hint: nameConfig, secrets: nameSecrets, docs: first("clusters", "contexts", "users")},
	{what: talosconfig, hint: nameConfig, secrets: nameSecrets + ". A talosconfig has one client's key only", docs: first("contexts")},
	{
		what: "a topf.yaml", hint: "run topf render, and name a file that it writes into output/",
		secrets: "name the decrypted secrets.yaml beside it, or the file of a control plane that topf render writes into output/", docs: first("clusterEndpoint", "nodes"),
	},
	{
		what: "a talconfig.yaml of talhelper", hint: "run talhelper genconfig, and name a file that it writes into clusterconfig/",
		secrets: "name talsecret.yaml, or the decrypted talsecret.sops.yaml", docs: first("clusterName", "nodes"),
	},
	{what: "a file of environment variables, such as talenv.yaml of talhelper", hint: "run talhelper genconfig, which fills them in, and name a file in clusterconfig/", secrets: nameSecrets, docs: variables},
	{
		what: "a cluster template of Omni", hint: "give one of its patches: what is below inline:, or the file after file:", secrets: nameSecrets,
		docs: of("", "Cluster", "ControlPlane", "Workers", "Machine"),
	},
	{
		what: "a resource of Cluster API", hint: "give one of its patches: the list below configPatches:, or a text below strategicPatches:",
		secrets: "write the bundle of the cluster to a file: kubectl get secret CLUSTER-talos -o yaml > secrets.yaml", docs: of("cluster.x-k8s.io"),
	},
	{what: "a kustomization.yaml", hint: "build it first: kubectl kustomize .", secrets: nameSecrets, docs: of("kustomize.config.k8s.io")},
	{what: "a config of kubeadm", hint: "write its settings as fields of Talos, below cluster:", secrets: "make a bundle of its PKI folder: talos-manager secrets generate --from-kubernetes-pki /etc/kubernetes/pki", docs: of("kubeadm.k8s.io")},
	{what: "a file for Kubernetes' audit log", hint: "put its fields below cluster.apiServer.auditPolicy", secrets: nameSecrets, docs: of("audit.k8s.io")},
	{what: "a config of a part of Kubernetes", hint: "put its fields where Talos takes them, such as machine.kubelet.extraConfig", secrets: nameSecrets, docs: of(".config.k8s.io")},
	{what: "a Kubernetes manifest", hint: "apply it to the cluster: kubectl apply -f FILE", secrets: nameSecrets, docs: of("/", "")},
	{what: "a Compose file of Docker", hint: "make Kubernetes manifests of it: kompose convert -f FILE", secrets: nameSecrets, docs: first("services")},
	{what: "a netplan file", hint: "write the addresses as a patch: talos-manager recipe list shows one", secrets: nameSecrets, docs: func(docs []*yaml.Node) bool {
		return at(docs[0], "network", "ethernets") != nil || has(docs[0], "ethernets")
	}},
	{what: "a schematic", hint: "talos-manager schematic --help says what takes it", secrets: nameSecrets, docs: first("customization")},
}

// NotConfig says what a text is that is neither a machine config nor a patch, or one that no node could use; nil if it knows nothing
// against it.
func NotConfig(raw []byte) error { return known(raw, false) }

// NotSecrets does the same where secrets are wanted.
func NotSecrets(raw []byte) error {
	if err := lacking(string(raw)); err != nil {
		return err
	}
	return known(raw, true)
}

// lacking says of a text why its secrets cannot be read, though it may have the right form.
func lacking(text string) error {
	for _, k := range encrypted {
		if k.text(text) {
			return k.error(true)
		}
	}
	if strings.Contains(text, "[secret]") || strings.Contains(text, "W3NlY3JldF0=") {
		return fleet.Errorf(fleet.Invalid, "the secrets were taken out of it").
			WithHint("write it again with them: commands of talos-manager have --secrets for it, those of Pulumi --show-secrets")
	}
	return nil
}

func known(raw []byte, secrets bool) error {
	text := string(raw)
	for _, k := range encrypted {
		if k.text(text) {
			return k.error(secrets)
		}
	}

	for i, line := range strings.Split(text, "\n") {
		if !utf8.ValidString(line) {
			return fleet.Errorf(fleet.Invalid, "line %d has a letter that is not in UTF-8", i+1).WithLocations(fleet.PatchLocation{Line: i + 1, Column: 1, Reason: "a letter that is not in UTF-8"}).
				WithHint("save it as UTF-8 in your editor, or: iconv -f WINDOWS-1252 -t UTF-8 FILE")
		}
	}

	docs, err := documents(reference.ReplaceAllStringFunc(text, func(r string) string { return strings.Repeat("x", len(r)) }))
	for _, k := range foreign {
		if (err != nil || !talos(docs) || k.always) && k.text(text) {
			return k.error(secrets)
		}
	}

	if !secrets {
		if found := parts(text); len(found) > 1 {
			return several(found)
		}
	}

	if err != nil || len(docs) == 0 || docs[0].Kind != yaml.MappingNode || talos(docs) {
		return curly(docs)
	}
	if made, _ := bundle(docs[0]); !secrets && (made != nil || has(docs[0], "certs", "secrets")) {
		return fleet.Errorf(fleet.Invalid, "it is a secrets bundle, and no machine config or patch").
			WithHint("%s makes machine configs of it", fleet.Command("config generate", fleet.NamePlaceholder, "ENDPOINT", "--with-secrets", "FILE"))
	}

	for _, k := range documented {
		if k.docs(docs) {
			return k.error(secrets)
		}
	}
	return curly(docs)
}

func (k *kind) error(secrets bool) error {
	hint := k.hint
	if secrets && k.secrets != "" {
		hint = k.secrets
	}
	if !secrets && k.docs != nil {
		return fleet.Errorf(fleet.Invalid, "it is %s, and no machine config or patch", k.what).WithHint("%s", hint)
	}
	return fleet.Errorf(fleet.Invalid, "it is %s", k.what).WithHint("%s", hint)
}

// talos says whether one of the documents may be Talos' own.
func talos(docs []*yaml.Node) bool {
	return slices.ContainsFunc(docs, func(d *yaml.Node) bool {
		return d.Kind == yaml.SequenceNode || has(d, "machine") || scalar(d, "apiVersion") == "v1alpha1"
	})
}

// several says of more than one config in a file how to get one.
func several(found []part) error {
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

// first looks for keys of the first document.
func first(keys ...string) func([]*yaml.Node) bool {
	return func(docs []*yaml.Node) bool { return has(docs[0], keys...) }
}

// of looks for a document whose apiVersion holds a word and whose kind is one of these. Without a word, there must be none.
func of(word string, kinds ...string) func([]*yaml.Node) bool {
	return func(docs []*yaml.Node) bool {
		return slices.ContainsFunc(docs, func(d *yaml.Node) bool {
			version := scalar(d, "apiVersion")
			if word == "" {
				return version == "" && slices.Contains(kinds, scalar(d, "kind"))
			}
			return has(d, "kind") && (strings.Contains(version, word) || slices.Contains(kinds, "") && version == "v1")
		})
	}
}

var variableName = regexp.MustCompile(`^[A-Z][A-Z0-9_]*$`)

// variables are a map of names in capitals.
func variables(docs []*yaml.Node) bool {
	for i, n := range docs[0].Content {
		if i%2 == 0 && !variableName.MatchString(n.Value) || i%2 == 1 && n.Kind != yaml.ScalarNode {
			return false
		}
	}
	return len(docs[0].Content) > 0
}

var (
	placeholder = regexp.MustCompile(`\{\{[^}]*\}\}`)
	directive   = regexp.MustCompile(`(?m)^\s*(\{\{[^}]*\}\}|\{%[^%]*%\})\s*$`)
)

// unfilled says whether a text would be YAML if something stood for its {{ }}, and is none as it is. YAML takes some for maps.
func unfilled(text string) bool {
	if !strings.Contains(text, "{{") {
		return false
	}
	docs, err := documents(text)
	broken := err != nil || slices.ContainsFunc(docs, func(d *yaml.Node) bool {
		return some(d, func(n *yaml.Node) bool {
			return n.Kind == yaml.MappingNode && len(n.Content) > 0 && n.Content[0].Kind == yaml.MappingNode
		})
	})
	return broken && reads(placeholder.ReplaceAllString(directive.ReplaceAllString(text, ""), "x"))
}

func begins(with ...string) func(string) bool {
	return func(text string) bool {
		text = strings.TrimLeft(text, " \t\n")
		return slices.ContainsFunc(with, func(w string) bool { return strings.HasPrefix(text, w) })
	}
}

func holds(part string) func(string) bool {
	return func(text string) bool { return strings.Contains(text, part) }
}

// curly finds quotation marks that word processors make of plain ones. To YAML they are a part of the value.
func curly(docs []*yaml.Node) error {
	var at *yaml.Node
	for _, d := range docs {
		some(d, func(n *yaml.Node) bool {
			if n.Kind == yaml.ScalarNode && n.Style&quoted == 0 && strings.ContainsAny(n.Value, "“”„‟‘’‚") && strings.Trim(n.Value, "“”„‟‘’‚") != n.Value && at == nil {
				at = n
			}
			return at != nil
		})
	}
	if at == nil {
		return nil
	}
	return fleet.ErrorAt(fleet.PatchLocation{Line: at.Line, Column: at.Column, Reason: "a word processor made the quotation marks round: YAML takes them for a part of the value"}).
		WithHint(`write " instead`)
}
