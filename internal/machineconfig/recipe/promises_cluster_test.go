package recipe

import (
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func registryCases() []recipeCase {
	return []recipeCase{
		{"registry-auth", "user and password", Params{"registry": "registry.example.com:5000", "username": "robot$a", "password": `s"ecret: ${x}`}, func(k checker) {
			a := k.RegistryAuthConfigs()["registry.example.com:5000"]
			k.expect(a != nil && a.Username() == "robot$a" && a.Password() == `s"ecret: ${x}` && a.Auth() == "" && a.IdentityToken() == "", "auth %v", a)
		}},
		{"registry-auth", "a token", Params{"registry": "ghcr.io", "identity_token": "t"}, func(k checker) {
			k.expect(k.RegistryAuthConfigs()["ghcr.io"].IdentityToken() == "t", "auth %v", k.RegistryAuthConfigs())
		}},
		{"registry-auth", "as Docker has it", Params{"registry": "ghcr.io", "auth": "dTpw"}, func(k checker) {
			k.expect(k.RegistryAuthConfigs()["ghcr.io"].Auth() == "dTpw", "auth %v", k.RegistryAuthConfigs())
		}},
		{"registry-auth", "an authority of its own", Params{"registry": "ghcr.io", "ca": testCAPEM()}, func(k checker) {
			k.expect(string(k.RegistryTLSConfigs()["ghcr.io"].CA()) == testCAPEM(), "TLS %v", k.RegistryTLSConfigs())
		}},
		{"registry-auth", "unchecked", Params{"registry": "ghcr.io", "insecure_skip_verify": true}, func(k checker) {
			k.expect(k.RegistryTLSConfigs()["ghcr.io"].InsecureSkipVerify() && len(k.RegistryAuthConfigs()) == 0, "TLS %v", k.RegistryTLSConfigs())
		}},
		{"registry-mirrors", "several endpoints", Params{"mirrors": map[string]any{"docker.io": "http://10.5.0.1:5000 https://b/v2/x", "*": "http://10.5.0.1:5009"}, "override_path": true}, func(k checker) {
			m := k.RegistryMirrorConfigs()
			k.expect(len(m) == 2 && len(m["*"].Endpoints()) == 1 && len(m["docker.io"].Endpoints()) == 2, "mirrors %v", m)
			e := m["docker.io"].Endpoints()[1]
			k.expect(e.Endpoint() == "https://b/v2/x" && e.OverridePath() && !m["docker.io"].SkipFallback(), "endpoint %v", e)
		}},
		{"registry-mirrors", "without a way round", Params{"mirrors": "docker.io=http://10.5.0.1:5000", "skip_fallback": true}, func(k checker) {
			k.expect(k.RegistryMirrorConfigs()["docker.io"].SkipFallback(), "mirrors %v", k.RegistryMirrorConfigs())
		}},
		{"harbor-mirror", "with a password", Params{"url": "https://harbor.example.com:8443/", "username": "admin", "password": "p"}, func(k checker) {
			m := k.RegistryMirrorConfigs()
			k.expect(slices.Equal(slices.Sorted(maps.Keys(m)), []string{"docker.io", "gcr.io", "ghcr.io", "registry.k8s.io"}), "mirrors %v", m)
			for name, mirror := range m {
				e := mirror.Endpoints()
				k.expect(len(e) == 1 && e[0].Endpoint() == "https://harbor.example.com:8443/v2/proxy-"+name && e[0].OverridePath(), "endpoints of %s: %v", name, e)
			}
			a := k.RegistryAuthConfigs()["harbor.example.com:8443"]
			k.expect(a != nil && a.Username() == "admin" && a.Password() == "p", "auth %v", k.RegistryAuthConfigs())
		}},
		{"manager-mirror", "with an authority of its own", Params{"manager": "https://10.0.0.2:5000/", "registries": "docker.io, ghcr.io", "ca": testCAPEM()}, func(k checker) {
			m := k.RegistryMirrorConfigs()
			k.expect(slices.Equal(slices.Sorted(maps.Keys(m)), []string{"docker.io", "ghcr.io"}), "mirrors %v", m)
			for name, mirror := range m {
				e := mirror.Endpoints()
				k.expect(len(e) == 1 && e[0].Endpoint() == "https://10.0.0.2:5000" && !e[0].OverridePath() && !mirror.SkipFallback(), "endpoints of %s: %v", name, e)
			}
			k.expect(string(k.RegistryTLSConfigs()["10.0.0.2:5000"].CA()) == testCAPEM(), "TLS %v", k.RegistryTLSConfigs())
		}},
		{"manager-mirror", "without a way round", Params{"manager": "http://10.0.0.2:5000", "skip_fallback": true}, func(k checker) {
			k.expect(k.RegistryMirrorConfigs()["factory.talos.dev"].SkipFallback() && len(k.RegistryTLSConfigs()) == 0, "mirrors %v", k.RegistryMirrorConfigs())
		}},
	}
}

func gpuCases() []recipeCase {
	var out []recipeCase
	for name, driver := range map[string]string{"nvidia-open": "nvidia-open-gpu-kernel-modules", "nvidia-proprietary": "nonfree-kmod-nvidia"} {
		out = append(
			out,
			recipeCase{name, "long support", nil, func(k checker) { k.expectGPU("lts", driver, "nvidia-container-toolkit") }},
			recipeCase{name, "newer drivers", Params{"branch": "production"}, func(k checker) { k.expectGPU("production", driver, "nvidia-container-toolkit") }},
		)
	}
	return append(
		out,
		recipeCase{"nvidia-fabric-manager", "open", nil, func(k checker) {
			k.expectGPU("lts", "nvidia-open-gpu-kernel-modules", "nvidia-container-toolkit", "nvidia-fabricmanager")
		}},
		recipeCase{"nvidia-fabric-manager", "proprietary", Params{"driver": "proprietary", "branch": "production"}, func(k checker) {
			k.expectGPU("production", "nonfree-kmod-nvidia", "nvidia-container-toolkit", "nvidia-fabricmanager")
		}},
		recipeCase{"nvidia-default-runtime", "for all pods", nil, func(k checker) {
			section := `[plugins."io.containerd.grpc.v1.cri".containerd]`
			if k.minor >= 8 {
				section = `[plugins."io.containerd.cri.v1.runtime".containerd]`
			}
			k.expectCRI(section)
			k.expectCRIContains(`default_runtime_name = "nvidia"`)
		}},
	)
}

// expectGPU checks the extensions, kernel modules and sysctl.
func (c checker) expectGPU(branch string, extensions ...string) {
	c.Helper()
	for i, name := range extensions {
		extensions[i] = "siderolabs/" + strings.TrimPrefix(name, "siderolabs/")
		if c.minor >= 8 && !strings.HasSuffix(extensions[i], branch) {
			extensions[i] += "-" + branch
		}
	}
	c.expect(slices.Equal(c.Schematic.Extensions, extensions), "extensions %v, want %v", c.Schematic.Extensions, extensions)
	var modules []string
	for _, m := range c.KernelModuleConfigs() {
		modules = append(modules, m.Name())
	}
	c.expect(slices.Equal(modules, []string{"nvidia", "nvidia_uvm", "nvidia_drm", "nvidia_modeset"}), "modules %v", modules)
	c.expect(c.SysctlConfig()["net.core.bpf_jit_harden"] == "1", "sysctls %v", c.SysctlConfig())
	c.expect(strings.Contains(strings.Join(c.Notes, "\n"), "kind: RuntimeClass"), "no runtime class in the notes")
}

func kubernetesCases() []recipeCase {
	return []recipeCase{
		{"talos-api-access", "for readers", Params{"roles": "os:reader,os:etcd:backup", "namespaces": "kube-system"}, func(k checker) {
			a := k.K8sTalosAPIAccessConfig()
			if k.role == fleet.Worker {
				k.expect(a == nil, "workers have it")
				return
			}
			k.expect(a != nil && slices.Equal(a.AllowedRoles(), []string{"os:reader", "os:etcd:backup"}) && slices.Equal(a.AllowedKubernetesNamespaces(), []string{"kube-system"}), "access %v", a)
		}},
		{"node-labels", "for all", Params{"labels": "example.com/rack=r13a25,empty="}, func(k checker) {
			labels := k.K8sNodeConfig().Labels()
			empty, there := labels["empty"]
			k.expect(labels["example.com/rack"] == "r13a25" && there && empty == "", "labels %v", labels)
			k.expectDefaultLabels()
		}},
		{"node-labels", "for control planes", Params{"labels": "node-role.kubernetes.io/infra=", "control_planes": true}, func(k checker) {
			_, there := k.K8sNodeConfig().Labels()["node-role.kubernetes.io/infra"]
			k.expect(there == (k.role == fleet.ControlPlane), "labels %v", k.K8sNodeConfig().Labels())
			k.expectDefaultLabels()
		}},
		{"node-taints", "for all", Params{"taints": "role=database:NoSchedule\ndedicated=NoExecute"}, func(k checker) {
			k.expectDefaultLabels()
			if k.role == fleet.Worker && k.minor < 14 {
				taints, ok := k.K8sKubeletConfig().ExtraConfig()["registerWithTaints"].([]any)
				if !ok || len(taints) != 2 {
					k.Fatalf("kubelet config %v", k.K8sKubeletConfig().ExtraConfig())
				}
				first, second := taints[0].(map[string]any), taints[1].(map[string]any)
				k.expect(maps.Equal(first, map[string]any{"key": "dedicated", "effect": "NoExecute"}), "taint %v", first)
				k.expect(maps.Equal(second, map[string]any{"key": "role", "value": "database", "effect": "NoSchedule"}), "taint %v", second)
				return
			}
			taints := k.K8sNodeConfig().Taints()
			k.expect(taints["role"] == "database:NoSchedule" && taints["dedicated"] == "NoExecute", "taints %v", taints)
		}},
		{"node-taints", "for control planes", Params{"taints": "role=database:NoSchedule", "control_planes": true}, func(k checker) {
			_, there := k.K8sNodeConfig().Taints()["role"]
			k.expect(there == (k.role == fleet.ControlPlane) && k.K8sKubeletConfig().ExtraConfig()["registerWithTaints"] == nil, "taints %v", k.K8sNodeConfig().Taints())
			k.expectDefaultLabels()
		}},
		{"control-plane-workloads", "pods and load balancers", nil, func(k checker) {
			_, isTainted := k.K8sNodeConfig().Taints()["node-role.kubernetes.io/control-plane"]
			_, isExcluded := k.K8sNodeConfig().Labels()["node.kubernetes.io/exclude-from-external-load-balancers"]
			k.expect(!isTainted && !isExcluded, "tainted: %t, excluded from load balancers: %t", isTainted, isExcluded)
		}},
		{"kubelet-certificates", "requested", nil, func(k checker) {
			args := k.K8sKubeletConfig().ExtraArgs()
			k.expect(slices.Equal(args["rotate-server-certificates"], []string{"true"}), "kubelet arguments %v", args)
		}},
		{"cni-none", "no Flannel", nil, func(k checker) {
			k.expect(k.K8sFlannelCNIConfig() == nil, "there is Flannel")
			k.expect(!k.alone || k.role == fleet.Worker || k.K8sProxyConfig().Enabled(), "there is no kube-proxy either")
		}},
		{"no-kube-proxy", "no kube-proxy", nil, func(k checker) {
			k.expect(k.role == fleet.Worker || !k.K8sProxyConfig().Enabled(), "kube-proxy is enabled")
			k.expect(!k.alone || k.role == fleet.Worker || k.K8sFlannelCNIConfig() != nil, "there is no Flannel either")
		}},
		{"custom-ca", "trusted", Params{"certificates": testCAPEM()}, func(k checker) {
			if k.minor < 8 {
				files, err := k.Machine().Files()
				at := slices.IndexFunc(files, func(f config.File) bool { return f.Path() == "/etc/ssl/certs/ca-certificates" })
				if err != nil || at < 0 {
					k.Fatalf("files %v (%v)", files, err)
				}
				k.expect(files[at].Op() == "append" && files[at].Permissions() == 0o644 && files[at].Content() == testCAPEM(), "file %v", files[at])
				return
			}
			roots := strings.Join(k.TrustedRoots().ExtraTrustedRootCertificates(), "")
			k.expect(strings.HasSuffix(roots, testCAPEM()), "roots %q", roots)
		}},
	}
}

// expectDefaultLabels checks that a control plane still has the labels and taints that Talos generates.
func (c checker) expectDefaultLabels() {
	c.Helper()
	if c.role == fleet.Worker || c.minor < 14 {
		return // before 1.14 Talos adds them on the node
	}
	_, label := c.K8sNodeConfig().Labels()["node-role.kubernetes.io/control-plane"]
	taint := c.K8sNodeConfig().Taints()["node-role.kubernetes.io/control-plane"] == "NoSchedule"
	// The recipe control-plane-workloads removes the taint.
	c.expect(label && (taint || !c.alone), "labels %v, taints %v", c.K8sNodeConfig().Labels(), c.K8sNodeConfig().Taints())
}
