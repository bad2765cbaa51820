package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
)

func TestMeasureUsageDetectsLeaks(t *testing.T) {
	if _, err := os.Stat("/proc/self/fdinfo"); err != nil {
		t.Skip("/proc is not available")
	}
	measure := func() resourceUsage {
		l, err := measureUsage(os.Getpid(), []byte("go_goroutines 100\n"))
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	before := measure()
	const many = 100
	path := filepath.Join(t.TempDir(), "file")
	for range many {
		f, err := os.Create(path)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
	}
	if after := measure(); after.files < before.files+many || after.withinBaseline(before) {
		t.Errorf("leak of %d writable files not detected: before %s, after %s", many, before, after)
	}
	once := measure()
	for n := range many {
		f, err := os.Create(fmt.Sprint(path, n))
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
		if f, err = os.Open(f.Name()); err != nil {
			t.Fatal(err)
		}
		defer f.Close()
	}
	if l := measure(); l.files != once.files {
		t.Errorf("cached read-only files counted as leaks: before %s, after %s", once, l)
	}
	blobs := filepath.Join(t.TempDir(), "blobs")
	if err := os.Mkdir(blobs, 0o700); err != nil {
		t.Fatal(err)
	}
	for n := range many {
		f, err := os.Create(filepath.Join(blobs, fmt.Sprint(n)))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
	}
	if l := measure(); l.files != once.files {
		t.Errorf("precreated shard files counted as leaks: before %s, after %s", once, l)
	}
	for range many {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
	}
	if after := measure(); after.sockets < before.sockets+many {
		t.Errorf("leak of %d sockets not detected: before %s, after %s", many, before, after)
	}
	if more := (resourceUsage{goroutines: 200}); more.withinBaseline(resourceUsage{goroutines: 100}) {
		t.Error("doubling the goroutine count was not detected as a leak")
	}
}
