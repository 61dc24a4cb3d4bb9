//go:build !race

package workflow_test

const raceSlowdown = 1
