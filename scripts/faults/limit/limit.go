// Package limit decides whether the harness enforces limits on latency and throughput.
//
// A slow or busy machine misses such limits even though the server is correct, so by default a miss
// is only reported. With TEST_LIMITS=1 in the environment it fails the run. Checks of correctness
// (lost or corrupt data, errors, operations that never finish) do not belong here.
package limit

import (
	"fmt"
	"os"
	"time"
)

// Env is the name of the environment variable that controls enforcement. The limits are enforced if
// it is set to 1.
const Env = "TEST_LIMITS"

// relaxFactor is the factor by which Relaxed extends a duration.
const relaxFactor = 6

func isEnforced() bool { return os.Getenv(Env) == "1" }

// Missed handles a measurement that is outside its limit. If limits are enforced, it returns the
// message as an error. Otherwise it prints the message and returns nil.
func Missed(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	if isEnforced() {
		return err
	}
	fmt.Printf("NOTE: %v (not enforced without %s=1)\n", err, Env)
	return nil
}

// Relaxed returns d if limits are enforced, and a generous multiple of d otherwise. Use it for a
// timeout or tolerance that also serves as a performance requirement.
func Relaxed(d time.Duration) time.Duration {
	if isEnforced() {
		return d
	}
	return relaxFactor * d
}
