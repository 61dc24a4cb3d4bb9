package cli

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile/foreign"
	"github.com/talos-manager/talos-manager/internal/machineconfig/sops"
)

type converter func(path string, o foreign.Options) (foreign.Result, error)

func (p *program) importCommand() *cobra.Command {
	return p.newGroupCommand("import", "Import from talhelper, Terraform, Omni and other tools", "Convert another tool's files, or import the Rails application's database. To import a running cluster, see \"cluster adopt\".",
		p.importRailsCommand(),
		p.importFrom("talhelper", "a talconfig.yaml with its patches", "talos/", foreign.Talhelper),
		p.importFrom("topf", "a topf.yaml with its patches", "talos/", foreign.Topf),
		p.importFrom("omni", "an Omni cluster template", "template.yaml", foreign.Omni),
		p.importFrom("terraform", "Terraform or OpenTofu state", "terraform.tfstate", foreign.Terraform),
	)
}

func (p *program) importFrom(tool, what, example string, convert converter) *cobra.Command {
	var output fleetOutput
	options := foreign.Options{Getenv: os.Getenv, Decrypt: decryptForImport}
	cmd := &cobra.Command{
		Use: tool + " PATH", Short: "Convert " + what, Args: expectArgs("PATH"),
		Long: "Convert " + what + ` to files for apply. PATH is the file or its directory. Anything not converted is reported on stderr, with
file and line. SOPS files are decrypted with your age key. Known secrets are omitted: --seal includes them, encrypted.`,
		Example: fmt.Sprintf("  talos-manager import %[1]s %[2]s\n  talos-manager import %[1]s %[2]s --dir fleet --seal @recipients.txt", tool, example),
		RunE: func(_ *cobra.Command, args []string) error {
			recipients, err := p.readSealRecipients(output)
			if err != nil {
				return err
			}
			path := inputPath(args[0])
			if path == stdinName {
				if options.Stdin, err = p.openInput(path); err != nil {
					return err
				}
			}
			result, err := term.ReadInterruptibly(p.interrupted, func() (foreign.Result, error) { // stdin or a template may never end
				return convert(path, options)
			})
			if err != nil {
				return err
			}
			return p.writeImport(output, result, recipients)
		},
	}
	output.addFlags(cmd)
	if tool == "omni" {
		cmd.Flags().StringVar(&options.Endpoint, "endpoint", "", "Kubernetes API URL, which templates do not contain: https://HOST:6443")
	}
	return cmd
}

// decryptForImport is sops.Decrypt with hints that suit an import. An import needs the file encrypted, to know what is secret.
func decryptForImport(name string, text []byte) ([]byte, error) {
	const reencrypt = "in a copy of the directory, run sops decrypt -i FILE && sops encrypt -i --age YOUR_PUBLIC_KEY FILE"
	plain, err := sops.Decrypt(name, text, sopsKeys)
	if e, ok := errors.AsType[*fleet.Error](err); ok {
		return nil, e.WithHint("%s", strings.Replace(e.Hint, sops.PipeHint(), reencrypt, 1))
	}
	return plain, err
}

func (p *program) writeImport(output fleetOutput, result foreign.Result, recipients []string) error {
	secrets := fleetfile.Fleet{Secrets: result.Fleet.Secrets}
	result.Fleet.Secrets = nil
	files := client.Export{Fleet: string(fleetfile.Write(result.Fleet))}
	switch {
	case len(secrets.Secrets) == 0:
	case len(recipients) == 0:
		files.Notes = []string{"secrets are omitted, and a new cluster cannot be applied without them. Add --seal with your age public key to include them, encrypted"}
	default:
		sealed, err := sops.Encrypt(fleetfile.Write(secrets), fleetfile.SealedKeys, recipients, time.Now())
		if err != nil {
			return err
		}
		files.Secrets = string(sealed)
	}

	err := p.writeFleet(output, files)
	if err == nil {
		for _, skipped := range result.Skipped {
			p.Notef("%s", term.StripControlChars(skipped.String()))
		}
	}
	return err
}
