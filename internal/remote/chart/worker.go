package chart

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	kubejson "k8s.io/apimachinery/pkg/util/json"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// WorkerFlag, as the binary's only argument, asks for RunWorker.
const WorkerFlag = "--render-chart"

const (
	renderTimeout  = 15 * time.Second
	maxRenderBytes = 256 << 20
	maxWorkers     = 2
)

type workerRequest struct {
	Archive []byte
	Release Release
}

type workerResponse struct {
	Objects     []map[string]any
	Error, Hint string
}

// Isolate makes Render use a child process of this binary. A template is a program that Go cannot interrupt, and many
// charts run values as templates. Inside the manager, an endless recursion would crash it.
func (c *Client) Isolate() { c.workers = make(chan struct{}, maxWorkers) }

func (c *Client) renderInWorker(ctx context.Context, request workerRequest) ([]map[string]any, error) {
	select {
	case c.workers <- struct{}{}:
		defer func() { <-c.workers }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	input, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	output, err := execWorker(ctx, input)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), fmt.Errorf("render the chart of %s: %w", request.Release.Name, err))
	}

	var response workerResponse
	if err := kubejson.Unmarshal(output, &response); err != nil { // it keeps integers
		return nil, err
	}
	if response.Error != "" {
		return nil, fleet.Errorf(fleet.Invalid, "%s", response.Error).WithHint("%s", response.Hint)
	}
	return response.Objects, nil
}

func execWorker(ctx context.Context, input []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*renderTimeout) // the worker normally stops itself
	defer cancel()
	binary, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if runtime.GOOS == "linux" {
		binary = "/proc/self/exe" // an upgrade may have replaced the file
	}
	cmd := exec.CommandContext(ctx, binary, WorkerFlag)
	cmd.Args[0], cmd.Env, cmd.Stdin = os.Args[0], []string{}, bytes.NewReader(input)
	return cmd.Output()
}

// RunWorker renders one chart for an isolated Client. The process must then exit with the returned code, because the
// templates may still be running.
func RunWorker(in io.Reader, out io.Writer) int {
	var request workerRequest
	if err := json.NewDecoder(in).Decode(&request); err != nil {
		return 1
	}
	if err := json.NewEncoder(out).Encode(renderWithinLimits(request)); err != nil {
		return 1
	}
	return 0
}

func renderWithinLimits(request workerRequest) workerResponse {
	debug.SetMemoryLimit(maxRenderBytes / 2) // so that garbage does not count
	done := make(chan workerResponse, 1)
	go func() {
		objects, err := render(request.Archive, request.Release)
		if err != nil {
			done <- workerResponse{Error: err.Error(), Hint: fleet.HintOf(err)}
			return
		}
		done <- workerResponse{Objects: objects}
	}()

	memory := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
	for start := time.Now(); time.Since(start) < renderTimeout; {
		select {
		case response := <-done:
			return response
		case <-time.After(10 * time.Millisecond):
		}
		if metrics.Read(memory); memory[0].Value.Uint64() > maxRenderBytes {
			break
		}
	}
	return workerResponse{
		Error: fmt.Sprintf("rendering the chart of %s takes more than %s or %d MiB",
			request.Release.Name, renderTimeout, maxRenderBytes>>20),
		Hint: "check the chart and your values for a template that loops or includes itself",
	}
}
