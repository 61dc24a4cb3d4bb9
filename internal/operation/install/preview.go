package install

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
)

// Preview describes what an install would do to a server, based on the records and its last facts.
type Preview struct {
	Server       string
	Cluster      string
	TalosVersion string
	Schematic    string // factory ID; "" for a plain image
	Image        string // URL of the image to write; "" with kexec
	Plain        bool   // the image comes from the settings, not the factory
	Kernel       string // URLs of what kexec starts; "" if an image is written
	Initramfs    string
	Delivery     fleet.Delivery
	Boot         fleet.BootMethod
	// Maintenance is set if Talos answers in maintenance mode. It gets its config and installs itself, and the rescue system
	// steps are skipped.
	Maintenance bool
	FactsAt     time.Time // when the facts below were read; zero if never
	Disk        fleet.Disk
	Contents    []string // of the disk; they would be lost
	Policy      fleet.DiskPolicy
	Verdict     string // the policy's verdict on the disk; "" if none could be chosen
	Question    string // the question that it would ask, or ""
	Meta        []client.PreviewMeta
	Steps       []string // of the operation, in order
	Scripts     []PreviewScript
	Problems    []Problem // they would make the install fail or be refused
	Warnings    []Problem // what would go wrong after a successful install
}

// PreviewScript is a script that would be run on the machine.
type PreviewScript struct {
	Step    string   // the step that runs it
	Name    string   // file name
	Args    []string // "…" for values that are known only at run time
	Summary string   // the first sentence of its header comment
	Text    string
}

// CommandLine returns the script's name and its shell-quoted arguments.
func (s PreviewScript) CommandLine() string {
	line := s.Name
	for _, a := range s.Args {
		if a == "" || strings.ContainsAny(a, " $&?*{}'\"\\|;<>()") {
			a = "'" + strings.ReplaceAll(a, "'", `'\''`) + "'"
		}
		line += " " + a
	}
	return line
}

// DryRunInstall reports what an install of the server would do. It changes nothing and contacts neither the provider nor the
// image factory. It only probes a manually added server for maintenance mode, and reads the start of an image that the settings
// name.
func (o *Operations) DryRunInstall(ctx context.Context, ref string, options Options) (Preview, error) {
	s, err := o.serverToInstall(ctx, ref)
	if err != nil {
		return Preview{}, err
	}
	return o.DryRunInstallOn(ctx, s, options)
}

// DryRunInstallOn is like DryRunInstall for a server whose install disk may differ from the stored one.
func (o *Operations) DryRunInstallOn(ctx context.Context, s fleet.Server, options Options) (p Preview, err error) {
	if err := options.Check(); err != nil {
		return Preview{}, err
	}

	options = o.withDelivery(s, options)
	p = Preview{Server: s.Name, FactsAt: s.Facts.At, Delivery: options.Delivery, Boot: cmp.Or(options.Boot, fleet.BootImage)}
	if p.Boot == fleet.BootAuto {
		if p.Boot, _, err = o.preferredBootMethod(ctx, s); err != nil {
			return p, err
		}
	}

	if p.Maintenance = o.probeMaintenanceMode(ctx, s)[s.ID]; p.Maintenance {
		p.Delivery = fleet.Push
	}
	extensions, err := o.Store.ExtensionsOf(ctx, s)
	if err != nil {
		return p, err
	}
	if p.Warnings, err = o.approvalWarnings(ctx, s); err != nil {
		return p, err
	}
	p.Steps, p.Warnings = o.previewSteps(p, len(extensions) > 0), append(p.Warnings, o.installWarnings(ctx, s, options)...)
	if p.Problems, _, err = o.predictProblems(ctx, s, options, p.Maintenance); err != nil {
		return p, err
	}

	for _, fill := range []func(context.Context, fleet.Server, Options, *Preview) error{o.previewImage, o.previewDisk, o.previewMeta} {
		if err := fill(ctx, s, options, &p); err != nil {
			return p, err
		}
	}

	if !p.Maintenance {
		p.Scripts, err = o.previewScripts(s, options, p)
	}
	return p, err
}

