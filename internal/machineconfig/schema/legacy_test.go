package schema

import (
	"strings"
	"testing"
)

func TestHintNamesTheLegacyFieldOfADocument(t *testing.T) {
	for _, c := range []struct{ version, document, want string }{
		{"v1.13", "kind: KubeAPIServerConfig, extraArgs: {v: '3'}", "use cluster.apiServer.extraArgs instead"},
		{"v1.13", "kind: KubeAPIServerConfig, apiPort: 7443, certExtraSANs: [a]", "use cluster.controlPlane.localAPIServerPort, cluster.apiServer.certSANs instead"},
		{"v1.13", "kind: KubeAPIServerConfig, env: {}, startupProbes: false", "use cluster.apiServer.env instead; this Talos version has no field for startupProbes"},
		{"v1.13", "kind: KubeletConfig, extraArgs: {v: '3'}", "use machine.kubelet.extraArgs instead"},
		{"v1.13", "kind: KubeNodeConfig, taints: {a: NoSchedule}", "use machine.nodeTaints instead"},
		{"v1.13", "kind: KubeNodeConfig, taints: {node-role.kubernetes.io/control-plane: {$patch: delete}}", "use cluster.allowSchedulingOnControlPlanes instead"},
		{"v1.13", "kind: KubeSchedulerConfig, config: {}", "use cluster.scheduler.config instead"},
		{"v1.13", "kind: KubeFlannelCNIConfig, $patch: delete", "use cluster.network.cni.name instead"},
		{"v1.13", "kind: ResolverConfig, hostDNS: {enabled: true}", "use machine.features.hostDNS instead"},
		{"v1.13", "kind: RAIDArrayConfig, name: a, level: raid1", noLegacyFieldHint},
		{"v1.11", "kind: ResolverConfig, searchDomains: {disableDefault: true}", "use machine.network.disableSearchDomain instead"},
		{"v1.11", "kind: TimeSyncConfig, ntp: {servers: [a]}", "use machine.time.servers instead"},
		{"v1.11", "kind: DHCPv4Config, name: eth0", "use machine.network.interfaces[].dhcp instead"},
		{"v1.11", "kind: BondConfig, name: a, miimon: 1, mtu: 1400", "use machine.network.interfaces[].bond.miimon, machine.network.interfaces[].mtu instead"},
		{"v1.11", "kind: UserVolumeConfig, name: a, volumeType: directory", "use machine.kubelet.extraMounts instead"},
		{"v1.7", "kind: VolumeConfig, name: EPHEMERAL, encryption: {}", "use machine.systemDiskEncryption.ephemeral instead"},
		{"v1.7", "kind: VolumeConfig, name: EPHEMERAL, provisioning: {maxSize: 9GB}", noLegacyFieldHint},
		{"v1.10", "kind: VolumeConfig, name: IMAGECACHE, encryption: {}", noLegacyFieldHint},
	} {
		found := Lint([]byte("{apiVersion: v1alpha1, "+c.document+"}"), c.version)
		if len(found) != 1 || found[0].Hint != c.want {
			t.Errorf("%s, %s: %v, want %s", c.version, c.document, found, c.want)
		}
	}
}

func TestOlderFieldsExist(t *testing.T) {
	tb := loadTable()
	kinds := map[string]bool{}
	for newer, legacy := range legacyFields() {
		kind, field, _ := strings.Cut(newer, ".")
		kinds[kind] = true
		field, _, _ = strings.Cut(field, "=")
		if tb.find(kind, field) == nil && !strings.HasSuffix(field, "$patch") {
			t.Errorf("there is no %s", newer)
		}
		for _, f := range legacy {
			if tb.find(V1Alpha1, strings.Replace(f, "NAME", "state", 1)) == nil {
				t.Errorf("%s: there is no %s", newer, f)
			}
		}
	}
	for _, a := range tb.replacements {
		for _, kind := range a.kinds {
			if !kinds[kind] {
				t.Errorf("%s took over %s, and earlier.txt has no row for it", kind, a.path)
			}
		}
	}
}
