package object

import (
	"bytes"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
	"holdfast/node"
	"holdfast/node/client"
	"holdfast/node/drive"
	"holdfast/seal"
)

var everyPair = flag.Bool("faults.all", false, "test every pair of faults on every pair of drives instead of a sample")

// driveFault is a failure mode of a drive. It can modify a copy of the drive's directory or
// intercept its file system calls.
type driveFault struct {
	name    string
	files   func(t *testing.T, p *faultFixture, i int, dir string)
	call    func(vfs.Call) vfs.Fault
	missing bool
}

func driveFaults(hold chan struct{}) []driveFault {
	return []driveFault{
		{name: "missing", missing: true},
		{name: "wiped", files: func(t *testing.T, _ *faultFixture, _ int, dir string) { must(t, os.RemoveAll(dir)) }},
		{name: "flipped", files: editShardFiles(func(b []byte) []byte {
			for at := 2000; at < len(b); at += 50_000 {
				b[at] ^= 4
			}
			return b
		})},
		{name: "truncated", files: editShardFiles(func(b []byte) []byte { return b[:len(b)/2] })},
		{name: "zeroed", files: editShardFiles(func(b []byte) []byte { clear(b[len(b)/3:]); return b })},
		{name: "stale", files: func(t *testing.T, p *faultFixture, i int, dir string) {
			must(t, os.RemoveAll(dir))
			must(t, os.CopyFS(dir, os.DirFS(p.old[i])))
		}},
		{name: "swapped", files: func(t *testing.T, p *faultFixture, i int, dir string) {
			for _, part := range []string{"shards", "blobs"} {
				must(t, os.RemoveAll(filepath.Join(dir, part)))
				must(t, os.CopyFS(filepath.Join(dir, part), os.DirFS(filepath.Join(p.dirs[(i+1)%6], part))))
			}
		}},
		{name: "EIO", call: func(c vfs.Call) vfs.Fault {
			if c.Op == vfs.OpRead {
				return vfs.Fault{Err: syscall.EIO}
			}
			return vfs.Fault{}
		}},
		{name: "slow", call: func(c vfs.Call) vfs.Fault {
			if c.Op == vfs.OpRead {
				<-hold
			}
			return vfs.Fault{}
		}},
	}
}

// editShardFiles returns a fault that applies change to every file that contains shards.
func editShardFiles(change func([]byte) []byte) func(*testing.T, *faultFixture, int, string) {
	return func(t *testing.T, _ *faultFixture, _ int, dir string) {
		for _, part := range []string{"shards", "blobs"} {
			must(t, filepath.WalkDir(filepath.Join(dir, part), func(path string, d fs.DirEntry, err error) error {
				if err != nil || d.IsDir() {
					return err
				}
				b, err := os.ReadFile(path)
				if err != nil {
					return err
				}
				return os.WriteFile(path, change(b), 0o600)
			}))
		}
	}
}

// faultFixture holds six on-disk drives, an older snapshot of each, and the objects stored on them.
type faultFixture struct {
	*testStore
	routes    *client.Drives
	dirs, old []string
	bodies    map[string][]byte
}

func openDrive(t *testing.T, dir string, i int, fs vfs.FS) (*drive.Drive, error) {
	return drive.Open(t.Context(), drive.Config{Path: dir, Create: true, Cluster: id.Cluster{1}, ID: id.Drive{byte(i + 1)}, ReserveBytes: 1 << 20, SegmentBytes: 1 << 20, FS: fs})
}

