package recipe

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestInvalidParametersAreRejectedWithAHint(t *testing.T) {
	for _, tc := range []struct {
		recipe, talos string
		params        Params
		want, hint    string
	}{
		{"kubespan", "v1.14.1", Params{"mtu": 9}, `recipe kubespan: parameter mtu: "9": too small`, "mtu: use a number from 1280 to 8920"},
		{"kubespan", "v1.14.1", Params{"mtu": "big"}, `recipe kubespan: parameter mtu: "big": not an integer`, "mtu: use a number from 1280 to 8920"},
		{"kubespan", "v1.14.1", Params{"mtu": []any{1}}, `recipe kubespan: parameter mtu: expected a single value, not a list or map`, "mtu: use a number from 1280 to 8920"},
		{"kubespan", "v1.14.1", Params{"mtu": 99999, "mut": 1, "advertise_kubernetes_networks": "maybe"}, `recipe kubespan: parameter mut: unknown parameter; parameter mtu: "99999": too big; parameter advertise_kubernetes_networks: "maybe" is neither true nor false`, "mut: did you mean mtu?; mtu: use a number from 1280 to 8920; advertise_kubernetes_networks: use true or false"},
		{"kubespan", "v1.14.1", Params{"endpoint_filters": "10.0.0.0"}, `recipe kubespan: parameter endpoint_filters: "10.0.0.0": invalid format`, "endpoint_filters: use CIDRs like 10.0.0.0/8, with a ! prefix to exclude one"},
		{"rbac", "v1.14.1", Params{"on": true}, `recipe rbac: parameter on: unknown parameter`, "on: it has no parameters"},
		{"rbac", "latest", nil, `recipes do not support Talos version "latest"`, "use a version like v1.14.1; the oldest supported is 1.6"},
		{"rbac", "v1.5.0", nil, `recipes do not support Talos version "v1.5.0"`, "use a version like v1.14.1; the oldest supported is 1.6"},
		{"raid-array", "v1.13.9", Params{"array": "data"}, `recipe raid-array is for Talos 1.14 and newer, not for Talos 1.13`, "upgrade Talos to 1.14 first"},
		{"raid-array", "v1.14.1", nil, `recipe raid-array: parameter array: a value is required`, "array: use letters, digits, hyphens and underscores, 32 at most"},
		{"raid-array", "v1.14.1", Params{"array": "data", "wwids": "a"}, `recipe raid-array: parameter wwids: a mirror needs two disks`, "wwids: specify the WWIDs of at least two"},
		{"cpu-governor", "v1.12.4", Params{"method": "install"}, `recipe cpu-governor: parameter method: "install" is for Talos up to 1.11, not for Talos 1.12`, "method: use schematic or sysfs"},
		{"cpu-governor", "v1.12.4", Params{"governor": "fast"}, `recipe cpu-governor: parameter governor: "fast": unsupported value`, "governor: use performance or powersave or schedutil or ondemand or conservative"},
		{"cpu-governor", "v1.12.4", Params{"method": "sysfs"}, `recipe cpu-governor: parameter cpus: required for method sysfs`, "cpus: specify the number of logical CPUs, which all of these servers must have"},
		{"cpu-governor", "v1.12.4", Params{"method": "sysfs", "cpus": "${cpus}"}, `recipe cpu-governor: parameter cpus: it cannot be a variable`, "cpus: specify the number of logical CPUs"},
		{"openebs-localpv", "v1.14.1", Params{"path": "/var/openebs/local"}, `recipe openebs-localpv: parameter path: on Talos 1.14 the directory is under /var/mnt`, "path: omit it, or set keep_path too"},
		{"openebs-localpv", "v1.13.9", Params{"volume": "a"}, `recipe openebs-localpv: parameter volume: it is for Talos 1.14 and newer, not for Talos 1.13`, "volume: omit it"},
		{"openebs-localpv", "v1.13.9", Params{"path": "/mnt"}, `recipe openebs-localpv: parameter path: "/mnt": invalid format`, "path: use a path under /var, like /var/openebs/local"},
		{"disk-encryption", "v1.14.1", Params{"ephemeral": "static"}, `recipe disk-encryption: parameter passphrase: required for a static key`, "passphrase: generate one with openssl rand -base64 32"},
		{"disk-encryption", "v1.14.1", Params{"passphrase": "secret"}, `recipe disk-encryption: parameter passphrase: the key of EPHEMERAL is not static`, "passphrase: omit it, or choose static for ephemeral"},
		{"disk-encryption", "v1.14.1", Params{"ephemeral": "static", "state": "none", "passphrase": "a"}, `recipe disk-encryption: parameter ephemeral: the key would be readable on STATE, which is not encrypted`, "ephemeral: choose a key for state too"},
		{"disk-encryption", "v1.14.1", Params{"ephemeral": "none", "state": "none"}, `recipe disk-encryption: parameter ephemeral: nothing would be encrypted`, "ephemeral: choose a key for state or ephemeral"},
		{"disk-encryption", "v1.14.1", Params{"state": "kms"}, `recipe disk-encryption: parameter kms_endpoint: required for a kms key`, "kms_endpoint: use a URL like https://192.0.2.21:4443"},
		{"disk-encryption", "v1.14.1", Params{"state": "kms", "kms_endpoint": "ftp://x"}, `recipe disk-encryption: parameter kms_endpoint: "ftp://x": unsupported scheme ftp://`, "kms_endpoint: use a URL like https://host:5000"},
		{"disk-encryption", "v1.10.9", Params{"lock_to_state": true}, `recipe disk-encryption: parameter lock_to_state: it is for Talos 1.11 and newer, not for Talos 1.10`, "lock_to_state: omit it"},
		{"disk-encryption", "v1.14.1", Params{"slot": 32}, `recipe disk-encryption: parameter slot: "32": too big`, "slot: use a number from 0 to 31"},
		{"disk-encryption", "v1.14.1", Params{"ephemeral": "static", "passphrase": "two\nlines"}, `recipe disk-encryption: parameter passphrase: the value: contains line breaks or control characters`, "passphrase: use one line of text"},
		{"disk-encryption-rotation", "v1.14.1", Params{"volume": "STATE", "step": "add", "old_key": "nodeID", "new_key": "tpm", "new_slot": 0}, `recipe disk-encryption-rotation: parameter new_slot: this would overwrite the old key`, "new_slot: use another slot, from 0 to 31"},
		{"disk-encryption-rotation", "v1.14.1", Params{"volume": "STATE", "step": "add", "old_key": "tpm", "new_key": "tpm"}, `recipe disk-encryption-rotation: parameter new_key: the old key has the same type, so nothing would change`, "new_key: choose another type"},
		{"disk-encryption-rotation", "v1.14.1", nil, `recipe disk-encryption-rotation: parameter volume: a value is required; parameter step: a value is required; parameter old_key: a value is required; parameter new_key: a value is required`, "volume: use EPHEMERAL or STATE; step: use add or remove; old_key: use nodeID or static or kms or tpm; new_key: use nodeID or static or kms or tpm"},
		{"ephemeral-disk", "v1.14.1", nil, `recipe ephemeral-disk: parameter wwid: no disk selected`, "wwid: specify one of wwid, match, md_uuid, md_name"},
		{"ephemeral-disk", "v1.9.6", Params{"md_name": "data"}, `recipe ephemeral-disk: parameter md_name: it is for Talos 1.10 and newer, not for Talos 1.9`, "md_name: omit it"},
		{"ephemeral-disk", "v1.14.1", Params{"wwid": "a", "match": "disk.rotational"}, `recipe ephemeral-disk: parameter wwid: several parameters select a disk`, "wwid: specify only one of wwid, md_uuid, md_name and match"},
		{"ephemeral-disk", "v1.14.1", Params{"match": "disk.wwid == 'a"}, `recipe ephemeral-disk: parameter match: "disk.wwid == 'a": invalid expression: 1:14: Syntax error: token recognition error at: ''a'`, `match: use an expression like !system_disk && disk.transport == "nvme"`},
		{"ephemeral-disk", "v1.14.1", Params{"match": "disk.wwn == 'a'"}, `recipe ephemeral-disk: parameter match: "disk.wwn == 'a'": invalid expression: 1:5: undefined field 'wwn'`, `match: use an expression like !system_disk && disk.transport == "nvme"`},
		{"raid-array", "v1.14.1", Params{"array": "a", "match": "disk.size"}, `recipe raid-array: parameter match: "disk.size": invalid expression: expression output type is uint, expected bool`, `match: use an expression like disk.transport == "nvme" && disk.size > 100u * GiB`},
		{"vswitch-vlan", "v1.14.1", Params{"address": "10.0.0.7"}, `recipe vswitch-vlan: parameter address: "10.0.0.7": not an IP address with a prefix length`, "address: use an address with prefix length like 10.0.0.7/24"},
		{"vswitch-vlan", "v1.14.1", Params{"address": "${private_ip}"}, ``, ``},
		{"vswitch-vlan", "v1.14.1", Params{"address": "10.0.${x}"}, `recipe vswitch-vlan: parameter address: "10.0.${x}": missing prefix length`, "address: use an address with prefix length like 10.0.0.7/24"},
		{"vswitch-vlan", "v1.14.1", Params{"address": "${private_ip}\"/21"}, `recipe vswitch-vlan: parameter address: "${private_ip}\"/21": contains characters that are invalid in an address`, "address: use an address with prefix length like 10.0.0.7/24"},
		{"vswitch-vlan", "v1.14.1", Params{"mac": "eth0"}, `recipe vswitch-vlan: parameter mac: "eth0": not a MAC address`, "mac: use a MAC address like 0c:9d:92:11:22:33"},
		{"vswitch-vlan", "v1.14.1", Params{"routes": "10.0.0.0/16"}, `recipe vswitch-vlan: parameter routes: "10.0.0.0/16" is not key=value`, "routes: use CIDR=gateway, one per line, like 10.0.0.0/16=10.0.0.1"},
		{"vswitch-vlan", "v1.14.1", Params{"routes": "10.0.0.0/16=here"}, `recipe vswitch-vlan: parameter routes: 10.0.0.0/16: "here": not an IP address`, "routes: use CIDR=gateway, one per line, like 10.0.0.0/16=10.0.0.1"},
		{"static-address", "v1.14.1", Params{"gateway": "fe80::1%eth0"}, `recipe static-address: parameter gateway: "fe80::1%eth0": not an IP address`, "gateway: use an IP address like 203.0.113.7"},
		{"registry-auth", "v1.14.1", Params{"registry": "https://ghcr.io"}, `recipe registry-auth: parameter registry: "https://ghcr.io": invalid format`, "registry: use a host like registry.example.com or registry.example.com:5000"},
		{"registry-auth", "v1.14.1", Params{"registry": "ghcr.io"}, `recipe registry-auth: parameter username: no credentials specified`, "username: specify a username with its password, or auth, or an identity token"},
		{"registry-auth", "v1.14.1", Params{"registry": "ghcr.io", "username": "a"}, `recipe registry-auth: parameter password: a value is required`, "password: specify the password"},
		{"registry-auth", "v1.14.1", Params{"registry": "ghcr.io", "ca": "MIIB"}, `recipe registry-auth: parameter ca: "MIIB": contains no certificate`, "ca: use PEM certificates, starting with -----BEGIN CERTIFICATE-----"},
		{"custom-ca", "v1.14.1", Params{"certificates": "-----BEGIN PRIVATE KEY-----\nMIIB\n-----END PRIVATE KEY-----\n"}, `recipe custom-ca: parameter certificates: the input: unexpected PEM block "PRIVATE KEY"`, "certificates: use PEM certificates, starting with -----BEGIN CERTIFICATE-----"},
		{"custom-ca", "v1.14.1", Params{"certificates": "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"}, `recipe custom-ca: parameter certificates: the input: contains an invalid certificate`, "certificates: use PEM certificates, starting with -----BEGIN CERTIFICATE-----"},
		{"registry-mirrors", "v1.14.1", Params{"mirrors": ""}, `recipe registry-mirrors: parameter mirrors: a value is required`, "mirrors: use registry=URL, one per line, like docker.io=http://10.5.0.1:5000"},
		{"registry-mirrors", "v1.14.1", Params{"mirrors": Params{}}, `recipe registry-mirrors: parameter mirrors: must not be empty`, "mirrors: use registry=URL, one per line, like docker.io=http://10.5.0.1:5000"},
		{"registry-mirrors", "v1.14.1", Params{"mirrors": "docker.io=10.5.0.1"}, `recipe registry-mirrors: parameter mirrors: docker.io: "10.5.0.1": invalid format`, "mirrors: use registry=URL, one per line, like docker.io=http://10.5.0.1:5000"},
		{"registry-mirrors", "v1.14.1", Params{"mirrors": "a.io=http://a,a.io=http://b"}, `recipe registry-mirrors: parameter mirrors: duplicate key "a.io"`, "mirrors: use registry=URL, one per line, like docker.io=http://10.5.0.1:5000"},
		{"registry-mirrors", "v1.8.4", Params{"mirrors": "a.io=http://a", "skip_fallback": "yes"}, `recipe registry-mirrors: parameter skip_fallback: it is for Talos 1.9 and newer, not for Talos 1.8`, "skip_fallback: omit it"},
		{"harbor-mirror", "v1.14.1", Params{"url": "http://admin:secret@harbor"}, `recipe harbor-mirror: parameter url: the input: contains a username, which would be exposed`, "url: use a URL like https://host:5000"},
		{"manager-mirror", "v1.14.1", Params{"manager": "10.0.0.2:5000"}, `recipe manager-mirror: parameter manager: "10.0.0.2:5000": not a URL with a host`, "manager: use a URL like http://10.0.0.2:5000"},
		{"manager-mirror", "v1.14.1", Params{"manager": "http://10.0.0.2:5000", "ca": testCAPEM()}, `recipe manager-mirror: parameter ca: the URL is not https`, "ca: omit it, or use an https:// URL"},
		{"manager-mirror", "v1.14.1", Params{"manager": "https://${private_ip}:5000", "ca": testCAPEM()}, `recipe manager-mirror: parameter manager: it cannot contain variables with a certificate`, "manager: specify a literal URL"},
		{"service-logs", "v1.14.1", Params{"destinations": "tcp://host"}, `recipe service-logs: parameter destinations: "tcp://host": missing port`, "destinations: use URLs like tcp://10.0.0.9:5044/ or udp://127.0.0.1:12345/, one per line"},
		{"kernel-logs", "v1.14.1", Params{"destination": "tcp://host:1/logs"}, `recipe kernel-logs: parameter destination: "tcp://host:1/logs": must not have a path`, "destination: use a URL like tcp://10.0.0.9:5044/ or udp://10.0.0.9:5044/"},
		{"manager-logs", "v1.14.1", Params{"manager": "tcp://${private_ip}:1", "early": true}, `recipe manager-logs: parameter manager: a kernel argument cannot contain variables`, "manager: specify a literal address, or disable early"},
		{"manager-logs", "v1.14.1", Params{"manager": "tcp://10.0.0.2:1", "early": true, "kernel": false}, `recipe manager-logs: parameter early: the kernel log is not sent`, "early: also enable kernel"},
		{"manager-logs", "v1.14.1", Params{"manager": "http://10.0.0.2:1"}, `recipe manager-logs: parameter manager: "http://10.0.0.2:1": unsupported scheme http://`, "manager: use a URL like tcp://10.0.0.2:5044/"},
		{"kernel-logs", "v1.14.1", Params{"destination": "tcp://${private_ip}:1", "early": true}, `recipe kernel-logs: parameter destination: a kernel argument cannot contain variables`, "destination: specify a literal address, or disable early"},
		{"talos-api-access", "v1.14.1", Params{"roles": "admin", "namespaces": "x"}, `recipe talos-api-access: parameter roles: "admin": invalid format`, "roles: choose from os:admin, os:operator, os:reader, os:etcd:backup"},
		{"node-labels", "v1.14.1", Params{"labels": "node-role.kubernetes.io/worker="}, `recipe node-labels: parameter labels: workers cannot self-assign node-role.kubernetes.io/worker`, "labels: use a label rule, or set control_planes to target only control planes"},
		{"node-labels", "v1.14.1", Params{"labels": "a b=c"}, `recipe node-labels: parameter labels: the key "a b" has an invalid format`, "labels: use key=value, one per line; values may contain letters, digits, dots, underscores and hyphens"},
		{"node-taints", "v1.14.1", Params{"taints": "role=database"}, `recipe node-taints: parameter taints: role: "database": invalid format`, "taints: use key=value:Effect, one per line; effects are NoSchedule, PreferNoSchedule and NoExecute"},
		{"extension-service-config", "v1.14.1", Params{"service": "ext-a!", "environment": "A=1"}, `recipe extension-service-config: parameter service: "ext-a!": invalid format`, "service: use a name like tailscale, without the ext- prefix"},
		{"extension-service-config", "v1.14.1", Params{"service": "a", "environment": "A=top\x00secret"}, `recipe extension-service-config: parameter environment: A: the value: contains line breaks or control characters`, "environment: use NAME=value, one per line"},
		{"extension-service-config", "v1.6.8", Params{"service": "a"}, `recipe extension-service-config is for Talos 1.7 and newer, not for Talos 1.6`, "upgrade Talos to 1.7 first"},
		{"hostname", "v1.14.1", Params{"hostname": "Web_1"}, `recipe hostname: parameter hostname: "Web_1": invalid format`, "hostname: use a host name of a-z, 0-9 and hyphens, or ${hostname}.example.com"},
		{"containerd", "v1.14.1", nil, `recipe containerd: parameter metrics: nothing would be set`, "metrics: specify at least one of metrics, pause_image, default_runtime and extra"},
	} {
		r, err := Get(tc.recipe)
		if err != nil {
			t.Fatal(err)
		}
		_, err = r.Apply(tc.talos, tc.params)

		if tc.want == "" {
			if err != nil {
				t.Errorf("%s %v: %v", tc.recipe, tc.params, err)
			}
			continue
		}

		if err == nil || err.Error() != tc.want || fleet.HintOf(err) != tc.hint || fleet.KindOf(err) != fleet.Invalid {
			t.Errorf("%s on %s %v:\n got %v\nwant %s\nhint %q\nwant %q", tc.recipe, tc.talos, tc.params, err, tc.want, fleet.HintOf(err), tc.hint)
		}
	}
}

