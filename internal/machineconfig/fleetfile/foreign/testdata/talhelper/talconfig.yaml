clusterName: prod
talosVersion: ${talosVersion}
kubernetesVersion: 1.36.3 # $notAVariable
endpoint: https://k8s.example.com:6443
domain: ${DOMAIN:-prod.local}
allowSchedulingOnControlPlanes: true
additionalApiServerCertSans: &sans [k8s.example.com, "api.${SECRET_DOMAIN}"]
additionalMachineCertSans: *sans
clusterPodNets: [10.42.0.0/16]
clusterSvcNets: [10.43.0.0/16]
cniConfig: {name: none}
inlineManifests:
  - {name: greeting, contents: "@./patches/manifest.yaml", skipEnvsubst: true}
imageFactory: {registryURL: factory.example.com}
clusterPodNet: [10.44.0.0/16]
patches:
  - "@./patches/sysctls.yaml"
  - "@./patches/empty.yaml"
  - "@./patches/licence.sops.yaml"
  - |
    machine:
      kubelet:
        extraArgs: {max-pods: "${maxPods}"}
controlPlane:
  schematic: &storage
    customization: {systemExtensions: {officialExtensions: [siderolabs/iscsi-tools]}}
  nodeLabels:
    name: "{{ .MachineConfig.MachineNetwork.NetworkHostname | upper }}"
  nodeAnnotations:
    installer: "{{ .MachineConfig.MachineInstall.InstallImage }}"
  patches:
    - "cluster: {etcd: {advertisedSubnets: [10.0.0.0/16]}}"
worker:
  nameservers: [185.12.64.1]
  kernelModules: [{name: nbd}]
  certSANs: [workers.example.com]
  ingressFirewall:
    defaultAction: accept
    rules:
      - {name: kubelet, portSelector: {ports: [10250], protocol: tcp}, ingress: [{subnet: 10.0.0.0/16}]}
  extensionServices:
    - {name: tailscale, environment: ["TS_AUTHKEY=${TS_AUTHKEY}"]}
  patches:
    - "machine: {time: {servers: [ntp1.hetzner.de]}}"
nodes:
  - &plane
    hostname: cp-1
    ipAddress: 203.0.113.11, 10.0.0.2
    controlPlane: true
    installDisk: /dev/nvme0n1
  - <<: *plane
    hostname: cp-2.example.com
    ipAddress: 203.0.113.12
  - hostname: db-1
    ipAddress: 203.0.113.21
    installDiskSelector: {size: ">= 400GB", type: nvme}
    schematic: *storage
    nodeTaints: {dedicated: "db:NoSchedule"}
    kernelModules: [{name: drbd}]
    certSANs: [db.example.com]
    networkInterfaces:
      - deviceSelector: {hardwareAddr: "a8:a1:59:00:00:01"}
        dhcp: true
        vlans: [{vlanId: 4000, mtu: 1400, addresses: [10.0.1.11/24]}]
    machineFiles:
      - {path: /var/etc/motd, op: create, permissions: 0o644, content: "costs $$5, in $${HOME}"}
    volumes:
      - {name: EPHEMERAL, provisioning: {maxSize: 100GiB}}
    userVolumes:
      - {name: data, provisioning: {diskSelector: {match: "!system_disk"}, minSize: 10GiB}}
    patches:
      - 'machine: {kubelet: {extraArgs: {max-pods: "50"}}}'
  - hostname: web-1
    ipAddress: 203.0.113.22
    installDiskSelector: {busPath: /pci0000:00/*}
    talosImageURL: factory.talos.dev/installer/0123
    overridePatches: true
    patches:
      - "machine: {registries: {config: {ghcr.io: {auth: {username: ci, password: typed-in-clear}}}}}"
