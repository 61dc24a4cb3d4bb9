package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/cli/creds"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/agekey"
	"github.com/talos-manager/talos-manager/internal/machineconfig/sops"
)

// The files that --dir writes.
const (
	fleetFileName   = "fleet.yaml"
	secretsFileName = "secrets.sops.yaml"
)

// fleetOutput holds the flags of the commands that write the fleet as files.
type fleetOutput struct {
	folder  string
	seal    []string
	replace bool // earlier files of the fleet may be overwritten
}

func (o *fleetOutput) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&o.folder, "dir", "", "write "+fleetFileName+" to this directory, and with --seal "+secretsFileName)
	cmd.Flags().StringArrayVar(&o.seal, "seal", nil, "include secrets, encrypted for this age or SSH public key; @FILE has one key per line (repeatable)")
	must(cmd.MarkFlagDirname("dir"))
}

// readSealRecipients returns the public keys that --seal names.
func (p *program) readSealRecipients(o fleetOutput) (all []string, err error) {
	for _, value := range o.seal {
		text, err := p.readFlagText("seal", value)
		if err != nil {
			return nil, err
		}
		if agekey.ContainsSecret(text) { // it must not reach the manager
			return nil, &term.UsageError{Text: "--seal: this is a private key", Hint: "pass the public key: the output of age-keygen -y FILE, or an SSH .pub file"}
		}

		before := len(all)
		for line := range strings.Lines(text) {
			if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
				all = append(all, line)
			}
		}
		if len(all) == before {
			return nil, &term.UsageError{Text: fmt.Sprintf("--seal: %q has no public key", value), Hint: "use age1…, ssh-ed25519 …, or @FILE"}
		}
	}
	return all, nil
}

// writeFleet writes the documents and their sealed secrets to stdout or a folder, and the notes to stderr.
func (p *program) writeFleet(o fleetOutput, e client.Export) (err error) {
	switch {
	case o.folder != "":
		err = p.writeFleetFolder(o, e)
	case p.Output != "table":
		err = p.show(e, nil)
	case e.Secrets != "":
		_, err = io.WriteString(p.Out, e.Fleet+"---\n"+e.Secrets)
	default:
		_, err = io.WriteString(p.Out, e.Fleet)
	}
	if err != nil {
		return err
	}
	for _, note := range e.Notes {
		p.NoteWrapped("note: " + note)
	}
	return nil
}

func (p *program) writeFleetFolder(o fleetOutput, e client.Export) error {
	fleetPath, secretsPath := filepath.Join(o.folder, fleetFileName), filepath.Join(o.folder, secretsFileName)
	oldFleet, err := readReplaceable(fleetPath, e.Fleet, o.replace)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(o.folder, 0o755); err != nil {
		return creds.WrapWriteError(err)
	}

	if e.Secrets != "" { // first, so that the documents never refer to a missing secret
		old, err := readReplaceable(secretsPath, e.Secrets, o.replace)
		if err != nil {
			return err
		}
		if err := p.saveIfChanged(secretsPath, e.Secrets, !sameSealedSecrets(old, e.Secrets)); err != nil {
			return err
		}
	} else if _, err := os.Stat(secretsPath); err == nil {
		p.NoteWrapped("warning: " + secretsPath + " is from an earlier export, and an apply would save its values. Add --seal to update it")
	}
	if err := p.saveIfChanged(fleetPath, e.Fleet, oldFleet != e.Fleet || oldFleet == ""); err != nil {
		return err
	}
	p.warnOfRepeatedDocuments(o.folder, fleetPath, e.Fleet)
	return nil
}

func (p *program) saveIfChanged(path, text string, changed bool) error {
	if !changed {
		p.Notef("%s is up to date", path)
		return nil
	}
	if err := creds.SavePrivateFile(path, []byte(text), true); err != nil {
		return err
	}
	p.Notef("wrote %s", path)
	return nil
}

