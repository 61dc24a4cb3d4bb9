// Package chartrepo simulates a Helm chart repository.
//
// Its charts are small stand-ins for the built-in add-ons, plus "hello". They share the real charts' names for objects,
// values and environment variables, but their images do not exist.
package chartrepo

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"sigs.k8s.io/yaml"
)

//go:embed charts
var sources embed.FS

var versions = map[string][]string{
	"cilium":                          {"1.19.5", "1.19.6"},
	"hcloud-cloud-controller-manager": {"1.30.0", "1.30.1", "1.34.0", "1.35.0", "1.36.0"},
	"hcloud-csi":                      {"2.21.2", "2.22.1"},
	"hello":                           {"1.0.0", "2.0.0"},
	"metrics-server":                  {"3.12.2", "3.13.1"},
}

// Fault is a way in which the repository fails.
type Fault int

// The faults.
const (
	None        Fault = iota
	Unavailable       // every request gets status 503
	WrongDigest       // archives differ from the index
)

type release struct{ name, version string }

func (r release) file() string { return r.name + "-" + r.version + ".tgz" }

// Repository serves index.yaml and the archives.
type Repository struct {
	mu    sync.Mutex
	fault Fault
	added map[release][]byte
}

// New returns a repository with the stand-in charts.
func New() *Repository { return &Repository{added: map[release][]byte{}} }

// SetFault applies to all later requests.
func (r *Repository) SetFault(f Fault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fault = f
}

// Add publishes or replaces a chart version. See Pack for files.
func (r *Repository) Add(name, version string, files map[string]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.added[release{name, version}] = Pack(name, version, files)
}

func (r *Repository) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	archives := maps.Clone(standIns())
	r.mu.Lock()
	maps.Copy(archives, r.added)
	fault := r.fault
	r.mu.Unlock()

	if fault == Unavailable {
		http.Error(w, "service unavailable", http.StatusServiceUnavailable)
		return
	}
	if request.URL.Path == "/index.yaml" {
		w.Write(index(archives))
		return
	}
	for chart, data := range archives {
		if request.URL.Path != "/"+chart.file() {
			continue
		}
		if fault == WrongDigest {
			data = Pack(chart.name, chart.version, nil)
		}
		w.Write(data)
		return
	}
	http.NotFound(w, request)
}

func index(archives map[release][]byte) []byte {
	entries := map[string][]map[string]any{}
	for chart, data := range archives {
		entries[chart.name] = append(entries[chart.name], map[string]any{
			"apiVersion": "v2", "name": chart.name, "version": chart.version,
			"urls": []string{chart.file()}, "digest": fmt.Sprintf("%x", sha256.Sum256(data)),
		})
	}
	data, err := yaml.Marshal(map[string]any{"apiVersion": "v1", "entries": entries})
	must(err)
	return data
}

// standIns are packed on first use, because most simulations need none.
var standIns = sync.OnceValue(func() map[release][]byte {
	archives := map[release][]byte{}
	for name, all := range versions {
		dir, files := "charts/"+name, map[string]string{}
		must(fs.WalkDir(sources, dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			data, err := sources.ReadFile(path)
			files[strings.TrimPrefix(path, dir+"/")] = string(data)
			return err
		}))
		for _, version := range all {
			archives[release{name, version}] = Pack(name, version, files)
		}
	}
	return archives
})

// Pack returns a chart archive with files such as "templates/app.yaml". It adds the name and version to Chart.yaml.
func Pack(name, version string, files map[string]string) []byte {
	all := map[string]string{}
	maps.Copy(all, files)
	all["Chart.yaml"] = fmt.Sprintf("apiVersion: v2\nname: %s\nversion: %s\n%s", name, version, files["Chart.yaml"])

	var data bytes.Buffer
	compressed := gzip.NewWriter(&data)
	archive := tar.NewWriter(compressed)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		must(archive.WriteHeader(&tar.Header{Name: name + "/" + path, Mode: 0o644, Size: int64(len(all[path]))}))
		_, err := archive.Write([]byte(all[path]))
		must(err)
	}
	must(archive.Close())
	must(compressed.Close())
	return data.Bytes()
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
