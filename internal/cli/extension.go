package cli

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/extension"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

func (p *program) extensionCommand() *cobra.Command {
	return p.newGroupCommand("extension", "Build and install custom system extensions",
		`A system extension adds files to Talos, and often a service that runs as a privileged container. "init"
scaffolds an extension, and "install" rolls it out to a cluster. "init", "lint" and "build" need no manager.

For official extensions, use a schematic. See docs/guides/extensions.md.`,
		p.extensionInit(), p.extensionLint(), p.extensionInstall(), extensionList.build(p), p.extensionRemove(),
		p.extensionBuild())
}

func (p *program) extensionInit() *cobra.Command {
	var t extension.Template
	var dir string
	cmd := &cobra.Command{
		Use: "init NAME", Short: "Scaffold an extension with a service",
		Long: `Create an extension in a new directory: a manifest, a service definition, and a place for the binary.

Use a static Linux binary, or a script together with its interpreter. You can pass one per architecture.`,
		Example: `  talos-manager extension init hello-world --binary ./hello --author "Platform team"
  talos-manager extension init hello-world --binary ./hello-amd64 --binary ./hello-arm64`, Args: expectArgs("NAME"),
	}
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		t.Name = args[0]
		dir = cmp.Or(dir, t.Name)
		files, err := extension.Init(dir, t)
		if err != nil {
			return err
		}
		p.Notef("extension %s created in %s", t.Name, dir)
		if len(t.Programs) == 0 {
			p.Notef("hint: put its binary at %s", filepath.Join(dir, "rootfs", extension.ContainerDir, t.Name, t.Name))
		}
		p.suggestExtensionInstall(dir)
		return p.show(files, func(tab *term.Table) {
			for _, f := range files {
				tab.Row(filepath.Join(dir, f))
			}
		})
	}
	f := cmd.Flags()
	f.StringVar(&dir, "dir", "", "directory to create; default: NAME")
	f.StringArrayVar(&t.Programs, "binary", nil, "binary that the service runs; repeat for each architecture")
	f.StringVar(&t.Version, "version", "", `extension version (default "v1.0.0")`)
	f.StringVar(&t.Author, "author", "", "author for the manifest")
	f.StringVar(&t.Description, "description", "", "description for the manifest")
	f.StringVar(&t.Talos, "talos-version", "", `compatible Talos versions (default ">= v1.6.0")`)
	must(cmd.MarkFlagDirname("dir"))
	return cmd
}

func (p *program) suggestExtensionInstall(dir string) {
	p.Notef("hint: to install it: %s", fleet.Command("extension install", term.QuoteForShell(dir), "--cluster", fleet.NamePlaceholder))
}

// extensionLintResult is the JSON and YAML output of extension lint.
type extensionLintResult struct {
	Name          string              `json:"name"`
	Version       string              `json:"version"`
	Architectures []string            `json:"architectures"`
	Services      []string            `json:"services,omitempty"`
	Problems      []extension.Problem `json:"problems,omitempty"`
}

func (p *program) extensionLint() *cobra.Command {
	o := extension.LintOptions{ForImager: true}
	cmd := &cobra.Command{
		Use: "lint DIR", Short: "Check an extension",
		Long: `Find problems that would prevent Talos from loading an extension or starting its service. Each finding has a
file, line, field and suggested fix. The exit code is 3 if there are errors; warnings do not affect it.`,
		Example: "  talos-manager extension lint hello-world --talos-version v1.13.9", Args: expectArgs("DIR"),
	}
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		o.Talos = machineconfig.TalosRelease(o.Talos)
		e, problems, err := extension.Lint(args[0], o)
		if err != nil {
			return err
		}
		problems = append(problems, e.InstallProblems()...)
		m := e.Manifest.Metadata
		v := extensionLintResult{Name: m.Name, Version: m.Version, Architectures: e.Architectures, Problems: problems}
		for _, s := range e.Services {
			v.Services = append(v.Services, s.ID())
		}
		if err := p.show(v, func(t *term.Table) { v.writeTable(t) }); err != nil {
			return err
		}
		if p.Output == "table" {
			p.printExtensionWarnings(problems)
		}
		return problems.Err()
	}
	cmd.Flags().StringVar(&o.Talos, "talos-version", "", "Talos version to check against; default: from the manifest")
	cmd.ValidArgsFunction = completeDirectory

	return cmd
}