// readReplaceable returns the text of the file that export is about to replace, or "" if there is none.
func readReplaceable(path, export string, replace bool) (string, error) {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", creds.WrapWriteError(err)
	}

	const hint = "move it, or specify another directory with --dir"
	if !replace {
		return "", fleet.Errorf(fleet.Conflict, "%s exists", path).WithHint(hint)
	}
	if !info.Mode().IsRegular() {
		return "", fleet.Errorf(fleet.Conflict, "cannot overwrite %s: not a regular file", path).WithHint(hint)
	}
	raw, err := os.ReadFile(path)
	if err != nil {
		return "", wrapReadError(err)
	}
	if reason := whyNotReplace(string(raw), export); reason != "" {
		return "", fleet.Errorf(fleet.Conflict, "cannot overwrite %s: %s", path, reason).WithHint(hint)
	}
	return string(raw), nil
}

// whyNotReplace returns "" if old looks like an earlier export of the same fleet. Other programs have a fleet.yaml, too, and the
// export of a new manager must not replace the files that would restore it.
func whyNotReplace(old, export string) string {
	oldNames, ours := documentNames(old)
	newNames, _ := documentNames(export)
	if !ours {
		return "it is not a Talos Manager configuration file"
	}
	shared := false
	for name := range oldNames {
		if strings.HasPrefix(name, "Secrets ") && !newNames[name] {
			return "it contains secrets that this export would not write there"
		}
		shared = shared || newNames[name]
	}
	if len(oldNames) > 0 && !shared {
		return "this manager has none of its documents"
	}
	return ""
}

// documentNames returns the set of "KIND NAME" of the documents in text, and reports whether all of them look like ours.
func documentNames(text string) (names map[string]bool, ours bool) {
	names = map[string]bool{}
	docs, err := yamlnode.Parse(text, yamlnode.Stored)
	for _, doc := range docs {
		kind, name := yamlnode.Text(doc, "kind"), yamlnode.Text(doc, "name")
		if kind == "" || name == "" || yamlnode.Text(doc, "apiVersion") != "" {
			return names, false
		}
		names[kind+" "+name] = true
	}
	return names, err == nil
}

// sameSealedSecrets reports whether the user's key opens both files, and they have the same values and recipients. Their texts
// always differ, because each encryption has a new key.
func sameSealedSecrets(a, b string) bool {
	var recipients [2][]string
	var values [2]map[string]string
	for i, text := range []string{a, b} {
		var doc struct {
			Values map[string]string
			Sops   struct{ Age []struct{ Recipient string } }
		}
		plain, err := sops.Decrypt(secretsFileName, []byte(text), sopsKeys)
		if err != nil || yamlnode.Unmarshal([]byte(text), &doc, yamlnode.Stored) != nil || yamlnode.Unmarshal(plain, &doc, yamlnode.Stored) != nil {
			return false
		}
		for _, key := range doc.Sops.Age {
			recipients[i] = append(recipients[i], key.Recipient)
		}
		slices.Sort(recipients[i])
		values[i] = doc.Values
	}
	return slices.Equal(recipients[0], recipients[1]) && maps.Equal(values[0], values[1])
}

// warnOfRepeatedDocuments names the folder's other files that define a document of text, because an apply would refuse them.
func (p *program) warnOfRepeatedDocuments(folder, path, text string) {
	files, err := collectFiles(nil, folder)
	if err != nil {
		p.NoteWrapped("warning: the directory cannot be applied as is: " + err.Error())
		return
	}
	written, _ := documentNames(text)
	var repeats []string
	for _, f := range files {
		names, _ := documentNames(f.Text)
		maps.DeleteFunc(names, func(name string, _ bool) bool { return !written[name] })
		if len(names) > 0 && f.Name != path {
			repeats = append(repeats, fmt.Sprintf("%s (%s)", f.Name, term.SummarizeNames(slices.Sorted(maps.Keys(names)))))
		}
	}
	if len(repeats) > 0 {
		p.NoteWrapped(fmt.Sprintf("warning: documents in %s are duplicated in %s. apply rejects duplicates: keep each in one file", path, term.SummarizeNames(repeats)))
	}
}
