package diff

// findListRule looks up a list by kind and path, or by path alone for lists that several kinds share.
func findListRule(kind, path string) listRule {
	if rule, ok := listRules[kind+" "+path]; ok {
		return rule
	}
	return listRules[path]
}

// orderedKinds lists the kinds whose document order matters. The API server consults its authorizers in that order
// (k8s/control_plane.go of Talos). Documents of other kinds are independent, or Talos sorts them.
var orderedKinds = []string{"KubeAuthorizerConfig"}

// listRules covers the lists that are not plain ordered sequences.
var listRules = map[string]listRule{
	// Certificate names and addresses, and CA bundles, are sets.
	"machine.certSANs":                   {set: true},
	"machine.acceptedCAs":                {set: true},
	"cluster.acceptedCAs":                {set: true},
	"cluster.apiServer.certSANs":         {set: true},
	"KubeAPIServerConfig certExtraSANs":  {set: true},
	"KubeAPIServerCAConfig acceptedCAs":  {set: true},
	"KubeAggregatorCAConfig acceptedCAs": {set: true},

	"KubeServiceAccountConfig accepted.publicKeys": {set: true}, // any key may verify a token

	// Roles and namespaces are only tested for membership.
	"machine.features.kubernetesTalosAPIAccess.allowedRoles":                {set: true},
	"machine.features.kubernetesTalosAPIAccess.allowedKubernetesNamespaces": {set: true},
	"KubeTalosAPIAccessConfig allowedRoles":                                 {set: true},
	"KubeTalosAPIAccessConfig allowedKubernetesNamespaces":                  {set: true},

	// The network controllers create a named resource for each element, and read them by name.
	"machine.network.interfaces":                                {key: "interface|deviceSelector"},
	"machine.network.interfaces[].addresses":                    {set: true},
	"machine.network.interfaces[].routes":                       {key: "network", set: true},
	"machine.network.interfaces[].vlans":                        {key: "vlanId"},
	"machine.network.interfaces[].vlans[].addresses":            {set: true},
	"machine.network.interfaces[].vlans[].routes":               {key: "network", set: true},
	"machine.network.interfaces[].wireguard.peers":              {key: "publicKey", set: true}, // sorted by Talos
	"machine.network.interfaces[].wireguard.peers[].allowedIPs": {set: true},
	"machine.network.interfaces[].bridge.interfaces":            {set: true},
	"machine.network.extraHostEntries":                          {key: "ip"},
	"addresses":                                                 {key: "address", set: true},
	"routes":                                                    {key: "destination", set: true},
	"VethConfig peer.addresses":                                 {key: "address", set: true},
	"VethConfig peer.routes":                                    {key: "destination", set: true},
	"WireguardConfig peers":                                     {key: "publicKey", set: true},
	"WireguardConfig peers[].allowedIPs":                        {set: true},
	"BridgeConfig links":                                        {set: true}, // unlike a bond, whose first link provides the MAC
	"VRFConfig links":                                           {set: true},
	"KubeSpanEndpointsConfig extraAnnouncedEndpoints":           {set: true},
	"BGPInstanceConfig neighbors":                               {key: "address|link", ordered: true},
	"ResolverConfig nameservers":                                {key: "address", ordered: true}, // queried in this order
	"NetworkRuleConfig ingress":                                 {key: "subnet", set: true},
	"NetworkRuleConfig portSelector.ports":                      {set: true},
	"EthernetConfig wakeOnLan":                                  {set: true},

	// Elements are identified by name, path or destination.
	"machine.pods":                           {key: "metadata.name"},
	"machine.disks":                          {key: "device"},
	"machine.files":                          {key: "path"},
	"machine.kernel.modules":                 {key: "name"},
	"machine.seccompProfiles":                {key: "name"},
	"machine.logging.destinations":           {key: "endpoint", set: true},
	"machine.kubelet.extraMounts":            {key: "destination", ordered: true}, // mounts may be nested
	"cluster.apiServer.extraVolumes":         {key: "mountPath"},
	"cluster.controllerManager.extraVolumes": {key: "mountPath"},
	"cluster.scheduler.extraVolumes":         {key: "mountPath"},
	"cluster.apiServer.admissionControl":     {key: "name"},
	"cluster.apiServer.authorizationConfig":  {key: "name", ordered: true}, // queried in this order
	"cluster.inlineManifests":                {key: "name"},
	"machine.install.extensions":             {key: "image", ordered: true},
	"RegistryMirrorConfig endpoints":         {key: "url", ordered: true},   // tried in this order
	"ImageVerificationConfig rules":          {key: "image", ordered: true}, // the first match wins

	// In LUKS, the slot identifies a key; options and PCRs are bit sets.
	"machine.systemDiskEncryption.state.keys":        {key: "slot"},
	"machine.systemDiskEncryption.ephemeral.keys":    {key: "slot"},
	"machine.systemDiskEncryption.state.options":     {set: true},
	"machine.systemDiskEncryption.ephemeral.options": {set: true},
	"encryption.keys":                    {key: "slot"},
	"encryption.keys[].tpm.options.pcrs": {set: true},
	"encryption.options":                 {set: true},

	// Environment and files of extension services and containers.
	"ExtensionServiceConfig configFiles":         {key: "mountPath"},
	"ExtensionServiceConfig environment":         {key: "="},
	"ContainerConfig environment":                {key: "="},
	"ContainerConfig mounts":                     {key: "userVolume.destination|tmpfs.destination|hostPath.destination", ordered: true},
	"ContainerConfig security.capabilities.add":  {set: true},
	"ContainerConfig security.capabilities.drop": {set: true},
	"ContainerConfig dependsOn.paths":            {set: true},
	"ContainerConfig dependsOn.networks":         {set: true},
	"ContainerConfig dependsOn.containers":       {set: true},
}
