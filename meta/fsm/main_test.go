package fsm

import (
	"flag"
	"testing"

	"holdfast/internal/testsupport/slowtest"
)

// TestMain sets the default effort of the property tests. Override it with -rapid.checks and
// -rapid.steps.
func TestMain(m *testing.M) {
	for name, value := range map[string]string{"rapid.checks": "300", "rapid.steps": "60", "rapid.nofailfile": "true"} {
		if f := flag.Lookup(name); f != nil {
			if err := f.Value.Set(value); err != nil {
				panic(err)
			}
		}
	}
	slowtest.Main(m)
}
