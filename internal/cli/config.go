package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) configCommand() *cobra.Command {
	return p.newGroupCommand("config", "Manage shared patch sets, and work on config files offline",
		`A config is a named set of patches that clusters and servers can share. Patches use talosctl's formats:
strategic merge patches, documents or JSON patches. They can use per-server variables: ${hostname}, ${private_ip},
${public_ip}, ${vlan} and ${bootstrap_disk_wwid}. Each save creates a revision.`,
		p.configCreate(), configList.build(p), p.configShow(), p.configUpdate(), configDelete.build(p),
		p.configRender(), p.configDiff(), p.configLint(), p.configModernise(),
		p.configGenerate(), p.configPatch(), p.configValidate())
}

func addConfigContentFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.String("patch-all", "", "patch for every server, YAML or @FILE")
	f.String("patch-control-plane", "", "patch for control planes, YAML or @FILE")
	f.String("patch-worker", "", "patch for workers, YAML or @FILE")
	addStructFlags(cmd, client.ConfigContents{})
	f.Bool("no-variables", false, "do not expand ${…} in the patches, for example in scripts")
}

// applyConfigContentFlags updates c from the flags that were given.
func (p *program) applyConfigContentFlags(f *pflag.FlagSet, c *client.ConfigContents) error {
	for _, patch := range []client.Patch{{Name: "all"}, {Name: "control-plane", Role: client.ControlPlane}, {Name: "worker", Role: client.Worker}} {
		flag := "patch-" + patch.Name
		if v := optionalStringFlag(f, flag); v != nil {
			var err error
			if patch.Text, err = p.readFlagText(flag, *v); err != nil {
				return err
			}
			if noVariables, err := f.GetBool("no-variables"); err == nil && noVariables {
				patch.Text = escapeVariables(patch.Text)
			}
			c.SetPatch(patch)
		}
	}

	readStructFlags(f, c)
	return nil
}

func (p *program) configCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create a config",
		Example: "  talos-manager config create base --patch-all @all.yaml --patch-worker @worker.yaml", Args: expectArgs("NAME"),
	}
	addConfigContentFlags(cmd)
	n := client.NewConfig{}
	addModerniseFlag(cmd, &n.Modernise)
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		n.Name = args[0]
		if err := p.applyConfigContentFlags(cmd.Flags(), &n.ConfigContents); err != nil {
			return err
		}
		v, err := c.CreateConfig(ctx, n)
		if err != nil {
			return err
		}
		p.Notef("config %s created, revision %.12s", v.Name, v.Revision)
		if n.Modernise {
			p.printSchematicParts(v.ConfigContents)
		}
		return configList.showOne(p, v)
	})

	return cmd
}

func formatPatchNames(c client.ConfigContents) (text string) {
	for i, patch := range c.Patches {
		if i > 0 {
			text += ", "
		}
		text += patch.Name
		if patch.Off {
			text += " (off)"
		}
	}
	return text
}

var configList = listCommand[client.Config]{
	Use:     "list [CONFIG...]",
	Short:   "List configs",
	Example: "  talos-manager config list",
	Names:   configNames,
	List:    (*client.Client).Configs,
	Get:     (*client.Client).Config,
	Noun:    "configs",
	Hint:    "talos-manager config create NAME --patch-all @FILE",
	Write: func(t *term.Table, all []client.Config) {
		t.Header("NAME", "REVISION", "PATCHES", "KUBESPAN", "UPDATED")
		for _, c := range all {
			t.Row(c.Name, fmt.Sprintf("%.12s", c.Revision), formatPatchNames(c.ConfigContents), yesOrEmpty(c.KubeSpan), t.Age(c.UpdatedAt))
		}
	},
}

func (p *program) configShow() *cobra.Command {
	var secrets bool
	cmd := &cobra.Command{
		Use: "show CONFIG", Short: "Show a config with its patches", Example: "  talos-manager config show base", Args: expectArgs("CONFIG"),
		ValidArgsFunction: p.completeArgs(configNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			get := c.Config
			if secrets {
				get = c.ConfigWithSecrets
			}
			v, err := get(ctx, args[0])
			if err != nil {
				return err
			}
			p.noteHiddenSecrets(v.Hidden)
			return p.show(v, func(t *term.Table) {
				t.Field("name", v.Name)
				t.Field("id", v.ID)
				t.Field("revision", v.Revision)
				t.Field("created", t.Ago(v.CreatedAt))
				t.Field("updated", t.Ago(v.UpdatedAt))
				writeStructFields(t, v)
				for _, patch := range v.Patches {
					t.Block("patch "+patch.Name, patch.Text)
				}
			})
		}),
	}
	addSecretsFlag(cmd, &secrets)

	return cmd
}

func (p *program) configUpdate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "update CONFIG", Short: "Update a config",
		Long: `Update a config. Omitted flags keep their values; an empty patch removes it. Changes that would break a
server or conflict with another change are refused. Running nodes keep their machine config until "cluster apply".`,
		Example: "  talos-manager config update base --patch-worker @worker.yaml\n  talos-manager config update base --name common", Args: expectArgs("CONFIG"),
		ValidArgsFunction: p.completeArgs(configNames, false),
	}
	addConfigContentFlags(cmd)
	cmd.Flags().String("name", "", "new name")
	var modernise, next bool
	addModerniseFlag(cmd, &modernise)
	addNextInstallFlag(cmd, &next)
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		if cmd.Flags().NFlag() == 0 {
			return &term.UsageError{Text: "config update: no changes specified", Hint: "--patch-all @FILE, …; see --help"}
		}
		v, err := c.Config(ctx, args[0])
		if err != nil {
			return err
		}
		u := client.ConfigUpdate{Revision: v.Revision, ConfigContents: v.ConfigContents, Modernise: modernise, NextInstall: next}
		if n := optionalStringFlag(cmd.Flags(), "name"); n != nil {
			u.Name = *n
		}
		if err := p.applyConfigContentFlags(cmd.Flags(), &u.ConfigContents); err != nil {
			return err
		}
		old := v.Revision
		if v, err = c.UpdateConfig(ctx, v.ID, u); err != nil {
			return err
		}
		if v.Revision == old {
			p.Notef("config %s unchanged, revision %.12s", v.Name, v.Revision)
		} else {
			p.Notef("config %s saved, revision %.12s", v.Name, v.Revision)
			p.printOutdatedNodesOfLayer(ctx, c, client.LayerRef{Scope: client.ScopeConfig, Owner: v.ID})
		}
		if modernise {
			p.printSchematicParts(v.ConfigContents)
		}
		return configList.showOne(p, v)
	})

	return cmd
}

var configDelete = removeCommand{
	Use:     "delete CONFIG",
	Short:   "Delete an unused config",
	Example: "  talos-manager config delete base",
	Names:   configNames,
	Remove:  (*client.Client).DeleteConfig,
	Done:    "config %s deleted",
}
