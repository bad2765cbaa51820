package targets

import (
	"flag"
	"testing"

	"holdfast/internal/testsupport/slowtest"
)

// TestMain runs more parallel tests than there are cores, because they mostly wait for hung
// receivers.
func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.Set("test.parallel", "12"); err != nil {
		panic(err)
	}
	slowtest.Main(m)
}