func newFaultFixture(t *testing.T) *faultFixture {
	t.Helper()
	p := &faultFixture{routes: client.NewDrives(), bodies: map[string][]byte{}}
	base := vfstest.MemoryDir(t)
	var all []node.Drive
	for i := range 6 {
		p.dirs, p.old = append(p.dirs, filepath.Join(base, fmt.Sprint("d", i))), append(p.old, filepath.Join(base, fmt.Sprint("old", i)))
	}
	open := func() (all []node.Drive) {
		for i, dir := range p.dirs {
			d, err := openDrive(t, dir, i, nil)
			must(t, err)
			all = append(all, d)
			p.routes.Add(d)
		}
		return all
	}
	shut := func() {
		for _, d := range all {
			must(t, d.(*drive.Drive).Close())
		}
	}
	all = open()
	p.testStore = newStoreWithDrives(t, p.routes, all, -1)
	stripe := 4 * erasure.LongBlockLen(4)
	for half, sizes := range [][]int{{0, 1, seal.ChunkSize, stripe + 1}, {2, seal.ChunkSize - 1, seal.ChunkSize + 1, stripe - 1, stripe, 5 << 20}} {
		if half == 1 {
			shut()
			for i := range p.dirs {
				must(t, os.CopyFS(p.old[i], os.DirFS(p.dirs[i])))
			}
			all = open()
		}
		for _, n := range sizes {
			key := fmt.Sprint("k", n)
			p.bodies[key] = p.randomBytes(n)
			p.put(key, p.bodies[key], nil)
		}
	}
	shut()
	all = open()
	t.Cleanup(shut)
	return p
}

// injectFaults replaces the given drives with faulty copies until restore is called.
func (f *faultFixture) injectFaults(indexes []int, faults []driveFault) (restore func()) {
	var opened []*drive.Drive
	var good []node.Drive
	// removed by restore, since a run can create hundreds
	base, err := os.MkdirTemp(filepath.Dir(f.dirs[0]), "harmed")
	must(f.t, err)
	for n, i := range indexes {
		name := id.Drive{byte(i + 1)}
		old, _ := f.routes.Drive(name)
		good = append(good, old)
		f.routes.Remove(name)
		if faults[n].missing {
			continue
		}
		dir := filepath.Join(base, fmt.Sprint("d", i))
		must(f.t, os.CopyFS(dir, os.DirFS(f.dirs[i])))
		must(f.t, os.Remove(filepath.Join(dir, drive.OriginName))) // the faults must hit an original
		if faults[n].files != nil {
			faults[n].files(f.t, f, i, dir)
		}
		faulty := vfs.NewFaulty(vfs.OS{}, nil)
		if d, err := openDrive(f.t, dir, i, faulty); err == nil { // a drive that fails to open counts as missing
			faulty.SetFaults(faults[n].call)
			opened = append(opened, d)
			f.routes.Add(d)
		}
	}
	return func() {
		for _, d := range good {
			f.routes.Add(d)
		}
		for _, d := range opened {
			_ = d.Close() // drives that were taken offline may return an error
		}
		must(f.t, os.RemoveAll(base))
	}
}

// verifyAllObjects reads every object and fails the test if any returned data is corrupt. It
// returns read errors to the caller, which may expect them.
func (f *faultFixture) verifyAllObjects(what string) (err error) {
	for key, body := range f.bodies {
		got, _, e := f.get(GetRequest{Key: key})
		if e != nil {
			err = e
		}
		if e == nil && !bytes.Equal(got, body) || !bytes.HasPrefix(body, got) {
			f.t.Fatalf("%s: %s returned corrupt data", what, key)
		}
	}
	return err
}

// TestReadsSurviveAnyTwoDriveFaults checks that every object stays readable when any two of six
// drives are faulty. With a third drive missing, a read may fail but must never return corrupt
// data.
func TestReadsSurviveAnyTwoDriveFaults(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	p := newFaultFixture(t)
	n, refused := 0, 0
	for a := range 6 {
		for b := range a {
			for x := range driveFaults(nil) {
				for y := range driveFaults(nil) {
					if n++; !*everyPair && n%101 != 0 { // a prime stride covers every kind of fault
						continue
					}
					hold := make(chan struct{})
					how := []driveFault{driveFaults(hold)[x], driveFaults(hold)[y]}
					what := fmt.Sprintf("drive %d %s, drive %d %s", a, how[0].name, b, how[1].name)
					restore := p.injectFaults([]int{a, b}, how)
					if err := p.verifyAllObjects(what); err != nil {
						t.Errorf("%s: %v", what, err)
					}
					third := id.Drive{byte((a+1)%6 + 1)}
					if (a+1)%6 != b && !strings.Contains(what, "slow") {
						d, _ := p.routes.Drive(third)
						p.routes.Remove(third)
						if p.verifyAllObjects(what+", a third gone") != nil {
							refused++
						}
						p.routes.Add(d)
					}
					close(hold)
					restore()
				}
			}
		}
	}
	if refused == 0 {
		t.Error("no read failed with three faults, so the faults had no effect")
	}
}
