package factory

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/installerimage"
)

// installerNamePattern matches the repositories of image-factory's internal/frontend/http/registry.go.
var installerNamePattern = regexp.MustCompile(`^(?:(metal|hcloud)-)?installer(-secureboot)?$`)

// serveRegistry serves installer images by the OCI distribution API. It builds an image when its tag is first requested.
func (f *Factory) serveRegistry(w http.ResponseWriter, r *http.Request) {
	if f.takeFault(func(x *Faults) *int { return &x.RegistryDown }) {
		panic(http.ErrAbortHandler)
	}
	if r.PathValue("kind") == "" {
		return
	}

	digest, err := v1.NewHash(r.PathValue("reference"))
	if err != nil && r.PathValue("kind") == "manifests" {
		digest, err = f.buildInstaller(r.PathValue("name"), r.PathValue("schematic"), r.PathValue("reference"))
	}
	f.mu.Lock()
	data, ok := f.blobs[digest]
	f.mu.Unlock()
	if !ok {
		http.Error(w, cmp.Or(err, fmt.Errorf("%s not found", digest)).Error(), http.StatusNotFound)
		return
	}

	content := struct {
		MediaType string `json:"mediaType"`
	}{"application/octet-stream"}
	_ = json.Unmarshal(data, &content) // only manifests name their type
	w.Header().Set("Content-Type", content.MediaType)
	w.Header().Set("Docker-Content-Digest", digest.String())
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(data))
}

// buildInstaller returns the digest of an installer's index.
func (f *Factory) buildInstaller(name, schematicID, version string) (v1.Hash, error) {
	m := installerNamePattern.FindStringSubmatch(name)
	if m == nil {
		return v1.Hash{}, fmt.Errorf("invalid image: %s", name)
	}
	spec, err := f.ImageSpec(schematicID, version, cmp.Or(m[1], "metal"), "amd64")
	if err != nil {
		return v1.Hash{}, err
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	tag := name + "/" + schematicID + ":" + version
	if digest, ok := f.installers[tag]; ok {
		return digest, nil
	}
	index, blobs, err := installerimage.Build(spec, installerimage.Options{SecureBoot: m[2] != ""})
	if err != nil {
		return v1.Hash{}, err
	}
	maps.Copy(f.blobs, blobs)
	f.installers[tag] = index.Digest
	return index.Digest, nil
}
