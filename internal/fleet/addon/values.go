package addon

import "fmt"

// Facts are the properties of a cluster that the built-in values depend on.
type Facts struct {
	Location        string            // Cloud location for load balancers and volumes, like fsn1
	NetworkID       string            // of the cluster's Cloud network, if it has one
	PrivateTargets  bool              // all nodes are in that network, so load balancers can use their private addresses
	MTU             int               // of the path between nodes, before the CNI's overhead; 0 lets the CNI detect it
	SignedKubelets  bool              // the cluster's CA signs the serving certificates of all kubelets
	HasDefaultClass bool              // a StorageClass other than the CSI add-on's is the default
	IsRedundant     bool              // controllers get a second replica, and load balancers drop dead targets quickly
	TokenRevision   string            // changes with the token, and reveals nothing about it
	VolumeLabels    map[string]string // identify the cluster's volumes at Hetzner
}

// StorageClass is the name of the CSI add-on's class.
const StorageClass = "hcloud-volumes"

const controlPlaneRole = "node-role.kubernetes.io/control-plane"

type table = map[string]any

// Values returns the built-in values for a chart version. The user's values are merged over them.
func (b Builtin) Values(version string, f Facts) map[string]any {
	if b.values == nil {
		return nil
	}
	values := b.values(version, f)
	if f.IsRedundant {
		controller := b.controllerIn(values)
		controller[b.replicasKey] = 2
		if !b.IsCNI { // Cilium's chart keeps its replicas apart itself
			keepApart(controller, b.Name+f.TokenRevision) // a new token must roll out while a control plane is down
		}
	}
	return values
}

// WasRedundant reports whether earlier values were those for Facts.IsRedundant.
func (b Builtin) WasRedundant(values map[string]any) bool {
	return fmt.Sprint(b.controllerIn(values)[b.replicasKey]) == "2" // stored numbers come back as another type
}

func (b Builtin) controllerIn(values table) table {
	if nested, ok := values[b.controllerKey].(table); ok {
		return nested
	}
	return values
}

// keepApart makes it a requirement, because the add-on is applied when only one control plane may be up.
func keepApart(controller table, name string) {
	labels := table{"talos-manager/addon": name}
	controller["podLabels"] = labels
	controller["affinity"] = table{"podAntiAffinity": table{"requiredDuringSchedulingIgnoredDuringExecution": []table{
		{"labelSelector": table{"matchLabels": labels}, "topologyKey": "kubernetes.io/hostname"},
	}}}
}

// cloudControllerValues run only the Service controller. The manager sets provider IDs itself, so new nodes do not
// depend on the controller, and it never deletes a Node.
func cloudControllerValues(version string, f Facts) table {
	env := table{}
	setEnv := func(name, value string) { env[name] = table{"value": value} }
	values := tokenHolderValues(f)
	values["args"] = table{"controllers": "service-lb-controller"}
	values["env"] = env
	if f.Location != "" {
		setEnv("HCLOUD_LOAD_BALANCERS_LOCATION", f.Location)
	}
	if f.IsRedundant { // Hetzner's default sends requests to a dead node for 45 seconds or more
		setEnv("HCLOUD_LOAD_BALANCERS_HEALTH_CHECK_INTERVAL", "3s")
		setEnv("HCLOUD_LOAD_BALANCERS_HEALTH_CHECK_TIMEOUT", "3s")
		setEnv("HCLOUD_LOAD_BALANCERS_HEALTH_CHECK_RETRIES", "3")
	}
	if f.NetworkID == "" {
		return values
	}

	setEnv("HCLOUD_NETWORK", f.NetworkID)
	setEnv("HCLOUD_NETWORK_ROUTES_ENABLED", "false")        // the CNI uses a tunnel
	setEnv("HCLOUD_NETWORK_DISABLE_ATTACHED_CHECK", "true") // dedicated servers have no metadata service
	if f.PrivateTargets {
		setEnv("HCLOUD_LOAD_BALANCERS_USE_PRIVATE_IP", "true")
		setEnv("HCLOUD_LOAD_BALANCERS_DISABLE_PRIVATE_INGRESS", "true")
		// Dedicated servers that join later become targets too. Older versions need a Robot login for that.
		values["robot"] = table{"enabled": !isOlder(version, "1.31.0")}
	}
	return values
}

func csiValues(_ string, f Facts) table {
	controller := tokenHolderValues(f)
	controller["tolerations"] = tolerateControlPlanes()
	controller["hcloudVolumeDefaultLocation"] = f.Location
	if len(f.VolumeLabels) > 0 {
		controller["volumeExtraLabels"] = f.VolumeLabels
	}
	return table{
		"global":     table{"enableProvidedByTopology": true},
		"controller": controller,
		// The chart keeps its node pods off Robot servers, but not off servers of other providers.
		"node": table{"nodeSelector": table{"instance.hetzner.cloud/provided-by": "cloud"}},
		"storageClasses": []table{
			{"name": StorageClass, "defaultStorageClass": !f.HasDefaultClass, "reclaimPolicy": "Delete"},
		},
	}
}

// tokenHolderValues keep the token off the workers, and restart the pod for a new one, because it is read only once.
func tokenHolderValues(f Facts) table {
	return table{
		"nodeSelector":   table{controlPlaneRole: ""},
		"podAnnotations": table{"talos-manager/token-revision": f.TokenRevision},
	}
}

func tolerateControlPlanes() []table {
	return []table{{"key": controlPlaneRole, "operator": "Exists", "effect": "NoSchedule"}}
}

func metricsServerValues(_ string, f Facts) table {
	values := table{"tolerations": tolerateControlPlanes()}
	if !f.SignedKubelets {
		values["args"] = []string{"--kubelet-insecure-tls"}
	}
	return values
}

// ciliumValues suit Talos, which mounts the cgroups itself and does not let pods load kernel modules.
func ciliumValues(_ string, f Facts) table {
	return table{
		"ipam":   table{"mode": "kubernetes"},
		"cgroup": table{"autoMount": table{"enabled": false}, "hostRoot": "/sys/fs/cgroup"},
		"securityContext": table{"capabilities": table{
			"ciliumAgent": []string{
				"CHOWN", "KILL", "NET_ADMIN", "NET_RAW", "IPC_LOCK", "SYS_ADMIN", "SYS_RESOURCE",
				"DAC_OVERRIDE", "FOWNER", "SETGID", "SETUID",
			},
			"cleanCiliumState": []string{"NET_ADMIN", "SYS_ADMIN", "SYS_RESOURCE"},
		}},
		"kubeProxyReplacement": true,
		"k8sServiceHost":       "localhost", // KubePrism
		"k8sServicePort":       7445,
		"MTU":                  f.MTU,
		"hubble":               table{"enabled": false}, // every rendering would generate a new CA
		"rollOutCiliumPods":    true,                    // or changed values would wait for the next reboot
		"operator": table{
			"replicas":    1, // a second one cannot run in a single-node cluster
			"rollOutPods": true,
		},
	}
}