func completeDirectory(_ *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return nil, cobra.ShellCompDirectiveFilterDirs
}

func (r extensionLintResult) writeTable(t *term.Table) {
	t.Field("extension", strings.TrimSpace(r.Name+" "+r.Version))
	t.Field("architectures", strings.Join(r.Architectures, ", "))
	t.Field("services", strings.Join(r.Services, ", "))
}

// printExtensionWarnings prints warnings and their hints to stderr.
func (p *program) printExtensionWarnings(problems extension.Problems) {
	for _, w := range problems.Warnings() {
		fmt.Fprintf(p.Err, "warning: %s\n", term.StripControlChars(w.Error()))
		if w.Hint != "" {
			fmt.Fprintf(p.Err, "hint: %s\n", term.StripControlChars(w.Hint))
		}
	}
}

func (p *program) extensionBuild() *cobra.Command {
	var to, push string
	var architectures []string
	var o extension.PushOptions
	cmd := &cobra.Command{
		Use: "build DIR", Short: "Build an extension into an OCI image",
		Long: `Build an OCI image of an extension for each architecture, and write it to a directory, FILE.tar or a
registry. Builds are reproducible. Fix all lint errors first.

Use the image with the Talos imager's --system-extension-image. Managed nodes do not need it: "extension install" takes
the directory. To push to a registry, run docker login first.`,
		Example: `  talos-manager extension build hello-world --output image
  talos-manager extension build hello-world --push ghcr.io/me/hello-world:v1.0.0
  talos-manager extension build hello-world --arch arm64 --push localhost:5000/hello-world`, Args: expectArgs("DIR"),
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if to == "" && push == "" {
			return &term.UsageError{Text: "extension build: specify --output or --push", Hint: cmd.UseLine()}
		}
		e, problems, err := extension.Lint(args[0], extension.LintOptions{ForImager: true})
		if err != nil {
			return err
		}
		p.printExtensionWarnings(problems)
		if err := problems.Err(); err != nil {
			return err
		}
		images, err := e.Build(architectures...)
		if err != nil {
			return err
		}
		if to != "" {
			if err := images.Write(to); err != nil {
				return err
			}
			p.Notef("written to %s", to)
		}
		if push != "" {
			o.UserAgent = "talos-manager/" + p.build.Version
			ref, err := images.Push(cmd.Context(), push, o)
			if err != nil {
				return err
			}
			p.Notef("pushed as %s", ref)
		}
		p.suggestExtensionInstall(args[0])
		return p.showBuiltImages(images)
	}
	f := cmd.Flags()
	f.StringVar(&to, "output", "", "directory for an OCI image layout, or FILE.tar")
	f.StringVar(&push, "push", "", "image reference to push to; the default tag is the extension's version")
	f.StringSliceVar(&architectures, "arch", nil, "amd64, arm64 or both; default: all that have binaries")
	f.BoolVar(&o.PlainHTTP, "plain-http", false, "connect to the registry without TLS; not needed for localhost")
	must(cmd.MarkFlagDirname("output"))
	completeFlagValues(cmd, "arch", extension.Architectures()...)
	cmd.ValidArgsFunction = completeDirectory
	return cmd
}

func (p *program) showBuiltImages(images *extension.Images) error {
	index, err := images.Index.Digest()
	if err != nil {
		return fleet.Errorf(fleet.Internal, "digest of the images: %w", err)
	}
	return p.show(nil, func(t *term.Table) {
		t.Row("IMAGE", "PLATFORM", "DIGEST", "SIZE")
		name := images.Name + ":" + images.Version
		for _, i := range images.PerArch {
			t.Row(name, "linux/"+i.Architecture, i.Digest, fleet.FormatBytes(i.Size))
		}
		t.Row(name, "all", index.String(), "")
	})
}
