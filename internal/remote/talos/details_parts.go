package talos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/kubespan"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// listResources returns all resources of a type, or none if this Talos version does not know the type.
func listResources[T meta.ResourceWithRD](ctx context.Context, n *Node) ([]T, error) {
	all, err := safe.StateListAll[T](ctx, n.c.COSI)
	if code := status.Code(findStatusError(err)); state.IsNotFoundError(err) || code == codes.PermissionDenied || code == codes.NotFound {
		return nil, nil
	}
	return slices.Collect(all.All()), err
}

func (n *Node) readDiskDetails(ctx context.Context, details *client.NodeInside) error {
	system, err := listResources[*block.SystemDisk](ctx, n)
	if err != nil {
		return n.wrapError("disks", err)
	}
	disks, err := listResources[*block.Disk](ctx, n)
	if err != nil {
		return n.wrapError("disks", err)
	}
	for _, d := range disks {
		s, name := d.TypedSpec(), d.Metadata().ID()
		if s.CDROM || isVirtualDevice(name) {
			continue
		}
		details.Disks = append(details.Disks, client.NodeDisk{
			Name: name, Model: strings.TrimSpace(s.Model), Serial: strings.TrimSpace(s.Serial), Transport: s.Transport, Size: s.Size, Rotational: s.Rotational,
			System: slices.ContainsFunc(system, func(x *block.SystemDisk) bool { return x.TypedSpec().DiskID == name }),
		})
	}

	volumes, err := listResources[*block.VolumeStatus](ctx, n)
	if err != nil {
		return n.wrapError("volumes", err)
	}
	mounts, err := n.c.MachineClient.Mounts(ctx, &emptypb.Empty{})
	if err != nil {
		return n.wrapError("mounts", err)
	}
	for _, v := range volumes {
		s := v.TypedSpec()
		if s.Location == "" {
			continue // a directory in another volume
		}
		volume := client.NodeVolume{
			Name: v.Metadata().ID(), At: s.Location, Filesystem: s.Filesystem.String(), Size: s.Size,
			Encrypted: s.EncryptionProvider != block.EncryptionProviderNone, Phase: s.Phase.String(), Problem: s.ErrorMessage,
		}
		if s.Filesystem == block.FilesystemTypeNone {
			volume.Filesystem = ""
		}
		for _, m := range mounts.GetMessages() {
			for _, mount := range m.GetStats() {
				if d := mount.GetFilesystem(); volume.Mounted == "" && (d == s.Location || d == s.MountLocation) && d != "" {
					volume.Mounted, volume.Used = mount.GetMountedOn(), mount.GetSize()-min(mount.GetSize(), mount.GetAvailable())
				}
			}
		}
		details.Volumes = append(details.Volumes, volume)
	}
	return nil
}

func (n *Node) readLinks(ctx context.Context, details *client.NodeInside) error {
	links, err := listResources[*network.LinkStatus](ctx, n)
	if err != nil {
		return n.wrapError("network", err)
	}
	addresses, err := listResources[*network.AddressStatus](ctx, n)
	if err != nil {
		return n.wrapError("network", err)
	}
	for _, l := range links {
		s := l.TypedSpec()
		link := client.NodeLink{
			Name: l.Metadata().ID(), Kind: cmp.Or(s.Kind, s.Type.String()), MAC: s.HardwareAddr.String(),
			Up: s.LinkState || s.OperationalState.String() == "up", Megabits: max(0, s.SpeedMegabits), MTU: s.MTU,
		}
		for _, a := range addresses {
			if a.TypedSpec().LinkName == link.Name {
				link.Addresses = append(link.Addresses, a.TypedSpec().Address.String())
			}
		}
		details.Links = append(details.Links, link)
	}
	return nil
}

func (n *Node) readNetworkDetails(ctx context.Context, details *client.NodeInside) error {
	if err := n.readLinks(ctx, details); err != nil {
		return err
	}
	peers, err := listResources[*kubespan.PeerStatus](ctx, n)
	for _, p := range peers {
		s := p.TypedSpec()
		details.Peers = append(details.Peers, client.NodePeer{
			Name:      s.Label,
			Endpoint:  s.Endpoint.String(),
			State:     s.State.String(),
			Received:  s.ReceiveBytes,
			Sent:      s.TransmitBytes,
			Handshake: s.LastHandshakeTime,
		})
	}
	return n.wrapError("KubeSpan", err)
}

func (n *Node) readContainerDetails(ctx context.Context, details *client.NodeInside) error {
	for _, source := range []struct {
		namespace string
		driver    common.ContainerDriver
	}{{constants.K8sContainerdNamespace, common.ContainerDriver_CRI}, {constants.SystemContainerdNamespace, common.ContainerDriver_CONTAINERD}} {
		resp, err := n.c.Containers(ctx, source.namespace, source.driver)
		if err != nil {
			return n.wrapError("containers", err)
		}
		for _, m := range resp.GetMessages() {
			for _, c := range m.GetContainers() {
				if c.GetId() == c.GetPodId() && source.driver == common.ContainerDriver_CRI { // the pause container of a pod
					continue
				}
				details.Containers = append(details.Containers, client.NodeContainer{
					ID:     c.GetId(),
					Name:   c.GetName(),
					Pod:    c.GetPodId(),
					Image:  c.GetImage(),
					State:  strings.ToLower(strings.TrimPrefix(c.GetStatus(), "CONTAINER_")),
					PID:    c.GetPid(),
					System: source.driver == common.ContainerDriver_CONTAINERD,
				})
			}
		}
	}
	return nil
}

