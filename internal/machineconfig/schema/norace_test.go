//go:build !race

package schema_test

// raceEnabled is set under the race detector, which makes everything many times slower.
const raceEnabled = false
