package imagefactory

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ulikunitz/xz"
)

func TestTheVersionOfAnImageIsReadFromItOrFromItsAddress(t *testing.T) {
	const uki, grub = "NAME=\"Talos\"\nID=talos\nVERSION_ID=v1.13.9\n", `set default="A - Talos v1.9.5"`
	pack := func(text string, with func(io.Writer) io.WriteCloser) string {
		var b bytes.Buffer
		w := with(&b)
		if _, err := io.WriteString(w, text); err != nil || w.Close() != nil {
			t.Fatal(err)
		}
		return b.String()
	}
	for _, c := range []struct{ why, path, image, want string }{
		{"across two reads", "/talos.raw", strings.Repeat("\x00", 64<<10-30) + uki, "v1.13.9"},
		{"GRUB alone", "/talos.raw.xz?key=1", pack(grub, func(w io.Writer) io.WriteCloser { z, _ := xz.NewWriter(w); return z }), "v1.9.5"},
		{"the content wins", "/v1.14.1/talos.raw.gz", pack(uki, func(w io.Writer) io.WriteCloser { return gzip.NewWriter(w) }), "v1.13.9"},
		{"only the address tells", "/download/v1.14.0-rc.1/metal-amd64.raw.zst", "no image", "v1.14.0-rc.1"},
		{"nothing tells", "/builds/v2.0.1/talos.raw", "no image", ""},
	} {
		source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, c.image) }))
		factory, err := New(source.URL, source.Client())
		if err != nil {
			t.Fatal(err)
		}
		if got := factory.ImageVersion(t.Context(), source.URL+c.path); got != c.want {
			t.Errorf("%s: %q, want %q", c.why, got, c.want)
		}
		source.Close()
	}
}
