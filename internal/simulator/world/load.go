package world

import (
	"math"
	"sync"
	"time"
)

// Requests is the sum of the resource requests of some pods.
type Requests struct {
	Pods, MilliCPU, MemoryBytes int64
}

// Add returns the sum of r and other.
func (r Requests) Add(other Requests) Requests {
	return Requests{r.Pods + other.Pods, r.MilliCPU + other.MilliCPU, r.MemoryBytes + other.MemoryBytes}
}

// Load is the invented resource usage of a machine during one boot. It swings around a level that follows the running
// pods. It is a function of time, so it costs nothing until it is read. It runs on wall-clock time at any speed of the
// world, because clients divide its counters by their own clock.
type Load struct {
	machine  *Machine
	bootedAt time.Time

	mu        sync.Mutex
	running   Requests
	changedAt float64 // uptime at the last change of running
	busy      float64 // CPU seconds until changedAt
}

// Usage is a reading of a Load.
type Usage struct {
	Uptime      float64 // seconds
	BusySeconds float64 // of all cores, since the boot
	Cores       float64 // in use now
	MemoryBytes int64
	ImageBytes  int64 // disk space of the pods
}

// NewLoad returns the load of a machine without pods.
func NewLoad(m *Machine, bootedAt time.Time) *Load { return &Load{machine: m, bootedAt: bootedAt} }

// SetPods changes the load from now on.
func (l *Load) SetPods(running Requests) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if running != l.running {
		now := l.readLocked()
		l.running, l.changedAt, l.busy = running, now.Uptime, now.BusySeconds
	}
}

// Read returns the current usage.
func (l *Load) Read() Usage {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.readLocked()
}

func (l *Load) readLocked() Usage {
	// Talos needs a little, and so does each pod, even without requests. Pods use a part of what they request.
	// The caps leave room for the swing.
	pods := l.running
	cores := min(float64(60+10*pods.Pods+pods.MilliCPU*6/10)/1000, 0.8*float64(l.machine.Cores))
	memory := min(300<<20+pods.Pods*30<<20+pods.MemoryBytes*7/10, l.machine.MemoryBytes*9/10)

	uptime := time.Since(l.bootedAt).Seconds()
	deviation, integral := l.swing(uptime)
	_, integralAtChange := l.swing(l.changedAt)
	return Usage{
		Uptime:      uptime,
		BusySeconds: l.busy + cores*(uptime-l.changedAt+integral-integralAtChange),
		Cores:       cores * (1 + deviation),
		MemoryBytes: int64(float64(memory) * (1 + deviation/6)),
		ImageBytes:  pods.Pods * 80 << 20,
	}
}

// swing returns the relative deviation from the level at an uptime, at most 0.21, and its antiderivative.
func (l *Load) swing(uptime float64) (deviation, integral float64) {
	const amplitude = 0.07
	for _, period := range []float64{170, 710, 5300} {
		frequency := 2 * math.Pi / period
		sin, cos := math.Sincos(frequency*uptime + float64(l.machine.Number%100)) // each machine has its own phase
		deviation += amplitude * sin
		integral -= amplitude * cos / frequency
	}
	return deviation, integral
}
