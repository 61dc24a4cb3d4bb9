package move

import (
	"context"
	"encoding/json"
	"os"
	"runtime"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Build identifies a program, as `talos-manager version` prints it.
type Build struct {
	Version string `json:"version"`
	Commit  string `json:"commit"`
}

// equal reports whether both were built from the same source. The Makefile and go build name one commit differently, and builds
// outside of a repository have no version.
func (b Build) equal(other Build) bool {
	if b.Commit != "" && other.Commit != "" {
		return b.Commit == other.Commit
	}
	return b.Version == other.Version && b.Version != "development" && b.Version != "unknown"
}

func parseBuild(f facts) Build {
	var v struct{ Client Build }
	_ = json.Unmarshal([]byte(f.get("version")), &v) // a program that does not run has no version
	return v.Client
}

// architectures maps the names of uname to Go's.
var architectures = map[string]string{"x86_64": "amd64", "aarch64": "arm64"}

// chooseProgram returns the file to send to the server, or "" if the program that is installed there will do.
func (m *Move) chooseProgram(f facts) (string, error) {
	arch, known := architectures[f.get("machine")]
	switch {
	case m.Program != "":
		return m.Program, nil
	case runtime.GOOS == "linux" && runtime.GOARCH == arch:
		return os.Executable()
	case m.Build.equal(parseBuild(f)):
		return "", nil
	case !known:
		return "", fleet.Errorf(fleet.Refused, "%s has the unsupported architecture %s", m.Server, f.get("machine")).WithHint("choose a server with amd64 or arm64")
	}
	return "", fleet.Errorf(fleet.Refused, "this binary is for %s/%s, but %s needs linux/%s, and has no talos-manager %s", runtime.GOOS, runtime.GOARCH, m.Server, arch, m.Build.Version).
		WithHint("build it from the same source with `TARGETS=linux/%s make release`, and add --binary dist/talos-manager-*-linux-%[1]s", arch)
}

// sendProgram sends the program and tries it there, while the manager still runs here.
func (m *Move) sendProgram(ctx context.Context, p *Plan) error {
	if p.Program == "" {
		return nil
	}
	file, err := os.Open(p.Program)
	if err != nil {
		return err
	}
	defer file.Close()

	m.Progress("sending the binary (%d MB)", megabytes(p.programSize))
	f, err := m.server.run(ctx, "receive-program", m.Mark.ID, file)
	if err != nil {
		return err
	}
	const hint = "set --binary to a `make release` build of the same source, for the server's architecture"
	switch sent := parseBuild(f); {
	case sent.Version == "":
		return fleet.Errorf(fleet.Invalid, "%s does not run on %s", p.Program, m.Server).WithHint(hint)
	case sent != m.Build && !sent.equal(m.Build):
		return fleet.Errorf(fleet.Invalid, "%s is version %s, but this binary is %s", p.Program, sent.Version, m.Build.Version).WithHint(hint)
	}
	return nil
}
