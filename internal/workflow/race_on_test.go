//go:build race

package workflow_test

// raceSlowdown is the factor by which the race detector slows the program. Simulated time and timeouts are scaled by it.
const raceSlowdown = 4
