package incoming

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const testTalosconfig = "context: home\ncontexts:\n  home:\n    endpoints: [198.51.100.21]\n    ca: bWFkZS11cC1jYQ==\n    crt: bWFkZS11cC1jcnQ=\n    key: bWFkZS11cC1rZXk=\n"

func TestTalosconfigsAreFoundInWhatToolsWrite(t *testing.T) {
	t.Parallel()
	quoted, err := json.Marshal(testTalosconfig)
	if err != nil {
		t.Fatal(err)
	}
	client := `{"ca_certificate": "bWFkZS11cC1jYQ==", "client_certificate": "bWFkZS11cC1jcnQ=", "client_key": "bWFkZS11cC1rZXk="}`
	for why, text := range map[string]string{
		"itself":                    testTalosconfig,
		"with line ends of Windows": strings.ReplaceAll(testTalosconfig, "\n", "\r\n"),
		"all outputs of Terraform":  `{"kubeconfig": {"sensitive": true, "type": "string", "value": "apiVersion: v1\nkind: Config\n"}, "talosconfig": {"sensitive": true, "type": "string", "value": ` + string(quoted) + `}}`,
		"one output of Terraform":   string(quoted),
		"the state of Terraform": `{"version": 4, "terraform_version": "1.13.0", "resources": [
			{"mode": "data", "type": "talos_client_configuration", "name": "this", "instances": [{"attributes": {"cluster_name": "home", "client_configuration": ` + client + `, "talos_config": ` + string(quoted) + `}}]},
			{"mode": "managed", "type": "talos_machine_secrets", "name": "this", "instances": [{"attributes": {"client_configuration": ` + client + `}}]}]}`,
		"only the secrets in the state": `{"version": 4, "resources": [{"mode": "managed", "type": "talos_machine_secrets", "name": "this", "instances": [{"attributes": {"client_configuration": ` + client + `}}]}]}`,
		"a Secret of Cluster API":       "apiVersion: v1\nkind: Secret\nmetadata: {name: home-talosconfig}\ndata:\n  talosconfig: " + base64.StdEncoding.EncodeToString([]byte(testTalosconfig)) + "\n",
	} {
		if got := string(ExtractTalosconfig([]byte(text))); !strings.Contains(got, "contexts:") || !strings.Contains(got, "crt: bWFkZS11cC1jcnQ=") || !strings.HasPrefix(got, "context: ") {
			t.Errorf("%s:\n%s", why, got)
		}
	}
}

func TestNotTalosconfigErrorNamesTheFileType(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ text, what, hint string }{
		{"apiVersion: v1\nkind: Config\nclusters: []\ncontexts: []\nusers: []\n", "a kubeconfig", "~/.talos/config"},
		{"clusterName: home\nnodes: []\n", "talhelper talconfig.yaml", "~/.talos/config"},
		{"version: v1alpha1\nmachine: {type: controlplane}\n", "cluster secrets", "--secrets @FILE"},
		{"contexts:\n  home:\n    key: ENC[AES256_GCM,data:AAAA]\n", "encrypted with SOPS", "sops -d"},
		{"contexts:\n  home:\n    key: ENC[AGE,data:AAAA]\n", "encrypted with talm", "talm init --decrypt"},
		{"#!/bin/sh\nexport TALOSCONFIG=x\n", "a shell script", "~/.talos/config"},
		{"", "not a talosconfig", "~/.talos/config"},
		{"contexts: {}\n", "has no cluster", "~/.talos/config"},
	} {
		if err := NotTalosconfigError([]byte(tc.text)); err == nil || !strings.Contains(err.Error(), tc.what) || !strings.Contains(fleet.HintOf(err), tc.hint) {
			t.Errorf("%q: %v (%s)", tc.text, err, fleet.HintOf(err))
		}
	}
}
