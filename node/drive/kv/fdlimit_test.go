package kv

import (
	"syscall"
	"testing"
	"time"

	"holdfast/internal/testsupport/slowtest"
)

// Badger exits the process if it cannot open the next memtable log, and silently drops a table that
// it cannot write.
func TestDatabaseSurvivesFileDescriptorShortage(t *testing.T) {
	slowtest.Integration(t)
	d := openDB(t, t.TempDir())
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	none := before
	none.Cur = 0
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &none); err != nil {
		t.Skip(err)
	}
	restored := make(chan error, 1)
	time.AfterFunc(2*spacePollInterval, func() { restored <- syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before) })
	for n := range 200 { // 10 MB, in memtables of 1 MiB
		mustUpdate(t, d, func(txn *Txn) error { return txn.Set(testKey(n), make([]byte, 50<<10)) })
	}
	if err := <-restored; err != nil {
		t.Fatal(err)
	}
	if err := d.Err(); err != nil {
		t.Error(err)
	}
}
