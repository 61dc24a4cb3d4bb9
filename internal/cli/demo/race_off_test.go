//go:build !race

package demo

const raceSlowdown = 1
