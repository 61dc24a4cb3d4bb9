package talosnode

import (
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/pflag"
)

// programsTable lists the flags, feature gates and admission plugins of each Kubernetes minor.
//
//go:embed programs.txt
var programsTable string

// kubeRelease lists the flags, gates and plugins that one Kubernetes minor supports.
type kubeRelease struct {
	minor          int
	namesByProgram map[string][]string // flags by program, and the admission plugins as "plugin"
	flagTypes      map[string]string   // by "program flag"; simple types only
	gates          map[string]gateSpec
}

type gateSpec struct {
	stage                    string
	enabledByDefault, locked bool
	dependencies             []string
}

// kubeReleases returns the releases by minor. It also contains the etcd 3.x minors, with flags only.
var kubeReleases = sync.OnceValue(func() map[int]*kubeRelease {
	all := map[int]*kubeRelease{}
	for line := range strings.Lines(programsTable) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		f := strings.Fields(strings.ReplaceAll(line, ",", " "))
		first, _ := strconv.Atoi(f[2])
		last, _ := strconv.Atoi(f[3])
		for m := first; m <= last; m++ {
			if all[m] == nil {
				all[m] = &kubeRelease{m, map[string][]string{}, map[string]string{}, map[string]gateSpec{}}
			}
			if f[0] == "gate" {
				all[m].gates[f[1]] = gateSpec{f[4], f[5] == "true", f[6] == "locked", f[7:]}
			} else {
				all[m].namesByProgram[f[0]] = append(all[m].namesByProgram[f[0]], f[1])
				all[m].flagTypes[f[0]+" "+f[1]] = strings.Join(f[4:], "")
			}
		}
	}
	return all
})

// checkStartup returns the error with which a program exits, given these arguments and the gates in its config file. For most
// flags it checks only the name and simple types, not the meaning of the value.
func (r *kubeRelease) checkStartup(program string, args []string, fileGates map[string]bool) error {
	flags, err := r.parseFlags(program, args)
	if err != nil {
		return err
	}
	emulated, err := r.emulatedRelease(flags["emulated-version"])
	if err != nil {
		return err
	}
	given, err := parseGates(flags["feature-gates"], slices.Contains(r.namesByProgram[program], "emulated-version"))
	if err != nil {
		return err
	}

	gates := map[string]bool{}
	maps.Copy(gates, fileGates)
	maps.Copy(gates, given)
	if err := r.validateGates(gates, emulated); err != nil {
		return err
	}
	return r.validatePlugins(flags)
}

// parseFlags reads arguments of the form --name=value as pflag does.
func (r *kubeRelease) parseFlags(program string, args []string) (map[string][]string, error) {
	flags := map[string][]string{}
	for _, arg := range args {
		rawName, value, _ := strings.Cut(strings.TrimPrefix(arg, "--"), "=")
		name := strings.ReplaceAll(rawName, "_", "-")
		if rawName == "" || rawName[0] == '-' {
			return nil, fmt.Errorf("bad flag syntax: %s", arg)
		}
		if !slices.Contains(r.namesByProgram[program], name) {
			return nil, fmt.Errorf("unknown flag: --%s", rawName)
		}
		if err := checkFlagValue(name, r.flagTypes[program+" "+name], value); err != nil {
			return nil, err
		}
		flags[name] = append(flags[name], value)
	}
	return flags, nil
}

// checkFlagValue parses a flag's value with pflag.
func checkFlagValue(name, valueType, value string) error {
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	switch valueType {
	case "bool":
		set.Bool(name, false, "")
	case "int":
		set.Int(name, 0, "")
	case "uint":
		set.Uint(name, 0, "")
	case "float":
		set.Float64(name, 0, "")
	case "duration":
		set.Duration(name, 0, "")
	default:
		return nil
	}
	return set.Set(name, value)
}

// emulatedRelease returns the release that --emulated-version names (component-base/compatibility/version.go).
func (r *kubeRelease) emulatedRelease(values []string) (*kubeRelease, error) {
	if len(values) == 0 || values[0] == "" {
		return r, nil
	}
	version, oldest := strings.TrimPrefix(values[0], "kube="), max(31, r.minor-3)
	if m := minorVersion("v" + strings.TrimPrefix(version, "v") + ".0"); oldest <= m && m <= r.minor {
		return kubeReleases()[m], nil
	}
	return nil, fmt.Errorf("emulation version %s is not between [1.%d, 1.%d.0]", version, oldest, r.minor)
}

