package demo

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"
)

// meter measures the resource use of another process.
type meter struct {
	b            *testing.B
	pid          int
	measurements []measurement
}

type measurement struct {
	name  string
	value float64
}

func (m *meter) record(name string, value float64) {
	m.measurements = append(m.measurements, measurement{name, value})
}

// recordCPUSeconds records the CPU time that the process uses while do runs.
func (m *meter) recordCPUSeconds(name string, do func() error) {
	m.b.Helper()
	before := m.cpuTime()
	if err := do(); err != nil {
		m.b.Fatalf("%s: %v", name, err)
	}
	m.record(name, (m.cpuTime() - before).Seconds())
}

// recordCPUPerCall records the process's average CPU time per call of do, in milliseconds.
func (m *meter) recordCPUPerCall(name string, do func() error) {
	m.b.Helper()
	const times = 10
	before := m.cpuTime()
	for range times {
		if err := do(); err != nil {
			m.b.Fatalf("%s: %v", name, err)
		}
	}
	m.record(name, float64(m.cpuTime()-before)/float64(time.Millisecond)/times)
}

// recordCPUPercent records the share of one core that the process uses over a period.
func (m *meter) recordCPUPercent(name string, period time.Duration) {
	m.b.Helper()
	before, start := m.cpuTime(), time.Now()
	time.Sleep(period)
	m.record(name, 100*float64(m.cpuTime()-before)/float64(time.Since(start)))
}

// recordMedianLatency records the median duration of five calls of do, in milliseconds.
func (m *meter) recordMedianLatency(name string, do func() error) {
	m.b.Helper()
	var took []time.Duration
	for range 5 {
		start := time.Now()
		if err := do(); err != nil {
			m.b.Fatalf("%s: %v", name, err)
		}
		took = append(took, time.Since(start))
	}
	slices.Sort(took)
	m.record(name, float64(took[len(took)/2])/float64(time.Millisecond))
}

var peakRSSPattern = regexp.MustCompile(`VmHWM:\s+(\d+) kB`)

// recordPeakMemory records the process's peak resident memory in MB.
func (m *meter) recordPeakMemory(name string) {
	m.b.Helper()
	kb, err := strconv.Atoi(string(peakRSSPattern.FindSubmatch(m.readProcFile("status"))[1]))
	if err != nil {
		m.b.Fatal(err)
	}
	m.record(name, float64(kb)/1024)
}

// cpuTime returns the process's CPU time with a resolution of 10 ms.
func (m *meter) cpuTime() (used time.Duration) {
	m.b.Helper()
	text := m.readProcFile("stat")
	fields := bytes.Fields(text[bytes.LastIndexByte(text, ')')+1:]) // skip the process name, which may contain spaces
	for _, ticks := range fields[11:13] {
		n, err := strconv.Atoi(string(ticks))
		if err != nil {
			m.b.Fatal(err)
		}
		used += time.Duration(n) * 10 * time.Millisecond
	}
	return used
}

func (m *meter) readProcFile(file string) []byte {
	m.b.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", m.pid, file))
	if err != nil {
		m.b.Fatal(err)
	}
	return text
}
