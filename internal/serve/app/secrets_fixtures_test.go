package app_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"strings"

	"github.com/talos-manager/talos-manager/client"
)

// trackSecret registers value as a secret and returns it.
func (l *lab) trackSecret(what, value string) string {
	l.secrets = append(l.secrets, secret{what: what, value: value})
	return value
}

func (l *lab) randomWireGuardKey() string {
	l.Helper()
	key := make([]byte, 32)
	_, err := rand.Read(key)
	l.must(err)
	return base64.StdEncoding.EncodeToString(key)
}

func (l *lab) newPrivateKeyPEM() string {
	l.Helper()
	_, key, err := ed25519.GenerateKey(rand.Reader)
	l.must(err)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	l.must(err)
	text := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	l.trackSecret("a private key in a file", strings.Split(text, "\n")[1])
	return text
}

func indent(text, by string) string {
	return by + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n"+by)
}

func (l *lab) addSecretPatches() {
	l.Helper()
	l.addProdPatches()
	l.addOldPatches()
	// A variable counts as a secret because of the patch that uses it. It changes twice to create a history, and once more as a draft.
	base := client.LayerRef{Scope: client.ScopeConfig, Owner: "base"}
	auth := "apiVersion: v1alpha1\nkind: RegistryAuthConfig\nname: r.example.com\nusername: ci\npassword: ${opener}\n"
	both := configWithPatch(auth)
	both.Patches[0].Name = "registry"
	both.Variables = map[string]string{
		"opener": l.trackSecret("a variable that a patch uses as a password", `reg "pass" <&> 'w' + é/1`), "db_password": l.trackSecret("a variable whose name says so", "open-variable-sesame"),
	}
	_, err := l.UpdateLayer(l.Context(), base, client.LayerUpdate{ConfigContents: both})
	l.must(err)
	l.changePatch(base, "registry", auth+"# twice\n", false)
	l.changePatch(base, "registry", auth+"---\napiVersion: v1alpha1\nkind: RegistryAuthConfig\nname: broken.example.com\nusername: x\npassword: "+l.trackSecret("a password in a draft", "open-draft-sesame")+"\nnothing: [\n", true)
}

// addProdPatches adds config documents to the cluster with the newest Talos.
func (l *lab) addProdPatches() {
	l.Helper()
	cluster := client.LayerRef{Scope: client.ScopeCluster, Owner: "prod"}
	l.addPatch(cluster, "wireguard", "apiVersion: v1alpha1\nkind: WireguardConfig\nname: wg0\nprivateKey: "+l.trackSecret("a WireGuard key", l.randomWireGuardKey())+
		"\npeers:\n  - publicKey: "+l.randomWireGuardKey()+"\n    presharedKey: "+l.trackSecret("a WireGuard preshared key", l.randomWireGuardKey())+"\n    allowedIPs: [10.9.0.0/24]\n"+
		"---\napiVersion: v1alpha1\nkind: DHCPv4Config\nname: enp1s0\n") // a link document turns off the default DHCP
	l.addPatch(cluster, "encryption", "apiVersion: v1alpha1\nkind: VolumeConfig\nname: EPHEMERAL\nencryption:\n  provider: luks2\n  keys:\n    - slot: 0\n      static:\n        passphrase: "+
		l.trackSecret("a disk's passphrase", "open-disk-sesame")+"\n")
	l.addPatch(cluster, "environment", "apiVersion: v1alpha1\nkind: EnvironmentConfig\nvariables:\n  HTTPS_PROXY: http://proxy:"+l.trackSecret("a proxy's password", "open-proxy-sesame")+
		"@proxy.example.com:3128\n  API_TOKEN: "+l.trackSecret("a token in the environment", "open-token-sesame")+"\n")
	l.addPatch(cluster, "kubespan", "apiVersion: v1alpha1\nkind: KubeSpanConfig\nenabled: true\n")
	planes := client.LayerRef{Scope: client.ScopeRole, Owner: "prod", Role: client.ControlPlane}
	l.addPatch(planes, "manifest", "apiVersion: v1alpha1\nkind: KubeInlineManifestConfig\nname: login\nmanifest: |\n  apiVersion: v1\n  kind: Secret\n  metadata: {name: login, namespace: default}\n  stringData:\n    open: "+
		l.trackSecret("a Kubernetes secret", "open-manifest-sesame")+"\n")
	_, err := l.ApplyRecipe(l.Context(), "registry-auth", client.RecipeUse{
		LayerSave: client.LayerSave{Why: "not " + l.trackSecret("a secret among a recipe's parameters", "open-recipe-sesame")}, Layer: &planes, As: "planes",
		Parameters: map[string]any{"registry": "p.example.com", "username": "ci", "password": "open-recipe-sesame"},
	})
	l.must(err)
	own := "apiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: tunnel\nconfigFiles:\n  - mountPath: /etc/tunnel.key\n    content: |\n" + indent(l.newPrivateKeyPEM(), "      ") +
		"\n  - mountPath: /etc/tunnel.conf\n    content: |\n      # of the tunnel\n      api_token = " + l.trackSecret("a token in a file", "open-file-sesame") + "\n"
	for _, server := range []string{"worker-1", "cp-1"} {
		_, err := l.AssignServer(l.Context(), server, client.AssignmentChange{Patch: &own})
		l.must(err)
	}
}

