package drive

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/vfstest"
)

// Each scrub verifies all tables, which may total hundreds of GB, so it must leave disk bandwidth
// for requests.
func TestVerifyTablesIsRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(vfstest.MemoryDir(t))
		size := fileSize(t, createLargeTable(t, cfg))
		d := open(t, cfg)
		defer closeDrive(t, d)
		began := time.Now()
		if err := d.VerifyTables(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < time.Duration(size)*time.Second/scrubVerifyRate {
			t.Errorf("%d bytes took %s", size, took)
		}
	})
}
