package manage_test

// toolsClusters are clusters as common tools create them.
var toolsClusters = []externalCluster{
	{tool: "talosctl 1.9", talos: "v1.9.5", form: "v1.9.5"},
	{tool: "talosctl 1.10", talos: "v1.10.7", form: "v1.10.7"},
	{tool: "talosctl 1.11", talos: "v1.11.6", form: "v1.11.6"},
	{tool: "talosctl 1.12", talos: "v1.12.4", form: "v1.12.4"},
	{tool: "talosctl 1.13", talos: "v1.13.9", form: "v1.13.9"},
	{tool: "talosctl 1.14", talos: "v1.14.1", form: "v1.14.1"},
	{tool: "talosctl 1.9, upgraded to 1.14", talos: "v1.14.1", form: "v1.9.5", kubernetes: "v1.36.3"},
	{tool: "talosctl 1.13, upgraded to 1.14", talos: "v1.14.1", form: "v1.13.9", kubernetes: "v1.36.3"},
	{tool: "talosctl 1.12, upgraded to 1.13", talos: "v1.13.9", form: "v1.12.4", kubernetes: "v1.35.4"},
	{tool: "talosctl 1.11, with a worker made by 1.13", talos: "v1.13.9", form: "v1.11.6", workerForm: "v1.13.9", kubernetes: "v1.34.1"},
	{tool: "talosctl 1.13, with a worker made by 1.14", talos: "v1.14.1", form: "v1.13.9", workerForm: "v1.14.1", kubernetes: "v1.36.3"},
	{tool: "talosctl 1.14, with a worker made by Terraform for 1.12", talos: "v1.14.1", form: "v1.14.1", workerForm: "v1.12.4", kubernetes: "v1.36.3", wholeOnly: true},
	{
		tool: "Terraform", talos: "v1.13.9", form: "v1.9", image: "ghcr.io/siderolabs/installer:v1.13.0", kubernetes: "v1.34.2", endpoint: "https://kube.example.com:6443",
		patch: `machine:
  install: {disk: /dev/sda}
  network: {hostname: NAME, interfaces: [{interface: eth0, dhcp: true}, {interface: eth1, dhcp: true}]}
  kubelet: {nodeIP: {validSubnets: [10.0.0.0/16]}, extraArgs: {cloud-provider: external, rotate-server-certificates: true}}
  sysctls: {net.core.somaxconn: "65535"}
  time: {servers: [ntp1.hetzner.de, ntp2.hetzner.com]}
cluster:
  externalCloudProvider: {enabled: true}
  network: {cni: {name: none}, podSubnets: [10.0.16.0/20], serviceSubnets: [10.0.8.0/21], dnsDomain: cluster.local}
  proxy: {disabled: true}
  discovery: {enabled: true, registries: {kubernetes: {disabled: false}, service: {disabled: true}}}
`,
		planes: `machine:
  certSANs: [203.0.113.10, 10.0.1.1, kube.example.com]
  features: {kubernetesTalosAPIAccess: {enabled: true, allowedRoles: [os:reader], allowedKubernetesNamespaces: [kube-system]}}
cluster:
  allowSchedulingOnControlPlanes: false
  apiServer: {certSANs: [203.0.113.10, 10.0.1.1, kube.example.com]}
  etcd: {advertisedSubnets: [10.0.0.0/16], extraArgs: {listen-metrics-urls: "http://0.0.0.0:2381"}}
  controllerManager: {extraArgs: {bind-address: 0.0.0.0}}
  scheduler: {extraArgs: {bind-address: 0.0.0.0}}
  inlineManifests: [{name: hcloud-secret, contents: "apiVersion: v1\nkind: Secret\ntype: Opaque\nmetadata:\n  name: hcloud\n  namespace: kube-system\ndata:\n  token: aGVsbG8=\n"}]
  externalCloudProvider: {manifests: ["https://raw.githubusercontent.com/siderolabs/talos-cloud-controller-manager/main/docs/deploy/cloud-controller-manager.yml"]}
`,
		worker: "machine: {nodeLabels: {node.kubernetes.io/pool: workers}}\n",
	},
	{
		tool: "Terraform for 1.14", talos: "v1.14.1", form: "v1.14", image: "factory.talos.dev/metal-installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba:v1.14.0",
		patch:  "apiVersion: v1alpha1\nkind: HostnameConfig\nauto: 'off'\nhostname: NAME\n---\napiVersion: v1alpha1\nkind: KubeNetworkConfig\npodSubnets: [10.0.16.0/20]\nserviceSubnets: [10.0.8.0/21]\n---\napiVersion: v1alpha1\nkind: KubeFlannelCNIConfig\n$patch: delete\n",
		planes: "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.0.1.100\nlink: eth1\n",
	},
	{
		tool: "the Rails application", talos: "v1.11.6", form: "v1.10.3", image: "ghcr.io/siderolabs/installer:v1.8.3", kubernetes: "v1.31.4", kubespan: true,
		patch: `machine:
  install: {disk: /dev/nvme0n1, extraKernelArgs: [cpufreq.default_governor=performance]}
  network:
    hostname: NAME
    kubespan: {enabled: true, advertiseKubernetesNetworks: true, mtu: 1320}
    interfaces: [{dhcp: true, interface: eth0, vlans: [{addresses: [10.0.1.1/21], mtu: 1400, vlanId: 4001}]}]
  sysctls: {vm.max_map_count: 262144}
  systemDiskEncryption: {ephemeral: {provider: luks2, keys: [{nodeID: {}, slot: 0}]}, state: {provider: luks2, keys: [{nodeID: {}, slot: 0}]}}
  kubelet: {extraMounts: [{destination: /var/openebs/local, options: [rbind, rshared, rw], source: /var/openebs/local, type: bind}]}
  registries: {config: {registry.example.com: {auth: {username: me, password: letmein-please}}}}
---
apiVersion: v1alpha1
kind: VolumeConfig
name: EPHEMERAL
provisioning: {diskSelector: {match: "disk.wwid == 'naa.5000c500a1b2c3d9'"}, minSize: 10GB, grow: true}
`,
	},
	{
		tool: "talhelper", talos: "v1.12.4", form: "v1.12.4", image: "factory.talos.dev/metal-installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba:v1.12.1", endpoint: "https://192.168.200.10:6443",
		patch: `machine:
  nodeLabels: {rack: rack1a}
  kernel: {modules: [{name: br_netfilter, parameters: [nf_conntrack_max=131072]}]}
  files: [{content: "TZ=Europe/Berlin\n", op: create, path: /var/etc/tz, permissions: 420}]
---
apiVersion: v1alpha1
kind: HostnameConfig
auto: 'off'
hostname: NAME
---
apiVersion: v1alpha1
kind: ExtensionServiceConfig
name: nut-client
environment: [UPS_NAME=ups]
---
apiVersion: v1alpha1
kind: UserVolumeConfig
name: local
provisioning: {diskSelector: {match: "disk.transport == 'nvme' && !system_disk"}, minSize: 100GiB}
---
apiVersion: v1alpha1
kind: NetworkDefaultActionConfig
ingress: block
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: kubelet-ingress
portSelector: {ports: [10250], protocol: tcp}
ingress: [{subnet: 192.168.200.0/24}]
`,
		planes: "cluster: {allowSchedulingOnControlPlanes: true, apiServer: {certSANs: [192.168.200.10]}}\n",
	},
	{
		tool: "talm", talos: "v1.11.6", form: "v1.11.6", endpoint: "https://192.168.100.10:6443",
		patch: `machine:
  kubelet: {nodeIP: {validSubnets: [192.168.100.0/24]}, extraConfig: {maxPods: 512, cpuManagerPolicy: static}}
  kernel: {modules: [{name: openvswitch}, {name: drbd, parameters: [usermode_helper=disabled]}, {name: zfs}]}
  certSANs: [127.0.0.1]
  files: [{content: "[plugins]\n  [plugins.\"io.containerd.cri.v1.runtime\"]\n    device_ownership_from_security_context = true\n", path: /etc/cri/conf.d/20-customization.part, op: create}]
  install: {disk: /dev/sda, image: "ghcr.io/cozystack/cozystack/talos:v1.10.5"}
  network: {hostname: NAME, nameservers: [1.1.1.1, 8.8.8.8], interfaces: [{interface: eth0, addresses: [192.168.100.11/24], routes: [{network: 0.0.0.0/0, gateway: 192.168.100.1}]}]}
cluster:
  network: {cni: {name: none}, dnsDomain: cozy.local, podSubnets: [10.244.0.0/16], serviceSubnets: [10.96.0.0/16]}
`,
		planes: `machine: {nodeLabels: {node.kubernetes.io/exclude-from-external-load-balancers: {$patch: delete}}}
cluster:
  allowSchedulingOnControlPlanes: true
  controllerManager: {extraArgs: {bind-address: 0.0.0.0}}
  scheduler: {extraArgs: {bind-address: 0.0.0.0}}
  apiServer: {certSANs: [127.0.0.1]}
  proxy: {disabled: true}
  discovery: {enabled: false}
  etcd: {advertisedSubnets: [192.168.100.0/24]}
`,
	},
	{
		tool: "topf", talos: "v1.14.1", form: "v1.14.1",
		patch: `machine: {sysctls: {vm.nr_hugepages: "1024"}}
---
apiVersion: v1alpha1
kind: HostnameConfig
auto: 'off'
hostname: NAME
---
apiVersion: v1alpha1
kind: UnattendedInstallConfig
installer: {image: "factory.talos.dev/metal-installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba:v1.14.0"}
provisioning: {diskSelector: {match: "disk.dev_path == '/dev/vda'"}}
`,
	},
	{tool: "talosctl, behind a load balancer without a port", talos: "v1.13.9", form: "v1.13.9", endpoint: "https://kube.example.com", wholeOnly: true},
	{tool: "talosctl, for IPv6 only", talos: "v1.12.4", form: "v1.12.4", endpoint: "https://[2001:db8:1::1]:6443", v6: true, patch: `machine: {kubelet: {nodeIP: {validSubnets: [2001:db8::/32]}}}
cluster: {network: {podSubnets: ["fd00:10:244::/56"], serviceSubnets: ["fd00:10:96::/112"]}}
`},
	{tool: "talosctl, with two stacks", talos: "v1.14.1", form: "v1.14.1", patch: `apiVersion: v1alpha1
kind: KubeNetworkConfig
podSubnets: [10.244.0.0/16, "fd00:10:244::/56"]
serviceSubnets: [10.96.0.0/12, "fd00:10:96::/112"]
`},
	{
		tool: "talosctl, imported into Omni", talos: "v1.13.9", form: "v1.13.9", endpoint: "https://[fdae:41e4:649b:9303::1]:10005",
		patch: `apiVersion: v1alpha1
kind: SideroLinkConfig
apiUrl: https://omni.example.com?jointoken=w7uVuW3zbVKIYQuzEcyetAHeYMeo5q2L9RvkAVfCfSCD
---
apiVersion: v1alpha1
kind: EventSinkConfig
endpoint: '[fdae:41e4:649b:9303::1]:8090'
---
apiVersion: v1alpha1
kind: KmsgLogConfig
name: omni-kmsg
url: tcp://[fdae:41e4:649b:9303::1]:8092
`,
	},
}