func TestParametersMayBeWrittenInSeveralWays(t *testing.T) {
	for _, tc := range []struct {
		why, recipe string
		ways        []Params
	}{
		{"a list", "system-extensions", []Params{{"extensions": "a/b,c/d"}, {"extensions": "a/b\nc/d\n"}, {"extensions": []string{"a/b", "c/d"}}, {"extensions": []any{"a/b", "c/d"}}, {"extensions": " a/b , c/d ,"}}},
		{"a map", "sysctls", []Params{{"sysctls": "a=1,b=x"}, {"sysctls": "b=x\na=1"}, {"sysctls": map[string]any{"a": 1, "b": "x"}}, {"sysctls": map[string]string{"a": "1", "b": "x"}}, {"sysctls": map[string]any{"a": 1.0, "b": "x"}}, {"sysctls": []any{"a=1", "b=x"}}}},
		{"a number", "kubespan", []Params{{"mtu": 1400}, {"mtu": "1400"}, {"mtu": 1400.0}, {"mtu": int64(1400)}, {"mtu": " 1400 "}}},
		{"a yes", "nvidia-open", []Params{{}, {"branch": ""}, {"branch": nil}, {"branch": "lts"}}},
		{"a bool", "vswitch-vlan", []Params{{"dhcp": false}, {"dhcp": "false"}, {"dhcp": "No"}, {"dhcp": "off"}}},
	} {
		var first Result
		for i, params := range tc.ways {
			result := mustApply(t, tc.recipe, "v1.14.1", params)
			if i == 0 {
				first = result
			}
			if strings.Join(result.Schematic.Extensions, " ") != strings.Join(first.Schematic.Extensions, " ") || joinPatchTexts(result) != joinPatchTexts(first) {
				t.Errorf("%s: %v gives\n%s\nnot\n%s", tc.why, params, joinPatchTexts(result), joinPatchTexts(first))
			}
		}
	}
}

func joinPatchTexts(r Result) string {
	var b strings.Builder
	for _, p := range r.Patches {
		b.WriteString(p.Text)
	}
	return b.String()
}

func TestGetSuggestsSimilarNames(t *testing.T) {
	_, err := Get("kubspan")
	if fleet.KindOf(err) != fleet.NotFound || fleet.HintOf(err) != "did you mean kubespan?" {
		t.Errorf("%v, %q", err, fleet.HintOf(err))
	}
	_, err = Get("something-else-altogether")
	if !strings.Contains(fleet.HintOf(err), "registry-auth") {
		t.Errorf("%v, %q", err, fleet.HintOf(err))
	}
}
