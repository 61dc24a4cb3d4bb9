package recipe

import (
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// checker asserts on a config as Talos resolves it, whichever documents set the values.
type checker struct {
	*testing.T
	renderedConfig
	Result
	minor int
	role  fleet.Role
	alone bool // no other recipe is applied
}

func (c checker) expect(ok bool, what string, args ...any) {
	c.Helper()
	if !ok {
		c.Errorf(what, args...)
	}
}

// recipeCase is a recipe with parameters, and a check of the resulting config.
type recipeCase struct {
	recipe string
	name   string
	params Params
	verify func(k checker)
}

func TestRecipeCasesHoldOnEveryVersionForEveryRole(t *testing.T) {
	promised := map[string]bool{}
	for _, p := range allCases() {
		promised[p.recipe] = true
		t.Run(p.recipe+"/"+p.name, func(t *testing.T) { p.runOnAllVersions(t) })
	}
	for _, r := range List() {
		if !promised[r.Name] {
			t.Errorf("nothing is proven of recipe %s", r.Name)
		}
	}
}

func (tc recipeCase) runOnAllVersions(t *testing.T) {
	r, err := Get(tc.recipe)
	if err != nil {
		t.Fatal(err)
	}
	for _, release := range releases {
		m := mustParseMinor(t, release.talos)
		if !r.containsMinor(m) {
			continue
		}
		params := tc.paramsFor(r, m)
		if params == nil {
			continue
		}
		result := mustApply(t, tc.recipe, release.talos, params)
		names := map[string]bool{}
		for _, patch := range result.Patches {
			if names[patch.Name] || !strings.HasPrefix(patch.Name, tc.recipe) {
				t.Errorf("the name %s", patch.Name)
			}
			names[patch.Name] = true
		}
		for _, role := range roles {
			t.Run(result.Version+"/"+string(role), func(t *testing.T) {
				c, err := render(t, release.talos, role, patchesForRole(role, result)...)
				if err != nil {
					t.Fatal(err)
				}
				tc.verify(checker{T: t, renderedConfig: c, Result: result, minor: m, role: role, alone: true})
				if t.Failed() {
					t.Log(indent(c.text))
				}
			})
		}
	}
}

// paramsFor returns the parameters, or nil if the version lacks one of them.
func (tc recipeCase) paramsFor(r Recipe, minor int) Params {
	for _, param := range r.Parameters {
		v, given := tc.params[param.Name]
		if !given {
			continue
		}
		if !param.containsMinor(minor) {
			return nil
		}
		for _, value := range param.Values {
			if value.Value == v && !value.containsMinor(minor) {
				return nil
			}
		}
	}
	if tc.params == nil {
		return Params{}
	}
	return tc.params
}

func allCases() []recipeCase {
	return slices.Concat(systemCases(), diskCases(), networkCases(), registryCases(), gpuCases(), kubernetesCases())
}

func systemCases() []recipeCase {
	return []recipeCase{
		{"cpu-governor", "in the image", nil, func(k checker) {
			k.expect(slices.Equal(k.Schematic.KernelArgs, []string{"cpufreq.default_governor=performance"}), "schematic %v", k.Schematic)
			k.expect(len(k.Patches) == 0, "%d patches", len(k.Patches))
		}},
		{"cpu-governor", "by the installer", Params{"method": "install"}, func(k checker) {
			k.expect(slices.Equal(k.Machine().Install().ExtraKernelArgs(), []string{"cpufreq.default_governor=performance"}), "%v", k.Machine().Install().ExtraKernelArgs())
			k.expect(len(k.Schematic.KernelArgs) == 0, "it is in the schematic too")
		}},
		{"cpu-governor", "by sysfs", Params{"method": "sysfs", "cpus": 2, "governor": "powersave"}, func(k checker) {
			want := map[string]string{"devices.system.cpu.cpu0.cpufreq.scaling_governor": "powersave", "devices.system.cpu.cpu1.cpufreq.scaling_governor": "powersave"}
			k.expect(maps.Equal(k.SysfsConfig(), want), "sysfs %v", k.SysfsConfig())
		}},
		{"hostname", "of its own", Params{"hostname": "${hostname}.example.com"}, func(k checker) {
			got := k.NetworkHostnameConfig()
			k.expect(got != nil && got.Hostname() == "worker-1.example.com", "hostname %v", got)
		}},
		{"sysctls", "two", Params{"sysctls": "vm.max_map_count=262144\nkernel.domainname=a \"quoted\": name"}, func(k checker) {
			k.expect(k.SysctlConfig()["vm.max_map_count"] == "262144" && k.SysctlConfig()["kernel.domainname"] == `a "quoted": name`, "sysctls %v", k.SysctlConfig())
		}},
		{"containerd-metrics", "on the private address", Params{"address": "${private_ip}:11234"}, func(k checker) {
			section := "[metrics]"
			if k.minor >= 14 {
				section = `[plugins."io.containerd.server.v1.metrics"]`
			}
			k.expectCRI(section + "\n  address = \"10.0.1.1:11234\"\n")
		}},
		{"pause-image", "of one's own", Params{"image": "registry.example.com/pause:3.10"}, func(k checker) { k.expectCRI(pauseSection(k.minor, "registry.example.com/pause:3.10")) }},
		{"containerd", "everything at once", Params{"metrics": ":1", "pause_image": "a/b:c", "default_runtime": "nvidia", "extra": "[debug]\n  level = \"warn\"\n"}, func(k checker) {
			for _, part := range []string{"address = \":1\"", "\"a/b:c\"", "default_runtime_name = \"nvidia\"", "[debug]\n  level = \"warn\"\n"} {
				k.expectCRIContains(part)
			}
			k.expect(k.minor >= 14 || len(k.CRICustomizationConfigs()) == 1, "%d customizations", len(k.CRICustomizationConfigs()))
		}},
		{"containerd", "pause image only", Params{"pause_image": "a/b:c"}, func(k checker) { k.expectCRIContains("\"a/b:c\"") }},
		{"service-logs", "two destinations", Params{"destinations": "udp://127.0.0.1:12345/, tcp://10.0.0.9:5044/"}, func(k checker) {
			var got []string
			for _, d := range k.Machine().Logging().Destinations() {
				got = append(got, d.Endpoint().String()+" "+d.Format())
			}
			k.expect(slices.Contains(got, "udp://127.0.0.1:12345/ json_lines") && slices.Contains(got, "tcp://10.0.0.9:5044/ json_lines"), "destinations %v", got)
		}},
		{"service-logs", "with tags", Params{"destinations": []string{"tcp://10.0.0.9:5044/"}, "tags": map[string]any{"cluster": "${hostname}"}}, func(k checker) {
			k.expect(k.Machine().Logging().Destinations()[0].ExtraTags()["cluster"] == "worker-1", "tags %v", k.Machine().Logging().Destinations()[0].ExtraTags())
		}},
		{"manager-logs", "services and kernel", Params{"manager": "tcp://10.0.0.2:5044/"}, func(k checker) {
			all, urls := k.Machine().Logging().Destinations(), k.Runtime().KmsgLogURLs()
			k.expect(slices.ContainsFunc(all, func(d config.LoggingDestination) bool {
				return d.Endpoint().String() == "tcp://10.0.0.2:5044/" && (k.minor < 7 || d.ExtraTags()["node"] == "prod/worker-1")
			}), "destinations %v", all)
			k.expect(slices.ContainsFunc(urls, func(u *url.URL) bool { return u.String() == "tcp://10.0.0.2:5044/" }) && len(k.Schematic.KernelArgs) == 0, "urls %v, args %v", urls, k.Schematic.KernelArgs)
		}},
		{"manager-logs", "the kernel from the start on", Params{"manager": "tcp://10.0.0.2:5044/", "early": true}, func(k checker) {
			k.expect(slices.Equal(k.Schematic.KernelArgs, []string{"talos.logging.kernel=tcp://10.0.0.2:5044/"}), "args %v", k.Schematic.KernelArgs)
		}},
		{"manager-logs", "services only", Params{"manager": "udp://10.0.0.2:5044/", "kernel": false}, func(k checker) {
			k.expect(len(k.Runtime().KmsgLogURLs()) == 0 && len(k.Machine().Logging().Destinations()) == 1, "urls %v", k.Runtime().KmsgLogURLs())
		}},
		{"kernel-logs", "from the config on", Params{"destination": "tcp://10.0.0.9:5044/"}, func(k checker) {
			urls := k.Runtime().KmsgLogURLs()
			k.expect(slices.ContainsFunc(urls, func(u *url.URL) bool { return u.String() == "tcp://10.0.0.9:5044/" }) && len(k.Schematic.KernelArgs) == 0, "urls %v, args %v", urls, k.Schematic.KernelArgs)
		}},
		{"kernel-logs", "from the start on", Params{"destination": "udp://10.0.0.9:5044/", "early": true}, func(k checker) {
			k.expect(slices.Equal(k.Schematic.KernelArgs, []string{"talos.logging.kernel=udp://10.0.0.9:5044/"}), "args %v", k.Schematic.KernelArgs)
		}},
		{"system-extensions", "two", Params{"extensions": "siderolabs/gvisor, siderolabs/intel-ucode"}, func(k checker) {
			k.expect(slices.Equal(k.Schematic.Extensions, []string{"siderolabs/gvisor", "siderolabs/intel-ucode"}) && len(k.Patches) == 0, "%v", k.Schematic)
		}},
		{"extension-service-config", "file and environment", Params{"service": "tailscale", "mount_path": "/etc/a.conf", "content": "a: 1\n  b\n", "environment": "TS_AUTHKEY=tskey-1,TS_HOSTNAME=${hostname}"}, func(k checker) {
			configs := k.ExtensionServiceConfigs()
			if len(configs) != 1 || configs[0].Name() != "tailscale" || len(configs[0].ConfigFiles()) != 1 {
				k.Fatalf("configs %v", configs)
			}
			f := configs[0].ConfigFiles()[0]
			k.expect(f.MountPath() == "/etc/a.conf" && f.Content() == "a: 1\n  b\n", "file %s %q", f.MountPath(), f.Content())
			k.expect(slices.Equal(configs[0].Environment(), []string{"TS_AUTHKEY=tskey-1", "TS_HOSTNAME=worker-1"}), "environment %v", configs[0].Environment())
		}},
		{"rbac", "where it is a choice", nil, func(k checker) {
			features := k.RawV1Alpha1().MachineConfig.MachineFeatures
			k.expect(k.minor >= 12 && len(k.Patches) == 0 || features.RBAC != nil && *features.RBAC, "features %v", features)
		}},
	}
}

func pauseSection(minor int, image string) string {
	if minor < 8 {
		return "sandbox_image = \"" + image + "\""
	}
	return "\"io.containerd.cri.v1.images\".pinned_images]"
}

func (c checker) expectCRI(part string) {
	c.Helper()
	c.expect(c.minor >= 14 || len(c.CRICustomizationConfigs()) == 1, "%d customizations of containerd, of which the last would win", len(c.CRICustomizationConfigs()))
	c.expectCRIContains(part)
}

func (c checker) expectCRIContains(part string) {
	c.Helper()
	for _, c := range c.CRICustomizationConfigs() {
		if strings.Contains(c.Content(), part) {
			return
		}
	}
	c.Errorf("containerd is not told %q", part)
}

func (c checker) encryption(volume string) config.EncryptionConfig {
	if c.minor < 11 {
		return c.Machine().SystemDiskEncryption().Get(volume)
	}
	v, _ := c.Volumes().ByName(volume)
	return v.Encryption()
}

// keySlots describes the key slots of a volume, such as "0 nodeID".
func (c checker) keySlots(volume string) []string {
	e := c.encryption(volume)
	if e == nil {
		return nil
	}
	c.expect(e.Provider() == block.EncryptionProviderLUKS2, "provider %v", e.Provider())
	var out []string
	for _, key := range e.Keys() {
		var kind string
		switch {
		case key.NodeID() != nil:
			kind = "nodeID"
		case key.Static() != nil:
			kind = "static " + string(key.Static().Key())
		case key.KMS() != nil:
			kind = "kms " + key.KMS().Endpoint()
		case key.TPM() != nil:
			kind = "tpm"
			if key.TPM().CheckSecurebootOnEnroll() {
				kind += " with Secure Boot"
			}
		}
		if key.LockToSTATE() {
			kind += " locked"
		}
		out = append(out, string(rune('0'+key.Slot()))+" "+kind)
	}

	return out
}

func (c checker) expectKeys(state, ephemeral []string) {
	c.Helper()
	c.expect(slices.Equal(c.keySlots(constants.StatePartitionLabel), state), "STATE %q, want %q", c.keySlots(constants.StatePartitionLabel), state)
	c.expect(slices.Equal(c.keySlots(constants.EphemeralPartitionLabel), ephemeral), "EPHEMERAL %q, want %q", c.keySlots(constants.EphemeralPartitionLabel), ephemeral)
	// A node rejects the old and the new form together.
	c.expect(c.minor >= 11 == (c.Machine().SystemDiskEncryption().Get(constants.StatePartitionLabel) == nil && c.Machine().SystemDiskEncryption().Get(constants.EphemeralPartitionLabel) == nil), "the syntax of another version")
}
