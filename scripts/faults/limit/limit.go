// Package limit decides whether the fault tests enforce their limits on latency and throughput.
//
// A correct server can violate these limits on a slow or busy machine, so by default a violation is
// only reported. If TEST_LIMITS=1 is set in the environment, a violation fails the run. Do not use
// this package for correctness checks, such as checks for lost or corrupt data, errors, or
// operations that never finish.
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

// Relaxed returns d if limits are enforced, and d multiplied by relaxFactor otherwise. Use it for a
// timeout or tolerance that also serves as a performance requirement.
func Relaxed(d time.Duration) time.Duration {
	if isEnforced() {
		return d
	}
	return relaxFactor * d
}
