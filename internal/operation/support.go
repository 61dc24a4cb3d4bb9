package operation

import (
	"archive/zip"
	"context"
	"fmt"
	"io"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// supportBundleTimeout covers all nodes together.
const supportBundleTimeout = 5 * time.Minute

// WriteSupportBundle writes a ZIP file for troubleshooting nodes: their logs, what they run, their Talos resources and the state
// of Kubernetes. The secrets of clusters and patches are redacted. The file lists what could not be collected.
func (r *Runner) WriteSupportBundle(ctx context.Context, actor string, servers []fleet.Server, w io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, supportBundleTimeout)
	defer cancel()
	redactSecrets, err := r.Renderer.RedactFunc(ctx)
	if err != nil {
		return err
	}
	for _, s := range servers {
		if err := r.Audit(ctx, actor, "server.support", "server", s.ID, "a support bundle was collected from "+s.Name); err != nil {
			return err
		}
	}

	var mu sync.Mutex
	var missing []string
	archive := zip.NewWriter(w)
	write := func(name string, text []byte) error {
		text = redactSecrets(text)
		mu.Lock()
		defer mu.Unlock()
		file, err := archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: r.Now()})
		if err == nil {
			_, err = file.Write(text)
		}
		return err
	}
	recordFailure := func(what string, err error) {
		mu.Lock()
		defer mu.Unlock()
		missing = append(missing, fmt.Sprintf("%s: %s", what, talos.ErrorText(err)))
	}

	ForEachParallel(len(servers), func(i int) {
		s := servers[i]
		node, err := r.connectIfNode(ctx, s)
		if err == nil {
			defer node.Close()
			err = node.CollectSupportFiles(ctx, func(name string, text []byte) error { return write(path.Join(s.Name, name), text) },
				func(what string, err error) { recordFailure(s.Name+": "+what, err) })
		}
		if err != nil {
			recordFailure(s.Name, err)
		}
	})

	for _, id := range clusterIDsOf(servers) {
		k, err := r.Kubernetes(ctx, id)
		if err == nil {
			files, listErr := k.SupportFiles(ctx)
			k.Close()
			for name, text := range files {
				if err := write(path.Join("kubernetes", name), text); err != nil {
					return err
				}
			}
			err = listErr
		}
		if err != nil {
			recordFailure("Kubernetes", err)
		}
	}
	if len(missing) > 0 {
		if err := write("missing.txt", []byte(strings.Join(missing, "\n")+"\n")); err != nil {
			return err
		}
	}
	return archive.Close()
}

func clusterIDsOf(servers []fleet.Server) (ids []string) {
	seen := map[string]bool{}
	for _, s := range servers {
		if id := s.Assignment.ClusterID; id != "" && !seen[id] {
			seen[id], ids = true, append(ids, id)
		}
	}
	return ids
}