// parseGates parses the values of --feature-gates. Programs that can emulate a version accept a component prefix on each gate
// (component-base/compatibility/registry.go).
func parseGates(values []string, allowComponentPrefix bool) (map[string]bool, error) {
	gates, used := map[string]bool{}, map[string]bool{}
	for _, pair := range splitList(values) {
		component := ""
		if before, after, ok := strings.Cut(pair, ":"); ok && allowComponentPrefix {
			component, pair = strings.TrimSpace(before), after
		}
		if used[component] = true; used[""] && used["kube"] {
			return nil, errors.New("set kube feature gates with default empty prefix or kube: prefix consistently, do not mix use")
		}
		if component != "" && component != "kube" {
			return nil, fmt.Errorf("component not registered: %s", component)
		}

		name, value, ok := strings.Cut(pair, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		if !ok && allowComponentPrefix && name == "" {
			continue
		}
		if !ok {
			return nil, fmt.Errorf("missing bool value for %s", name)
		}
		on, err := strconv.ParseBool(value)
		if err != nil {
			return nil, fmt.Errorf("invalid value of %s=%s, err: %w", name, value, err)
		}
		gates[name] = on
	}
	return gates, nil
}

// validateGates follows unsafeSetFromMap in component-base/featuregate/feature_gate.go.
func (r *kubeRelease) validateGates(gates map[string]bool, emulated *kubeRelease) error {
	for _, name := range slices.Sorted(maps.Keys(gates)) {
		current, known := r.gates[name]
		spec, existed := emulated.gates[name]
		switch {
		case !known:
			return fmt.Errorf("unrecognized feature gate: %s", name)
		case !existed && current.stage == "alpha":
			return fmt.Errorf("cannot set feature gate %s to %t, feature is PreAlpha at emulated version 1.%d", name, gates[name], emulated.minor)
		case spec.locked && spec.enabledByDefault != gates[name]:
			return fmt.Errorf("cannot set feature gate %s to %t, feature is locked to %t", name, gates[name], spec.enabledByDefault)
		}
	}
	if len(gates) == 0 || emulated != r { // the table lacks the dependencies of emulated versions
		return nil
	}

	enabled := func(name string) bool {
		for _, key := range []string{name, map[string]string{"alpha": "AllAlpha", "beta": "AllBeta"}[r.gates[name].stage]} {
			if on, set := gates[key]; set {
				return on
			}
		}
		return r.gates[name].enabledByDefault
	}
	for _, name := range slices.Sorted(maps.Keys(r.gates)) {
		if off := slices.DeleteFunc(slices.Clone(r.gates[name].dependencies), enabled); len(off) > 0 && enabled(name) {
			return fmt.Errorf("%s is enabled, but depends on features that are disabled: %v", name, off)
		}
	}
	return nil
}

// validatePlugins follows AdmissionOptions.Validate of kube-apiserver.
func (r *kubeRelease) validatePlugins(flags map[string][]string) error {
	const enable, disable = "enable-admission-plugins", "disable-admission-plugins"
	if flags["admission-control"] != nil && len(flags[enable])+len(flags[disable]) > 0 {
		return errors.New("admission-control and enable-admission-plugins/disable-admission-plugins flags are mutually exclusive")
	}
	for _, flag := range []string{enable, disable} {
		for _, name := range splitList(flags[flag]) {
			if !slices.Contains(r.namesByProgram["plugin"], name) {
				return fmt.Errorf("%s plugin %q is unknown", flag, name)
			}
			if flag == disable && slices.Contains(splitList(flags[enable]), name) {
				return fmt.Errorf("[%s] in enable-admission-plugins and disable-admission-plugins overlapped", name)
			}
		}
	}
	return nil
}

// splitList returns the non-empty items of a repeatable, comma-separated flag.
func splitList(values []string) []string {
	return strings.FieldsFunc(strings.Join(values, ","), func(r rune) bool { return r == ',' })
}
