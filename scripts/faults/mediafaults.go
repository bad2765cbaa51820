package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/scripts/faults/disk"
)

// A mediaFault is a kind of fault of the "media" command. It affects either block devices or system
// calls.
type mediaFault struct {
	name      string
	device    func(r *mediaRound, drive string) disk.Fault
	syscall   syscallFault
	suffix    string // restricts syscall to the files with this suffix
	scrub     bool   // a scrub runs during the fault
	permanent bool   // the store must recover while the fault lasts, so it affects only one drive
}

// selectMediaFaults returns the faults that a store with the given number of drives must survive,
// and whose names contain one of the comma-separated words.
func selectMediaFaults(words string, drives int) []mediaFault {
	constant := func(f disk.Fault) func(*mediaRound, string) disk.Fault {
		return func(*mediaRound, string) disk.Fault { return f }
	}
	noFiles, noMemory := syscallFault{calls: "openat", result: "error=EMFILE"}, syscallFault{calls: "mmap", result: "error=ENOMEM"}
	return slices.DeleteFunc([]mediaFault{
		{name: "controller reset", device: func(r *mediaRound, _ string) disk.Fault {
			return disk.Fault{Stall: r.duration * 2 / 3, FailReads: true, FailWrites: true}
		}},
		{name: "stall", device: func(r *mediaRound, _ string) disk.Fault { return disk.Fault{Stall: r.duration} }},
		{name: "read errors", device: constant(disk.Fault{FailReads: true}), scrub: true},
		{name: "write errors", device: constant(disk.Fault{FailWrites: true})},
		{name: "log write errors", device: unwritableLogs},
		{name: "transient bad sectors", device: badSectors, scrub: true},
		{name: "permanent bad sectors", device: badSectors, scrub: true, permanent: true},
		{name: "EMFILE", syscall: noFiles},
		{name: "EMFILE for tables", syscall: noFiles, suffix: ".sst"},
		{name: "ENOMEM", syscall: noMemory},
		{name: "ENOMEM for tables", syscall: noMemory, suffix: ".sst"},
	}, func(f mediaFault) bool {
		selected := slices.ContainsFunc(strings.Split(words, ","), func(word string) bool { return strings.Contains(f.name, word) })
		return !selected || f.permanent && drives < 3 // fewer drives have no redundant metadata
	})
}

// badSectorsPerDrive is high enough that most rounds hit a sector with live data.
const badSectorsPerDrive = 8

// badSectors makes random sectors of shards, Raft logs and database files unreadable.
func badSectors(r *mediaRound, drive string) (fault disk.Fault) {
	fmt.Printf("  sectors of %s:", drive)
	for range badSectorsPerDrive {
		files := disk.Files(filepath.Join(drive, []string{"shards", "blobs", "raft", "badger"}[r.rand.IntN(4)]))
		if len(files) == 0 {
			continue
		}
		path := files[r.rand.IntN(len(files))]
		if sectors := disk.Sectors(path); len(sectors) > 0 {
			n := r.rand.IntN(len(sectors))
			fault.Unreadable = append(fault.Unreadable, sectors[n])
			fmt.Printf(" %s:%d", strings.TrimPrefix(path, drive+"/"), n)
		}
	}
	fmt.Println()
	return fault
}

// unwritableLogs makes writes to the newest log segments fail. Unlike errors on the whole device,
// this rarely shuts the file system down, so the server must recover without a restart.
func unwritableLogs(r *mediaRound, drive string) (fault disk.Fault) {
	segments, _ := filepath.Glob(filepath.Join(drive, []string{"shards", "raft"}[r.rand.IntN(2)], "*.log"))
	for _, path := range segments[max(0, len(segments)-2):] {
		fault.Unwritable = append(fault.Unwritable, disk.Sectors(path)...)
	}
	return fault
}

// A mediaRound is one occurrence of a fault.
type mediaRound struct {
	fault    mediaFault
	drives   []mediaDrive
	duration time.Duration
	rand     *rand.Rand

	earlierHits int      // hits of the drives before this round
	traces      []string // output files of strace
	undo        []func() error
}

func (r *mediaRound) String() string {
	var names []string
	for _, d := range r.drives {
		names = append(names, fmt.Sprintf("%s/%s (%s)", d.node.host.Name, filepath.Base(d.Dir), d.FileSystem))
	}
	slices.Sort(names)
	return fmt.Sprintf("%s for %s on %s", r.fault.name, r.duration.Round(100*time.Millisecond), strings.Join(names, ", "))
}

// start empties the page cache of the drives and injects the fault. The caller must call end, even
// after an error.
func (r *mediaRound) start(ctx context.Context) (err error) {
	if r.earlierHits, err = r.hits(); err != nil {
		return err
	}
	for _, d := range r.drives {
		disk.EvictMappings(d.node.cmd.Process.Pid, d.path)
		disk.Evict(d.path)
	}
	if r.fault.device == nil {
		return r.startSyscallFault(ctx)
	}
	for _, d := range r.drives {
		r.undo = append(r.undo, func() error { return d.Set(disk.Fault{}) })
		err = errors.Join(err, d.Set(r.fault.device(r, d.path)))
	}
	return err
}

func (r *mediaRound) startSyscallFault(ctx context.Context) error {
	paths := map[*member][]string{}
	for _, d := range r.drives {
		for _, path := range currentAndFuturePaths(d.path) {
			if strings.HasSuffix(path, r.fault.suffix) {
				paths[d.node] = append(paths[d.node], path)
			}
		}
	}
	for m := range paths {
		trace := filepath.Join(m.dir, "strace.out")
		detach, err := m.injectSyscallFault(ctx, r.fault.syscall, trace, paths[m])
		if err != nil {
			return err
		}
		r.traces, r.undo = append(r.traces, trace), append(r.undo, detach)
	}
	return nil
}

// futureFiles is the number of tables, memtables and segments that a drive may create during a
// fault.
const futureFiles = 100

// currentAndFuturePaths returns a drive's files and directories, and the numbered files that it will
// create next. strace cannot select paths by prefix.
func currentAndFuturePaths(drive string) (paths []string) {
	for _, path := range disk.Files(drive) {
		dir, ext := filepath.Dir(path), filepath.Ext(path)
		paths = append(paths, dir, path)
		digits := strings.TrimSuffix(filepath.Base(path), ext)
		if n, err := strconv.Atoi(digits); err == nil {
			for i := range futureFiles {
				paths = append(paths, fmt.Sprintf("%s/%0*d%s", dir, len(digits), n+1+i, ext))
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// hits returns the number of disk requests and system calls that the fault has affected.
func (r *mediaRound) hits() (total int, err error) {
	for _, d := range r.drives {
		n, diskErr := d.Hits()
		total, err = total+n, errors.Join(err, diskErr)
	}
	for _, path := range r.traces {
		trace, readErr := os.ReadFile(path)
		total, err = total+bytes.Count(trace, []byte("(INJECTED)")), errors.Join(err, readErr)
	}
	return total - r.earlierHits, err
}

// end removes the fault. Later calls do nothing.
func (r *mediaRound) end() (err error) {
	for _, undo := range r.undo {
		err = errors.Join(err, undo())
	}
	r.undo = nil
	return err
}
