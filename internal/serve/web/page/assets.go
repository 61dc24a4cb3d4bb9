package page

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"io/fs"
	"mime"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

//go:embed assets/*.css assets/*.js assets/*.svg assets/*.woff2
var embedded embed.FS

// Assets holds the static files that pages load. Their URLs contain a content hash, so browsers may cache them forever.
type Assets struct {
	files   map[string]asset
	Styles  []string // URLs, in load order
	Scripts []string
	Icon    string
}

type asset struct {
	contentType, hash string
	plain             []byte
	gzipped           func() []byte // compressed on first use, to keep startup fast
}

// newAssets reads the embedded files. It panics on errors, because the compiler guarantees that the files exist.
func newAssets() Assets {
	a := Assets{files: map[string]asset{}}
	entries, err := embedded.ReadDir("assets")
	if err != nil {
		panic(err)
	}

	slices.SortFunc(entries, func(x, y fs.DirEntry) int { return strings.Compare(path.Ext(y.Name()), path.Ext(x.Name())) }) // fonts first: stylesheets refer to them
	for _, e := range entries {
		content, err := embedded.ReadFile("assets/" + e.Name())
		if err != nil {
			panic(err)
		}
		a.add(e.Name(), content)
	}

	for _, name := range []string{
		"tokens.css", "base.css", "parts.css", "frame.css", "servers.css", "server.css", "install.css", "operation.css", "cluster.css", "configs.css",
		"gallery.css", "overview.css", "tables.css", "lists.css", "cause.css", "action.css", "checklist.css", "backups.css", "strip.css", "firewall.css",
		"cloud.css", "usage.css",
	} {
		a.Styles = append(a.Styles, a.hashedURL(name))
	}

	for _, name := range []string{"htmx-2.0.11.min.js", "idiomorph-0.8.0.min.js", "reach.js", "live.js", "filters.js", "forms.js", "app.js", "palette.js"} {
		a.Scripts = append(a.Scripts, a.hashedURL(name))
	}
	a.Icon = a.hashedURL("icon.svg")
	return a
}

// fontURLPattern matches a stylesheet's reference to an embedded font.
var fontURLPattern = regexp.MustCompile(`url\("([^"/]+\.woff2)"\)`)

func (a Assets) add(name string, content []byte) {
	contentType := mime.TypeByExtension(path.Ext(name))
	switch path.Ext(name) {
	case ".woff2":
		contentType = "font/woff2" // missing from some systems' MIME tables
	case ".css":
		content = fontURLPattern.ReplaceAllFunc(content, func(m []byte) []byte {
			return []byte(`url("` + a.hashedURL(string(fontURLPattern.FindSubmatch(m)[1])) + `")`)
		})
	}
	sum := sha256.Sum256(content)
	a.files[name] = asset{contentType: contentType, hash: hex.EncodeToString(sum[:6]), plain: content, gzipped: sync.OnceValue(func() []byte { return gzipBytes(content) })}
}

func gzipBytes(content []byte) []byte {
	var out bytes.Buffer
	w, err := gzip.NewWriterLevel(&out, gzip.BestCompression)
	if err == nil {
		_, err = w.Write(content)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		panic(err) // writes to a buffer cannot fail
	}
	return out.Bytes()
}

func (a Assets) hashedURL(name string) string {
	f, ok := a.files[name]
	if !ok {
		panic(fmt.Sprintf("no asset %s", name))
	}
	return "/assets/" + name + "?v=" + f.hash
}

func (s *Site) ServeAsset(w http.ResponseWriter, r *http.Request) error {
	f, ok := s.Assets.files[r.PathValue("file")]
	if !ok {
		return fleet.Errorf(fleet.NotFound, "file %s not found", r.URL.Path)
	}
	h := w.Header()
	h.Set("Content-Type", f.contentType)
	h.Set("Vary", "Accept-Encoding")
	h.Set("ETag", `"`+f.hash+`"`)
	h.Set("Cache-Control", "no-cache")

	if r.URL.Query().Get("v") == f.hash {
		h.Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	if strings.Contains(r.Header.Get("If-None-Match"), f.hash) {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}

	body := f.plain
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		h.Set("Content-Encoding", "gzip")
		body = f.gzipped()
	}
	_, _ = w.Write(body)
	return nil
}

// ServeFavicon redirects to the icon, for clients that ignore the page's icon link.
func (s *Site) ServeFavicon(w http.ResponseWriter, r *http.Request) error {
	http.Redirect(w, r, s.Assets.Icon, http.StatusFound)
	return nil
}
