package talos

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
)

// Part selects a section of a node's details.
type Part string

const (
	PartServices   Part = "services"
	PartLoad       Part = "load"
	PartProcesses  Part = "processes"
	PartDisks      Part = "disks"
	PartNetwork    Part = "network"
	PartContainers Part = "containers"
	PartSystem     Part = "system"
	PartEvents     Part = "events"
)

func AllParts() []Part {
	return []Part{PartServices, PartLoad, PartProcesses, PartDisks, PartNetwork, PartContainers, PartSystem, PartEvents}
}

// sampleInterval is the time between the two samples that CPU usage is computed from.
const sampleInterval = 300 * time.Millisecond

// Details queries the given parts of a node's state.
func (n *Node) Details(ctx context.Context, parts ...Part) (details client.NodeInside, err error) {
	wants := func(p Part) bool { return slices.Contains(parts, p) }
	var before cpuSample
	if wants(PartLoad) || wants(PartProcesses) {
		if before, err = n.takeCPUSample(ctx, wants(PartProcesses)); err != nil {
			return details, err
		}
	}
	for _, query := range []struct {
		part Part
		do   func(context.Context, *client.NodeInside) error
	}{
		{PartServices, n.readServiceDetails},
		{PartLoad, n.readMemoryDetails},
		{PartDisks, n.readDiskDetails},
		{PartNetwork, n.readNetworkDetails},
		{PartContainers, n.readContainerDetails},
		{PartSystem, n.readSystemDetails},
		{PartEvents, n.readRecentEvents},
	} {
		if wants(query.part) {
			if err := query.do(ctx, &details); err != nil {
				return details, err
			}
		}
	}
	if before.at.IsZero() {
		return details, nil
	}

	if !wait.Sleep(ctx, sampleInterval-time.Since(before.at)) { // a shorter interval would be meaningless
		return details, n.wrapError("load", ctx.Err())
	}
	after, err := n.takeCPUSample(ctx, wants(PartProcesses))
	if err != nil {
		return details, err
	}
	if wants(PartLoad) {
		details.Load = &after.load
		details.Load.Busy = percentOf(after.cpu.Busy-before.cpu.Busy, after.cpu.Total-before.cpu.Total)
	}
	details.Processes = after.processesSince(before)
	return details, nil
}

func (n *Node) readServiceDetails(ctx context.Context, details *client.NodeInside) error {
	resp, err := n.c.ServiceList(ctx)
	for _, m := range resp.GetMessages() {
		for _, s := range m.GetServices() {
			basic := convertService(s)
			service := client.NodeService{
				ID: basic.ID, State: basic.State, Message: basic.Message,
				Extension: strings.HasPrefix(basic.ID, "ext-"), Can: allowedActions(basic.ID),
			}
			if basic.HealthKnown {
				service.Health = map[bool]string{true: "ok", false: "fails"}[basic.Healthy]
			}
			if events := s.GetEvents().GetEvents(); len(events) > 0 {
				service.Since = events[len(events)-1].GetTs().AsTime()
			}
			details.Services = append(details.Services, service)
		}
	}
	return n.wrapError("services", err)
}

// Actions of ControlService.
const (
	StartService   = "start"
	StopService    = "stop"
	RestartService = "restart"
)

// allowedActions returns the actions that Talos permits on a service. Source: APIStartAllowed and similar methods in
// internal/app/machined/pkg/system/services.
func allowedActions(id string) []string {
	switch {
	case id == "kubelet":
		return []string{RestartService}
	case strings.HasPrefix(id, "ext-"):
		return []string{StartService, StopService, RestartService}
	}
	return nil
}

// ControlService starts, stops or restarts a service.
func (n *Node) ControlService(ctx context.Context, id, action string) (err error) {
	switch action {
	case StartService:
		_, err = n.c.ServiceStart(ctx, id)
	case StopService:
		_, err = n.c.ServiceStop(ctx, id)
	default:
		_, err = n.c.ServiceRestart(ctx, id)
	}
	return n.wrapError(action+" service "+id, err)
}

func (n *Node) readMemoryDetails(ctx context.Context, details *client.NodeInside) error {
	resp, err := n.c.Memory(ctx)
	for _, m := range resp.GetMessages() {
		i := m.GetMeminfo()
		details.Memory = &client.NodeMemory{
			Total:     i.GetMemtotal() << 10,
			Available: i.GetMemavailable() << 10,
			Free:      i.GetMemfree() << 10,
			Cached:    i.GetCached() << 10,
			Buffers:   i.GetBuffers() << 10,
		}
	}
	return n.wrapError("memory", err)
}

// cpuSample holds a node's CPU counters at one moment.
type cpuSample struct {
	at        time.Time
	load      client.NodeLoad
	cpu       usage.CPU
	processes []*machine.ProcessInfo
}

func (n *Node) takeCPUSample(ctx context.Context, withProcesses bool) (s cpuSample, err error) {
	if s.cpu, err = n.readCPU(ctx); err != nil {
		return s, err
	}
	s.at, s.load.Booted, s.load.Cores = time.Now(), s.cpu.Booted, s.cpu.Cores
	averages, err := n.c.MachineClient.LoadAvg(ctx, &emptypb.Empty{})
	if err != nil {
		return s, n.wrapError("load", err)
	}
	for _, m := range averages.GetMessages() {
		s.load.Average = [3]float64{m.GetLoad1(), m.GetLoad5(), m.GetLoad15()}
	}
	if !withProcesses {
		return s, nil
	}
	all, err := n.c.Processes(ctx)
	for _, m := range all.GetMessages() {
		s.processes = m.GetProcesses()
	}
	return s, n.wrapError("processes", err)
}

// processesSince returns the processes with their CPU usage since an earlier sample, busiest first.
func (s *cpuSample) processesSince(before cpuSample) []client.NodeProcess {
	cpuTimeBefore := map[int32]float64{}
	for _, p := range before.processes {
		cpuTimeBefore[p.GetPid()] = p.GetCpuTime()
	}
	all := make([]client.NodeProcess, len(s.processes))
	for i, p := range s.processes {
		all[i] = client.NodeProcess{
			PID: p.GetPid(), Parent: p.GetPpid(), State: p.GetState(), Threads: p.GetThreads(), Memory: p.GetResidentMemory(),
			Seconds: p.GetCpuTime(), Command: cmp.Or(p.GetCommand(), p.GetExecutable()), Arguments: p.GetArgs(),
		}
		if old, known := cpuTimeBefore[p.GetPid()]; known {
			all[i].Busy = percentOf(p.GetCpuTime()-old, s.at.Sub(before.at).Seconds())
		}
	}
	slices.SortStableFunc(all, func(a, b client.NodeProcess) int {
		return cmp.Or(cmp.Compare(b.Busy, a.Busy), cmp.Compare(b.Seconds, a.Seconds), cmp.Compare(a.PID, b.PID))
	})
	return all
}

// percentOf returns part as a percentage of whole, rounded to one decimal.
func percentOf(part, whole float64) float64 {
	if whole <= 0 || part <= 0 {
		return 0
	}
	return float64(int(part/whole*1000+0.5)) / 10
}
