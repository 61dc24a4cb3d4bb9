package installer

import (
	"bytes"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestTheBaseIsFoundByTagOrDigest(t *testing.T) {
	f, index := newFactory(t), indexOf("arm64", "amd64")
	tag := f.push(index)
	repository, _ := strings.CutSuffix(tag, ":v1.14.0")
	want := f.mustBuild(t, specOf(tag, hello))

	for _, base := range []string{
		repository + "@" + must(index.Digest()).String(), tag + "@" + must(index.Digest()).String(), repository + "@" + must(officialImage("amd64").Digest()).String(),
	} {
		if got := f.mustBuild(t, specOf(base, hello)); got.Digest != want.Digest || f.builds.Load() != 1 {
			t.Errorf("%s gives %s after %d builds, want %s after one", base, got.Digest, f.builds.Load(), want.Digest)
		}
	}
}

func TestTheArchitectureChoosesImageAndExtension(t *testing.T) {
	f := newFactory(t)
	image := f.mustBuild(t, Spec{Base: f.push(indexOf("amd64", "arm64")), Architecture: fleet.ARM64, Extensions: []fleet.Extension{hello}})

	initramfs := sectionOf(filesOf(pull(t, image))["usr/install/arm64/vmlinuz.efi"], ".initrd")
	if !bytes.Equal(appendedFile(t, officialInitramfs(zstdOf), initramfs, fileName(hello)), squashfsOf(hello.Digest, fleet.ARM64)) {
		t.Error("the image lacks the extension for arm64")
	}

	_, err := f.Build(t.Context(), specOf(f.push(indexOf("arm64")), hello))
	assertError(t, err, fleet.NotFound, "abc:v1.14.0 is not available for amd64")
	_, err = f.Build(t.Context(), specOf(f.push(officialImage("arm64")), hello))
	assertError(t, err, fleet.NotFound, "abc:v1.14.0 is not available for amd64")
}

func TestOnlyTheFactoryIsAskedWithoutTLS(t *testing.T) {
	f := newFactory(t)
	spec := specOf(strings.Replace(f.push(officialImage("amd64")), f.host, "factory.test:8080", 1), hello)

	for _, url := range []string{"https://factory.test:8080", "http://other.test:8080"} {
		f.options.FactoryURL = url
		_, err := f.Build(t.Context(), spec)
		assertError(t, err, fleet.Unavailable, "https://factory.test:8080")
	}
	f.options.FactoryURL = "http://factory.test:8080"
	f.mustBuild(t, spec)
}

func TestATagThatMovedIsFollowed(t *testing.T) {
	f := newFactory(t)
	first := f.mustBuild(t, specOf(f.push(officialImage("amd64")), hello))
	spec := specOf(f.push(imageWith(file{ukiPath, ukiOf(officialInitramfs(xzOf))})), hello)
	second := f.mustBuild(t, spec)
	f.down.Store(true)
	if third := f.mustBuild(t, spec); second.Digest == first.Digest || third.Digest != second.Digest {
		t.Errorf("before %s, after %s, and with the registry down %s", first.Digest, second.Digest, third.Digest)
	}
	spec.BaseDigest = first.BaseDigest
	if pinned := f.mustBuild(t, spec); pinned.Digest != first.Digest {
		t.Errorf("with the first base's digest it is %s, want %s", pinned.Digest, first.Digest)
	}
}

func TestErrorsOfTheRegistryNameTheImage(t *testing.T) {
	f := newFactory(t)
	base := f.push(officialImage("amd64"))

	_, err := f.Build(t.Context(), specOf(base+"-rc.1", hello))
	assertError(t, err, fleet.NotFound, "has no installer image "+base+"-rc.1")

	for want, answer := range map[string]http.HandlerFunc{
		"docker login": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) },
		"checksum":     func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("other bytes")) },
		"digest and size": func(w http.ResponseWriter, r *http.Request) {
			for r.Context().Err() == nil {
				_, _ = w.Write(make([]byte, 4096))
			}
		},
	} {
		f.answerBlob.Store(&answer)
		_, err = f.Build(t.Context(), specOf(base, hello))
		assertError(t, err, fleet.Unavailable, base, want)
	}

	stall := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})
	f.answerBlob.Store(&stall)
	f.timeouts.stall = 20 * time.Millisecond
	_, err = f.Build(t.Context(), specOf(base, hello))
	assertError(t, err, fleet.Unavailable, base, "stalled")

	f.down.Store(true)
	_, err = f.Build(t.Context(), specOf(base+"-other", hello))
	assertError(t, err, fleet.Unavailable, base+"-other", "no route to host")
}
