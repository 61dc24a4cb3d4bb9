//go:build !race

package talosnode_test

const raceSlowdown = 1