// previewSteps returns the names of the steps that would do any work.
func (o *Operations) previewSteps(p Preview, upgrades bool) []string {
	var all, idle []string
	if p.Maintenance {
		idle = []string{stepArmRescue, stepBootRescue, stepReach}
		for _, step := range slices.Concat(o.imageSteps(), o.kexecSteps()) {
			idle = append(idle, step.Name)
		}
	}
	steps := o.installSteps(p.Boot)
	if upgrades {
		steps = o.withUpgradeSteps(steps)
	}
	for _, step := range steps {
		if !slices.Contains(idle, step.Name) {
			all = append(all, step.Name)
		}
	}
	return all
}

// previewImage fills in the image URLs. The factory names images by content hash, so it need not be contacted.
func (o *Operations) previewImage(ctx context.Context, s fleet.Server, options Options, p *Preview) error {
	rendered, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return ctx.Err() // already reported as a problem
	}
	p.Cluster, p.TalosVersion = rendered.Cluster.Name, rendered.Input.TalosVersion
	viaManager := o.usesImageCache(options)

	version, arch := rendered.Input.TalosVersion, string(s.Architecture)
	if p.Maintenance { // it pulls the installer that its config names
		p.Schematic, err = o.Factory.SchematicID(rendered.Schematic.YAML)
		return err
	}

	if p.Boot == fleet.BootKexec {
		p.Schematic, err = o.Factory.SchematicID(rendered.Schematic.YAML)
		p.Kernel, p.Initramfs = o.Factory.KernelURL(p.Schematic, version, arch), o.Factory.InitramfsURL(p.Schematic, version, arch)
		if viaManager {
			p.Kernel, p.Initramfs = o.ImageCache.URL(p.Kernel, ""), o.ImageCache.URL(p.Initramfs, "")
		}
		return err
	}

	p.Image, p.Plain = o.Images[s.Architecture], true
	if p.Image == "" {
		if p.Schematic, err = o.imageSchematicID(rendered, p.Delivery); err != nil {
			return err
		}
		p.Image, p.Plain = o.Factory.ImageURL(p.Schematic, version, "metal", arch), false
	}

	if viaManager {
		p.Image = o.ImageCache.URL(p.Image, options.ImageSHA256)
	}
	return nil
}

// imageSchematicID computes the schematic ID that prepareFactoryImage would use, without contacting the factory.
func (o *Operations) imageSchematicID(rendered patches.ServerConfig, delivery fleet.Delivery) (string, error) {
	if delivery == fleet.Push {
		return o.Factory.SchematicID(rendered.Schematic.YAML)
	}
	yaml, err := o.Factory.WithKernelArg(rendered.Schematic.YAML, "talos.config="+o.configURL())
	if err != nil {
		return "", err
	}
	return o.Factory.SchematicID(yaml)
}

// previewDisk fills in the disk and its verdict from the last facts.
func (o *Operations) previewDisk(ctx context.Context, s fleet.Server, options Options, p *Preview) error {
	if s.Facts.At.IsZero() || !s.Assignment.Assigned() {
		return nil
	}
	v, policy, err := o.predictVerdict(ctx, s, options, p.Maintenance)
	p.Disk, p.Contents, p.Policy, p.Verdict, p.Question = v.Disk, v.Disk.Contents, policy, v.Summary, v.Question.Text
	if v.AlreadyInstalled {
		p.Contents, p.Steps = nil, o.previewSteps(*p, true)
	}
	return err
}

func (o *Operations) previewMeta(ctx context.Context, s fleet.Server, options Options, p *Preview) error {
	if p.Maintenance {
		return nil
	}
	values, err := o.metaValuesFor(ctx, s, options)
	if err != nil {
		p.Problems = append(p.Problems, problemFrom(err))
		return ctx.Err()
	}
	if p.Delivery == fleet.Pull && p.Boot != fleet.BootKexec { // with kexec, the kernel command line carries the code
		values[rescue.MetaDownloadURLCode] = placeholder
	}
	names := map[uint8]string{rescue.MetaNetworkConfig: "static network", rescue.MetaDownloadURLCode: "one-time code", rescue.MetaUUIDOverride: "UUID"}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		p.Meta = append(p.Meta, client.PreviewMeta{Key: key, Name: names[key], Value: values[key]})
	}
	return nil
}

