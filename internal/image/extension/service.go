package extension

import (
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/extensions/services"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ServiceFileDir is the directory of the root file system in which Talos looks for service files. It only reads *.yaml.
const ServiceFileDir = constants.ExtensionServiceConfigPath

// ContainerDir holds the root file system of each service's container, in a subdirectory named after the service.
const ContainerDir = constants.ExtensionServiceRootfsPath

// Service is one service of an extension.
type Service struct {
	services.Spec
	File string // relative to the extension's directory
}

// ID returns the service's name in Talos, as used by talosctl service and in the depends of other services.
func (s Service) ID() string { return "ext-" + s.Name }

// parseService parses and checks a service file. The file name only appears in problems. The Service holds as much as Talos could decode.
func parseService(file string, text []byte, talos targetVersions) (Service, Problems) {
	d := &document{file: file, talos: talos}
	s := Service{File: file}
	root := d.parse(text)
	if root == nil {
		return s, d.problems
	}
	d.checkService(root)
	// Talos' decoder and validation decide. Our checks have usually reported their errors already, and more clearly.
	err := root.Decode(&s.Spec)
	if err == nil {
		err = s.Validate()
	}
	if err != nil && d.problems.Err() == nil {
		d.addProblem(Problem{Line: errorLine(err), Text: strings.TrimSpace(err.Error())})
	}
	return s, d.problems
}

var serviceNamePattern = regexp.MustCompile(`^[-_a-z0-9]+$`)

func (d *document) checkService(root *yaml.Node) {
	fields := d.checkMapping(
		root, "",
		field{"name", d.stringCheck(d.checkServiceName)},
		field{"container", d.checkContainer},
		field{"depends", d.listCheck(d.checkDependency)},
		field{"restart", d.enumCheck(services.RestartKindStrings()...)},
		field{"logToConsole", d.checkLogToConsole},
		field{"runnerMode", d.enumCheck(services.RunnerModeStrings()...)},
		field{"preShutdown", d.checkPreShutdown},
	)
	if fields == nil {
		return
	}

	d.requireField(root, fields, "", "name", "set name: NAME; Talos will call the service ext-NAME")
	d.requireField(root, fields, "", "container", "add container with entrypoint: ./PROGRAM")
	d.requireField(root, fields, "", "restart", "set restart: always, or never or untilSuccess for one-shot services")
	hostMode := fields["runnerMode"] != nil && strings.EqualFold(yamlnode.Resolve(fields["runnerMode"]).Value, services.RunnerModeHost.String())
	if mode := fields["runnerMode"]; mode != nil && hostMode {
		if oldVersion := d.talos.describeIfOlder("1.14.0"); oldVersion != "" {
			d.addVersionProblem(mode, "runnerMode", "use a container, or require >= v1.14.1 in the manifest", "%s does not support it and runs a container instead", oldVersion)
		}
		if container := fields["container"]; container != nil {
			d.checkHostMode(yamlnode.Resolve(container))
		}
	}

	if hook := fields["preShutdown"]; hook != nil && !hostMode {
		d.addError(hook, "preShutdown", "remove it, or set runnerMode: host", "Talos runs it only for services in runnerMode: host")
	}
	if name := fields["name"]; name != nil {
		d.checkSelfDependency(yamlnode.Resolve(name).Value, fields["depends"])
	}
}

// addVersionProblem records an error if the Talos version was given explicitly, and a warning if it only comes from the manifest.
func (d *document) addVersionProblem(n *yaml.Node, fieldPath, hint, format string, args ...any) {
	if d.talos.explicit {
		d.addError(n, fieldPath, hint, format, args...)
		return
	}
	d.addWarning(n, fieldPath, hint, format, args...)
}

func (d *document) checkServiceName(n *yaml.Node, fieldPath, text string) {
	if strings.HasPrefix(text, "ext-") {
		d.addWarning(n, fieldPath, "use "+strings.TrimPrefix(text, "ext-"), "Talos adds the ext- prefix automatically")
	}
	if text == "" || serviceNamePattern.MatchString(text) {
		return
	}
	clean := strings.Trim(regexp.MustCompile(`[^-_a-z0-9]+`).ReplaceAllString(strings.ToLower(text), "-"), "-")
	hint := "use a-z, 0-9, - and _"
	if clean != "" {
		hint = "use " + clean
	}
	d.addError(n, fieldPath, hint, "%q may contain only a-z, 0-9, - and _", text)
}

func (d *document) checkContainer(n *yaml.Node, fieldPath string) {
	fields := d.checkMapping(
		n, fieldPath,
		field{"entrypoint", d.stringCheck(acceptAnyString)},
		field{"environment", d.listCheck(d.stringCheck(d.checkEnvVar))},
		field{"environmentFile", d.checkEnvironmentFile},
		field{"args", d.listCheck(d.stringCheck(acceptAnyString))},
		field{"mounts", d.listCheck(d.checkMount)},
		field{"security", d.checkSecurity},
	)
	d.requireField(n, fields, fieldPath, "entrypoint", "set entrypoint: ./PROGRAM, relative to "+ContainerDir+"/NAME")
}

var envVarPattern = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.-]*=`)

func (d *document) checkEnvVar(n *yaml.Node, fieldPath, text string) {
	if envVarPattern.MatchString(text) {
		return
	}
	hint := "use NAME=value"
	if name, value, ok := strings.Cut(text, ":"); ok {
		hint = "use " + strings.TrimSpace(name) + "=" + strings.TrimSpace(value)
	}
	d.addError(n, fieldPath, hint, "%q is not of the form NAME=value", text)
}

func (d *document) checkEnvironmentFile(n *yaml.Node, fieldPath string) {
	before := len(d.problems)
	d.checkAbsolutePath(n, fieldPath)
	if len(d.problems) == before && yamlnode.Resolve(n).Value != "" {
		d.addWarning(n, fieldPath, "use depends: [{configuration: true}] and set the variables in an ExtensionServiceConfig document of the machine config",
			"deprecated; the service would wait forever for a file that is never created")
	}
}

// checkLogToConsole checks a field that Talos 1.9 added. Older versions ignore it.
func (d *document) checkLogToConsole(n *yaml.Node, fieldPath string) {
	d.checkBool(n, fieldPath)
	if oldVersion := d.talos.describeIfOlder("1.9.0"); oldVersion != "" {
		d.addWarning(n, fieldPath, "", "%s does not support it, so logging is unchanged", oldVersion)
	}
}

func (d *document) checkSecurity(n *yaml.Node, fieldPath string) {
	d.checkMapping(
		n, fieldPath,
		field{"writeableSysfs", d.checkBool},
		field{"maskedPaths", d.listCheck(d.checkAbsolutePath)},
		field{"readonlyPaths", d.listCheck(d.checkAbsolutePath)},
		field{"writeableRootfs", d.checkBool},
		field{"rootfsPropagation", d.enumCheck(propagationModes()...)},
	)
}

// propagationModes returns the values that runc accepts for rootfs propagation (libcontainer specconv/spec_linux.go).
func propagationModes() []string {
	return []string{"shared", "slave", "private", "unbindable", "rshared", "rslave", "rprivate", "runbindable"}
}

func (d *document) checkPreShutdown(n *yaml.Node, fieldPath string) {
	fields := d.checkMapping(
		n, fieldPath,
		field{"entrypoint", d.checkAbsolutePath},
		field{"args", d.listCheck(d.stringCheck(acceptAnyString))},
		field{"timeout", d.checkDuration},
	)
	d.requireField(n, fields, fieldPath, "entrypoint", "set the absolute path of a host binary: entrypoint: /usr/local/bin/PROGRAM")
	d.requireField(n, fields, fieldPath, "timeout", "set how long shutdown waits for it: timeout: 30s")
}

// checkHostMode reports container settings that a service in runnerMode: host cannot have.
func (d *document) checkHostMode(container *yaml.Node) {
	if container.Kind != yaml.MappingNode {
		return
	}
	for i := 0; i+1 < len(container.Content); i += 2 {
		key, value := container.Content[i], yamlnode.Resolve(container.Content[i+1])
		fieldPath := "container." + key.Value
		switch key.Value {
		case "mounts", "security":
			if len(value.Content) > 0 {
				d.addError(key, fieldPath, "remove it, or remove runnerMode: host", "a service in runnerMode: host has no container")
			}
		case "entrypoint":
			if value.Kind == yaml.ScalarNode && value.Value != "" {
				d.checkAbsolutePath(value, fieldPath)
			}
		}
	}
}

// checkDependency checks one item of depends.
func (d *document) checkDependency(n *yaml.Node, fieldPath string) {
	if n = yamlnode.Resolve(n); n.Kind != yaml.MappingNode {
		hint := "use one of service: NAME, path: /PATH, network: [addresses], time: true, configuration: true"
		if n.Kind == yaml.ScalarNode {
			hint = "use - service: " + n.Value
			if full := map[string]string{"time": "true", "configuration": "true", "network": "[addresses]"}[n.Value]; full != "" {
				hint = "use - " + n.Value + ": " + full
			} else if strings.HasPrefix(n.Value, "/") {
				hint = "use - path: " + n.Value
			}
		}
		d.addError(n, fieldPath, hint, "%s is not a valid dependency", describeValue(n))
		return
	}

	fields := d.checkMapping(
		n, fieldPath,
		field{"service", d.stringCheck(d.checkServiceDependency)},
		field{"path", d.checkAbsolutePath},
		field{"network", d.listCheck(d.enumCheck(nethelpers.StatusStrings()...))},
		field{"time", d.checkBool},
		field{"configuration", d.checkConfigDependency},
	)
	var set []string
	for _, name := range []string{"service", "path", "network", "time", "configuration"} {
		if v := fields[name]; v != nil && isSet(yamlnode.Resolve(v)) {
			set = append(set, name)
		}
	}

	switch len(set) {
	case 1:
	case 0:
		d.addError(n, fieldPath, "use one of service: NAME, path: /PATH, network: [addresses], time: true, configuration: true, or remove the item", "the dependency is empty")
	default:
		d.addError(n, fieldPath, "use separate items: put a dash before "+strings.Join(set[1:], " and "), "Talos allows one dependency per item, but this has %s", strings.Join(set, " and "))
	}
}

// isSet reports whether Talos treats the value as set: not null, empty or false.
func isSet(n *yaml.Node) bool {
	var on bool
	switch {
	case yamlnode.IsNull(n), n.Kind == yaml.ScalarNode && n.Value == "", n.Kind == yaml.SequenceNode && len(n.Content) == 0:
		return false
	case n.Tag == "!!bool" && n.Decode(&on) == nil:
		return on
	}
	return true
}

// checkConfigDependency checks a dependency that Talos 1.7 added. Older versions see an empty item and reject the whole file.
func (d *document) checkConfigDependency(n *yaml.Node, fieldPath string) {
	d.checkBool(n, fieldPath)
	if oldVersion := d.talos.describeIfOlder("1.7.0"); oldVersion != "" {
		d.addVersionProblem(n, fieldPath, "require >= v1.7.0 in the manifest", "%s does not support it and rejects the whole file", oldVersion)
	}
}

// talosServices returns Talos' built-in services (internal/app/machined/pkg/system/services).
func talosServices() []string {
	return []string{"apid", "auditd", "containerd", "cri", "dashboard", "etcd", "kubelet", "machined", "syslogd", "trustd", "udevd"}
}

func (d *document) checkServiceDependency(n *yaml.Node, fieldPath, text string) {
	if text == "" || strings.HasPrefix(text, "ext-") || slices.Contains(talosServices(), text) {
		return
	}
	hint := "Talos services are " + strings.Join(talosServices(), ", ") + "; extension services are named ext-NAME"
	if other := map[string]string{"time": "time: true", "configuration": "configuration: true", "network": "network: [addresses]"}[text]; other != "" {
		hint = "use - " + other
	} else if similar := fleet.SimilarWords(text, talosServices()); len(similar) > 0 {
		hint = "use " + strings.Join(similar, " or ") + ", or ext-" + text + " for an extension service"
	}
	d.addWarning(n, fieldPath, hint, "Talos has no service %q, so this service would wait forever", text)
}

// checkSelfDependency reports a service that depends on itself.
func (d *document) checkSelfDependency(name string, depends *yaml.Node) {
	if depends == nil || name == "" {
		return
	}
	for _, item := range yamlnode.Resolve(depends).Content {
		item = yamlnode.Resolve(item)
		for i := 0; i+1 < len(item.Content) && item.Kind == yaml.MappingNode; i += 2 {
			if item.Content[i].Value == "service" && yamlnode.Resolve(item.Content[i+1]).Value == "ext-"+name {
				d.addError(item, "depends", "remove the item", "the service depends on itself")
			}
		}
	}
}