// addOldPatches adds v1alpha1 fields and RFC 6902 operations to the cluster with an old Talos.
func (l *lab) addOldPatches() {
	l.Helper()
	cluster := client.LayerRef{Scope: client.ScopeCluster, Owner: "old"}
	l.addPatch(cluster, "fields", "machine:\n  network:\n    interfaces:\n      - interface: wg0\n        addresses: [10.9.1.1/24]\n        wireguard:\n          privateKey: "+
		l.trackSecret("an old WireGuard key", l.randomWireGuardKey())+"\n      - interface: eth0\n        dhcp: true\n        vip:\n          ip: 198.51.100.9\n          hcloud: {apiToken: "+l.trackSecret("an API token", "open-api-sesame")+
		"}\n  systemDiskEncryption:\n    state:\n      provider: luks2\n      keys: [{slot: 0, static: {passphrase: "+l.trackSecret("an old disk's passphrase", "open-state-sesame")+"}}]\n"+
		"  registries:\n    config:\n      r.example.com: {auth: {username: ci, password: first}}\n  env: {LANG: C}\n")
	l.addPatch(cluster, "operations", `[{"op": "replace", "path": "/machine/registries/config/r.example.com/auth/password", "value": "`+l.trackSecret("a password in an operation", "open-operation-sesame")+
		`"}, {"op": "add", "path": "/machine/env/BACKUP_SECRET", "value": "`+l.trackSecret("a secret in an operation", "open-env-sesame")+`"}]`)
	l.addPatch(cluster, "kernel", "machine:\n  install:\n    extraKernelArgs: [mitigations=off]\ncluster:\n  extraManifestHeaders: {Authorization: \"Bearer "+l.trackSecret("a header", "open-header-sesame")+"\"}\n")
}

func (l *lab) addPatch(layer client.LayerRef, name, text string) {
	l.Helper()
	_, err := l.AddPatch(l.Context(), layer, client.NewPatch{Patch: client.Patch{Name: name, Text: text}})
	l.must(err)
}

func (l *lab) changePatch(layer client.LayerRef, name, text string, draft bool) {
	l.Helper()
	_, err := l.ChangePatch(l.Context(), layer, name, client.PatchChange{LayerSave: client.LayerSave{Draft: draft}, Text: &text})
	l.must(err)
}

func (l *lab) allLayers() (all []client.LayerRef) {
	for _, cluster := range []string{"prod", "old"} {
		all = append(all, client.LayerRef{Scope: client.ScopeCluster, Owner: cluster})
		for _, role := range []string{client.ControlPlane, client.Worker} {
			all = append(all, client.LayerRef{Scope: client.ScopeRole, Owner: cluster, Role: role})
		}
	}
	all = append(all, client.LayerRef{Scope: client.ScopeConfig, Owner: "base"})
	for _, server := range []string{"cp-1", "worker-1", "metal-cp-1"} {
		all = append(all, client.LayerRef{Scope: client.ScopeServer, Owner: server})
	}
	return all
}
