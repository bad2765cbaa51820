package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

// flipBitOnline flips a bit in a database table or Raft log of the running server, and triggers a
// scrub while clients write. The server must heal the drive without a restart: the corrupt
// directory must be quarantined, and a second scrub must find nothing.
func (t *serverTest) flipBitOnline(ctx context.Context, round int) error {
	pick, part := t.pickTableByte, "badger"
	if round%2 == 1 {
		pick, part = t.pickRaftLogByte, "raft"
	}
	path, off, err := pick()
	if err != nil {
		return err
	}
	what, err := filepath.Rel(t.srv.data, path)
	if err != nil {
		return err
	}
	before, process, err := t.healedDriveCount(ctx)
	if err != nil {
		return err
	}
	if err := flipBit(path, off, t.rand.IntN(8)); err != nil {
		return err
	}
	t.page.RecordFault("bit flipped while running")
	flipped, err := os.Stat(filepath.Dir(path)) // the file itself may be removed by a compaction
	if err != nil {
		return err
	}
	if err := t.load.Verify(ctx, "while corrupt"); err != nil {
		return fmt.Errorf("verifying data after corrupting %s on the running server: %w", what, err)
	}
	var wg sync.WaitGroup
	wg.Go(func() { t.load.Write(ctx, 3) })
	err = t.scrub(ctx)
	wg.Wait()
	if err != nil {
		return fmt.Errorf("verifying data after corrupting %s on the running server: %w", what, err)
	}
	for scrubs := range 2 {
		after, now, err := t.healedDriveCount(ctx)
		switch {
		case err != nil:
			return err
		case now != process:
			return fmt.Errorf("the server restarted after %s was corrupted", what)
		case after != before+1:
			return fmt.Errorf("corruption of %s at offset %d was not repaired after %d scrubs: got %d healed drives, want 1", what, off, scrubs+1, after-before)
		case !isSetAside(filepath.Dir(path), flipped):
			return fmt.Errorf("%s was corrupted, but the drive's %s directory was not replaced", what, part)
		}
		if scrubs == 0 {
			if err := t.scrub(ctx); err != nil { // detects any remaining corruption
				return err
			}
		}
	}
	fmt.Printf("round %d: corrupted %s at offset %d on the running server; healed without a restart\n", round, what, off)
	return nil
}

// healedDriveCount returns the number of drives that the server has healed since it started. It
// also returns the server's process ID.
func (t *serverTest) healedDriveCount(ctx context.Context) (n int64, pid int, err error) {
	body, err := callAdminAPI(ctx, t.srv.http, rootCredentials(), http.MethodGet, t.srv.address, "status")
	if err != nil {
		return 0, 0, err
	}
	status := struct{ Healed *int64 }{}
	if err := json.Unmarshal(body, &status); err != nil {
		return 0, 0, err
	}
	if status.Healed == nil {
		return 0, 0, fmt.Errorf("the status does not include the number of healed drives")
	}
	return *status.Healed, t.srv.cmd.Process.Pid, nil
}

// randomDriveWithFile returns a random drive that has a file matching pattern.
func (t *serverTest) randomDriveWithFile(pattern string) (string, error) {
	names, err := filepath.Glob(filepath.Join(t.srv.data, "drive?", pattern))
	if err != nil || len(names) == 0 {
		return "", errors.Join(fmt.Errorf("no drive has a file matching %s", pattern), err)
	}
	return filepath.Dir(filepath.Dir(names[t.rand.IntN(len(names))])), nil
}

func (t *serverTest) pickTableByte() (path string, off int64, err error) {
	drive, err := t.randomDriveWithFile("badger/*.sst")
	if err != nil {
		return "", 0, err
	}
	return randomTableByte(t.rand, drive)
}

func (t *serverTest) pickRaftLogByte() (path string, off int64, err error) {
	drive, err := t.randomDriveWithFile("raft/*.log")
	if err != nil {
		return "", 0, err
	}
	return randomRaftByte(t.rand, drive)
}

// randomTableByte picks a random byte in one of the drive's tables. Every byte of a table is
// covered by a checksum.
func randomTableByte(rnd *rand.Rand, drive string) (path string, off int64, err error) {
	tables, err := filepath.Glob(filepath.Join(drive, "badger", "*.sst"))
	if err != nil || len(tables) == 0 {
		return "", 0, errors.Join(fmt.Errorf("no table in %s", drive), err)
	}
	path = tables[rnd.IntN(len(tables))]
	info, err := os.Stat(path)
	if err != nil {
		return "", 0, err
	}
	return path, rnd.Int64N(info.Size()), nil
}

// randomRaftByte picks a random byte in a record header of the drive's Raft log. Choosing a header
// avoids padding and the unused space after the last record. The byte is in the oldest segment,
// because newer segments may still be empty.
func randomRaftByte(rnd *rand.Rand, drive string) (path string, off int64, err error) {
	segments, err := filepath.Glob(filepath.Join(drive, "raft", "*.log"))
	if err != nil || len(segments) == 0 {
		return "", 0, errors.Join(fmt.Errorf("no Raft log in %s", drive), err)
	}
	path = slices.Min(segments)
	b, err := os.ReadFile(path)
	if err != nil {
		return "", 0, err
	}
	const headerLen = 40
	b = b[:len(bytes.TrimRight(b, "\x00"))/2] // the first half has certainly been synced
	last := bytes.LastIndex(b[:rnd.IntN(len(b))+1], []byte("HFL1"))
	return path, int64(max(last, 0) + rnd.IntN(headerLen)), nil
}

func flipBit(path string, off int64, bit int) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], off); err != nil {
		return err
	}
	b[0] ^= 1 << bit
	_, err = f.WriteAt(b[:], off)
	return err
}
