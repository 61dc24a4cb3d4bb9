package host

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

// chunkSize is the size of the messages in which logs and files are streamed.
const chunkSize = 1024

// Logs holds a node's service logs for one boot, in memory like Talos.
type Logs struct {
	mu   sync.Mutex
	logs map[string]*ringBuffer
}

func NewLogs() *Logs { return &Logs{logs: map[string]*ringBuffer{}} }

// ServiceWriter returns a writer for a service's log, registering the log if needed. Each Write must be whole lines.
func (l *Logs) ServiceWriter(id string) io.Writer {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.logs[id] == nil {
		l.logs[id] = newRingBuffer()
	}
	return l.logs[id]
}

func (l *Logs) find(id string) *ringBuffer {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.logs[id]
}

// IDs lists the services that have a log.
func (l *Logs) IDs() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Sorted(maps.Keys(l.logs))
}

// Dmesg is the kernel log of one boot. Readers receive one message at a time.
type Dmesg struct{ log *ringBuffer }

func NewDmesg() *Dmesg { return &Dmesg{newRingBuffer()} }

// LogKernel logs a kernel message.
func (d *Dmesg) LogKernel(message string) { d.write("kern:    info", message) }

// LogTalos logs a Talos console message, which goes through the kernel log.
func (d *Dmesg) LogTalos(message string) { d.write("user: warning", "[talos] "+message) }

func (d *Dmesg) write(kind, message string) {
	fmt.Fprintf(d.log, "%s: [%s]: %s\n", kind, time.Now().UTC().Format("2006-01-02T15:04:05.999999999Z"), message)
}

// Dmesg sends the whole kernel log, or with Tail only new messages.
func (h *Host) Dmesg(r *machine.DmesgRequest, s grpc.ServerStreamingServer[common.Data]) error {
	lines := -1
	if r.Tail {
		lines = 0
	}
	log := h.options.Dmesg.log
	return log.stream(s.Context(), log.tailPosition(lines), r.Follow, func(text []byte) error {
		for line := range bytes.Lines(text) {
			if err := s.Send(&common.Data{Bytes: line}); err != nil {
				return err
			}
		}
		return nil
	})
}

// Logs sends the last TailLines lines of a service's or container's log: none for 0, all for a negative number.
func (h *Host) Logs(r *machine.LogsRequest, s grpc.ServerStreamingServer[common.Data]) error {
	if r.Driver == common.ContainerDriver_CRI {
		return h.sendContainerLog(r, s)
	}
	log := h.options.Logs.find(r.Id)
	if log == nil {
		return status.Errorf(codes.Unknown, "log %q was not registered", r.Id)
	}
	return log.stream(s.Context(), log.tailPosition(int(r.TailLines)), r.Follow, chunkSender(s))
}

// sendContainerLog sends an empty log, because pod containers run nothing.
func (h *Host) sendContainerLog(r *machine.LogsRequest, s grpc.ServerStreamingServer[common.Data]) error {
	if _, err := h.findContainer(r.Namespace, r.Id); err != nil {
		return err
	}
	if r.Follow {
		<-s.Context().Done()
		return status.FromContextError(s.Context().Err()).Err()
	}
	return nil
}

// chunkSender returns a function that sends data in messages of chunkSize.
func chunkSender(s grpc.ServerStreamingServer[common.Data]) func([]byte) error {
	return func(text []byte) error {
		for chunk := range slices.Chunk(text, chunkSize) {
			if err := s.Send(&common.Data{Bytes: chunk}); err != nil {
				return err
			}
		}
		return nil
	}
}

// LogsContainers lists the services that have a log.
func (h *Host) LogsContainers(context.Context, *emptypb.Empty) (*machine.LogsContainersResponse, error) {
	return &machine.LogsContainersResponse{Messages: []*machine.LogsContainer{{Ids: h.options.Logs.IDs()}}}, nil
}

var errStopFollowing = errors.New("enough")

// Follow calls f for each line of a service's log, starting at the oldest kept, until ctx ends or f returns false. As on a real
// node, lines that are overwritten before they are read are lost.
func (l *Logs) Follow(ctx context.Context, id string, f func(line string) bool) {
	if log := l.find(id); log != nil {
		log.followLines(ctx, f)
	}
}

// Follow is Logs.Follow for the kernel log.
func (d *Dmesg) Follow(ctx context.Context, f func(line string) bool) { d.log.followLines(ctx, f) }

func (r *ringBuffer) followLines(ctx context.Context, f func(line string) bool) {
	_ = r.stream(ctx, 0, true, func(text []byte) error {
		for line := range bytes.Lines(text) {
			if !f(string(bytes.TrimSpace(line))) {
				return errStopFollowing
			}
		}
		return nil
	})
}
