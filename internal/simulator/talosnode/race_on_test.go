//go:build race

package talosnode_test

// raceSlowdown is the factor by which the race detector slows the tests. Simulated worlds run that much slower, and timing
// assertions are that much wider.
const raceSlowdown = 4
