package extension

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Template describes the extension that Init creates.
type Template struct {
	Name        string   // of the extension and of its service
	Version     string   // default v1.0.0
	Author      string   // default "unknown"
	Description string   // default: a sentence with the name
	Talos       string   // version range; default >= v1.6.0
	Programs    []string // one executable, or one per architecture; may be empty
}

const manifestTemplate = `version: v1alpha1
metadata:
  name: {{.Name}}
  version: {{quote .Version}}
  author: {{quote .Author}}
  description: {{quote .Description}}
  compatibility:
    talos:
      version: {{quote .Talos}}
`

const serviceTemplate = `# Talos runs this as the service ext-{{.Name}}, in a container of its own.
name: {{.Name}}
container:
  # As seen from the container's root, which is rootfs/usr/local/lib/containers/{{.Name}} here.
  entrypoint: ./{{.Name}}
  # args: [--config, config.ini]
  # environment: [NAME=value]
  # mounts:
  #   - source: /var/lib/{{.Name}}
  #     destination: /var/lib/{{.Name}}
  #     type: bind
  #     options: [bind, rw]
# The service starts once all of it is there: service: NAME, path: /PATH, network: […], time: true, configuration: true.
depends:
  - network: [addresses]
# always, never (once), or untilSuccess.
restart: always
`

// Init creates a new extension in dir, which must be empty or not exist. It returns the names of the files it wrote.
func Init(dir string, t Template) ([]string, error) {
	if !serviceNamePattern.MatchString(t.Name) || !extensionNamePattern.MatchString(t.Name) {
		return nil, fleet.Errorf(fleet.Invalid, "%q is not a valid extension name", t.Name).WithHint("use a-z and 0-9, with - between them: hello-world")
	}
	existing, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	if len(existing) > 0 {
		return nil, fleet.Errorf(fleet.Conflict, "directory %s already contains %s", dir, existing[0].Name()).WithHint("choose another with --dir, or empty it")
	}
	t.Version, t.Author, t.Talos = cmp.Or(t.Version, "v1.0.0"), cmp.Or(t.Author, "unknown"), cmp.Or(t.Talos, ">= v1.6.0")
	t.Description = cmp.Or(t.Description, "This system extension runs "+t.Name+" as a service of Talos.")
	destinations, err := programDestinations(t)
	if err != nil {
		return nil, err
	}

	files := map[string][]byte{}
	for name, text := range map[string]string{ManifestFile: manifestTemplate, "rootfs" + ServiceFileDir + "/" + t.Name + ".yaml": serviceTemplate} {
		if files[name], err = renderTemplate(text, t); err != nil {
			return nil, err
		}
	}

	if _, problems := ParseManifest(files[ManifestFile]); problems.Err() != nil {
		return nil, problems.Err()
	}
	return writeSkeleton(dir, t, files, destinations)
}

// writeSkeleton writes the files and copies the programs into dir.
func writeSkeleton(dir string, t Template, files map[string][]byte, programs map[string]string) ([]string, error) {
	var written []string
	for name, text := range files {
		to := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			return nil, err
		}
		if err := os.WriteFile(to, text, 0o644); err != nil {
			return nil, err
		}
		written = append(written, name)
	}
	if err := os.MkdirAll(filepath.Join(dir, "rootfs", ContainerDir, t.Name), 0o755); err != nil {
		return nil, err
	}
	for name, from := range programs {
		if err := copyProgram(from, filepath.Join(dir, name)); err != nil {
			return nil, err
		}
		written = append(written, name)
	}
	slices.Sort(written)
	return written, nil
}

// programDestinations maps paths in the extension to the programs to copy there. A single program goes into rootfs, several go
// into the directories of their architectures.
func programDestinations(t Template) (map[string]string, error) {
	destinations := map[string]string{}
	for _, from := range t.Programs {
		binary, err := readELF(from)
		if err != nil {
			return nil, fleet.Errorf(fleet.NotFound, "binary: %w", err)
		}
		name := "rootfs"
		if len(t.Programs) > 1 {
			if binary == nil || !slices.Contains(Architectures(), binary.arch) {
				return nil, fleet.Errorf(fleet.Invalid, "%s is not a Linux binary for amd64 or arm64", from).WithHint("pass one binary per architecture, or a single script")
			}
			name += "-" + binary.arch
		}
		name += ContainerDir + "/" + t.Name + "/" + t.Name
		if destinations[name] != "" {
			return nil, fleet.Errorf(fleet.Invalid, "%s and %s are both for %s", destinations[name], from, binary.arch).WithHint("pass one binary per architecture")
		}
		destinations[name] = from
	}
	return destinations, nil
}

func copyProgram(from, to string) error {
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

func renderTemplate(text string, t Template) ([]byte, error) {
	parsed, err := template.New("").Funcs(template.FuncMap{"quote": quoteYAML}).Parse(text)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = parsed.Execute(&out, t)
	return out.Bytes(), err
}

func quoteYAML(text string) string {
	return fmt.Sprintf(`"%s"`, strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\t", `\t`).Replace(text))
}
