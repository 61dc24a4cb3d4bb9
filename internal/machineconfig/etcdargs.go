package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// etcdArgumentProblems reports the flags that make etcd exit: flags that its version lacks, and values that it cannot parse.
func etcdArgumentProblems(c config.Provider, talos string) (out []problem) {
	old := c.RawV1Alpha1()
	if old == nil || old.ClusterConfig == nil || old.ClusterConfig.EtcdConfig == nil || !c.Machine().Type().IsControlPlane() {
		return nil
	}
	etcd, version := old.ClusterConfig.EtcdConfig, EtcdMinorFor(talos)
	if etcd.ContainerImage != "" {
		version = ImageVersion(etcd.ContainerImage)
	}

	args, minor := etcd.ExtraArgs(), fleet.Minor(version)
	for _, key := range slices.Sorted(maps.Keys(args)) {
		flags := kubeNames()["etcd"]
		if !flags.has("name", minor) || ArgReservedSince("etcd", key, talos) > 0 {
			continue
		}
		for _, value := range args[key] {
			name, value, _ := strings.Cut(key+"="+value, "=")
			reason, hint := flags.checkValue(name, value, minor)
			if !flags.has(name, minor) {
				reason, hint = flags.explainMissing(name, etcdV3, minor)
			}
			if reason != "" {
				out = append(out, problem{fleet.Messagef("argument %s of etcd: %s: etcd would fail to start", name, reason), hint})
			}
		}
	}
	return slices.Compact(out)
}
