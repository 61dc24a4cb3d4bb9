//go:build race

package demo

// raceSlowdown is the slowdown under the race detector. Simulations run slower and time limits are longer by this factor.
const raceSlowdown = 2