func (n *Node) readSystemDetails(ctx context.Context, details *client.NodeInside) error {
	all, err := listResources[*runtime.ExtensionStatus](ctx, n)
	if err != nil {
		return n.wrapError("extensions", err)
	}
	for _, e := range all {
		m := e.TypedSpec().Metadata
		details.Extensions = append(details.Extensions, client.NodeExtension{
			Name: m.Name, Version: m.Version, Author: m.Author, Description: m.Description,
		})
	}
	for path, into := range map[string]*[]string{"/proc/cmdline": &details.Arguments, "/proc/modules": &details.Modules} {
		text, err := n.ReadFile(ctx, path)
		if fleet.KindOf(err) == fleet.NotFound { // a kernel without modules has no list of them
			continue
		}
		if err != nil {
			return err
		}
		if path == "/proc/cmdline" {
			*into = strings.Fields(string(text))
			continue
		}
		for line := range strings.Lines(string(text)) {
			name, _, _ := strings.Cut(line, " ")
			*into = append(*into, strings.TrimSpace(name))
		}
		slices.Sort(*into)
	}
	return nil
}

const maxFileBytes = 4 << 20

// ReadFile returns up to 4 MiB of a file on the node.
func (n *Node) ReadFile(ctx context.Context, path string) ([]byte, error) {
	file, err := n.c.Read(ctx, path)
	if err != nil {
		return nil, n.wrapError("read "+path, err)
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxFileBytes))
	return text, n.wrapError("read "+path, err)
}

const recentEventCount = 100

func (n *Node) readRecentEvents(ctx context.Context, details *client.NodeInside) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	quiet := time.AfterFunc(sampleInterval, cancel) // the stream never ends, so stop when it goes quiet
	defer quiet.Stop()
	err := n.StreamEvents(ctx, recentEventCount, func(e client.NodeEvent) error {
		quiet.Reset(sampleInterval)
		details.Events = append(details.Events, e)
		return nil
	})
	if len(details.Events) > 0 || errors.Is(ctx.Err(), context.Canceled) {
		return nil
	}
	return err
}

// StreamEvents calls fn for the node's last tail events and for each new one, until ctx ends or fn fails.
func (n *Node) StreamEvents(ctx context.Context, tail int32, fn func(client.NodeEvent) error) error {
	stream, err := n.c.Events(ctx, talosclient.WithTailEvents(tail))
	if err != nil {
		return n.wrapError("events", err)
	}
	for {
		m, err := stream.Recv()
		if err != nil {
			return n.wrapError("events", err)
		}
		if e, ok := convertEvent(m); ok {
			if err := fn(e); err != nil {
				return err
			}
		}
	}
}

// convertEvent turns an event into readable text. ok is false if its payload cannot be decoded.
func convertEvent(m *machine.Event) (e client.NodeEvent, ok bool) {
	payload, err := m.GetData().UnmarshalNew()
	if err != nil {
		return e, false
	}
	e = client.NodeEvent{ID: m.GetId(), Kind: strings.TrimSuffix(string(payload.ProtoReflect().Descriptor().Name()), "Event")}
	humanize := func(s fmt.Stringer) string { return strings.ToLower(strings.ReplaceAll(s.String(), "_", " ")) }
	switch p := payload.(type) {
	case *machine.SequenceEvent:
		e.Text = p.GetSequence() + ": " + humanize(p.GetAction())
		if p.GetError() != nil {
			e.Text += ": " + p.GetError().GetMessage()
		}
	case *machine.PhaseEvent:
		e.Text = p.GetPhase() + ": " + humanize(p.GetAction())
	case *machine.TaskEvent:
		e.Text = p.GetTask() + ": " + humanize(p.GetAction())
	case *machine.ServiceStateEvent:
		e.Text = p.GetService() + " is " + humanize(p.GetAction()) + ": " + p.GetMessage()
	case *machine.MachineStatusEvent:
		e.Text = "stage " + humanize(p.GetStage())
		for _, c := range p.GetStatus().GetUnmetConditions() {
			e.Text += ", " + c.GetName() + ": " + c.GetReason()
		}
	case *machine.ConfigLoadErrorEvent:
		e.Text = p.GetError()
	case *machine.ConfigValidationErrorEvent:
		e.Text = p.GetError()
	case *machine.AddressEvent:
		e.Text = p.GetHostname() + " " + strings.Join(p.GetAddresses(), ", ")
	default:
		e.Text = strings.TrimSpace(fmt.Sprint(payload))
	}
	return e, true
}

// StreamLogs calls fn for the last tail lines of a log (-1 for all) and, with follow, for each new line, until ctx ends or fn
// fails. source is "kernel", a service, or the ID of a pod's container.
func (n *Node) StreamLogs(ctx context.Context, source string, tail int32, follow bool, fn func(line string) error) error {
	var stream interface {
		Recv() (*common.Data, error)
	}
	var err error
	switch {
	case source == "kernel":
		stream, err = n.c.Dmesg(ctx, follow, tail == 0)
	case strings.Contains(source, "/"):
		stream, err = n.c.Logs(ctx, constants.K8sContainerdNamespace, common.ContainerDriver_CRI, source, follow, tail)
	default:
		stream, err = n.c.Logs(ctx, constants.SystemContainerdNamespace, common.ContainerDriver_CONTAINERD, source, follow, tail)
	}
	if err != nil {
		return n.wrapError("logs of "+source, err)
	}

	rest := ""
	for {
		data, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			err = nil
			if rest != "" {
				err = fn(rest)
			}
			return err
		}
		if err != nil {
			return n.wrapError("logs of "+source, err)
		}
		rest += string(data.GetBytes())
		for {
			line, remainder, complete := strings.Cut(rest, "\n")
			if !complete {
				break
			}
			if err := fn(strings.TrimSuffix(line, "\r")); err != nil {
				return err
			}
			rest = remainder
		}
	}
}