// placeholder stands for a value that is known only at run time.
const placeholder = "…"

// scriptCall is a script, its arguments, and the step that runs it.
type scriptCall struct {
	step, name string
	args       []string
}

// previewScripts lists the scripts that run on the machine, in order.
func (o *Operations) previewScripts(s fleet.Server, options Options, p Preview) ([]PreviewScript, error) {
	disk := placeholder
	if p.Disk.Name != "" {
		disk = "/dev/" + p.Disk.Name // its name when the facts were read
	}

	calls := []scriptCall{{"read the facts", "facts.sh", rescue.Tools}, {"release the disk", "release-disk.sh", []string{disk}}}
	if p.Boot == fleet.BootKexec {
		calls = append(calls, kexecScriptCalls(p, disk)...)
	} else {
		calls = append(calls, o.imageScriptCalls(options, p, disk)...)
	}

	calls = append(calls,
		scriptCall{"clear the way for the boot", "disarm-loaders.sh", []string{placeholder}},
		scriptCall{"clear the way for the boot", "disarm-talos.sh", []string{placeholder, placeholder, placeholder}},
	)
	if s.Facts.Firmware != "bios" {
		calls = append(calls, scriptCall{"clear the way for the boot", "boot-order.sh", []string{placeholder}})
	}

	if p.Boot == fleet.BootKexec {
		calls = append(calls, scriptCall{"start Talos' kernel", "kexec.sh", []string{placeholder}})
	}
	var all []PreviewScript
	for _, c := range calls {
		text, err := rescue.Scripts.ReadFile("scripts/" + c.name)
		if err != nil {
			return nil, fmt.Errorf("script %s: %w", c.name, err)
		}
		all = append(all, PreviewScript{Step: c.step, Name: c.name, Args: c.args, Summary: scriptSummary(string(text)), Text: string(text)})
	}

	return all, nil
}

// imageScriptCalls returns the calls that write an image and its boot data. META is always written for pull delivery, and for push
// only if it has values.
func (o *Operations) imageScriptCalls(options Options, p Preview, disk string) []scriptCall {
	path, _, _ := strings.Cut(p.Image, "?")
	write := []string{placeholder, disk, p.Image, path[strings.LastIndex(path, ".")+1:], options.ImageSHA256, placeholder}
	calls := []scriptCall{
		{"write the image", "start.sh", append([]string{"write-image.sh"}, write...)},
		{"write the image", "write-image.sh", write},
		{"write the image", "boot-loader.sh", []string{disk}},
		{"write the image", "write-status.sh", nil},
	}
	if len(p.Meta) > 0 {
		calls = append(calls, scriptCall{"write the boot data", "meta.sh", []string{"read", disk, placeholder, placeholder}}, scriptCall{"write the boot data", "meta.sh", []string{"write", disk, placeholder, placeholder}})
	}
	if p.Plain && p.Delivery == fleet.Pull {
		calls = append(calls, scriptCall{"write the boot data", "kernel-argument.sh", []string{"talos.config=" + o.configURL(), placeholder, placeholder}})
	}
	return calls
}

// kexecScriptCalls returns the calls that load a kernel. Its command line carries the values that META otherwise would.
func kexecScriptCalls(p Preview, disk string) []scriptCall {
	load := []string{placeholder, disk, p.Kernel, p.Initramfs}
	return []scriptCall{
		{"load Talos' kernel", "start.sh", append([]string{"load-kernel.sh"}, load...)},
		{"load Talos' kernel", "load-kernel.sh", load},
		{"load Talos' kernel", "write-status.sh", nil},
	}
}

// scriptSummary returns the first sentence of a script's header comment.
func scriptSummary(text string) string {
	var words []string
	for line := range strings.Lines(text) {
		line, comment := strings.CutPrefix(line, "#")
		if strings.HasPrefix(line, "!") {
			continue
		}
		if line = strings.TrimSpace(line); !comment || line == "" {
			break
		}
		words = append(words, line)
	}
	sentence := strings.Join(words, " ")
	if end := strings.Index(sentence, ". "); end >= 0 {
		sentence = sentence[:end+1]
	}
	return strings.TrimSuffix(sentence, ":")
}
