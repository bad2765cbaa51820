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
	"holdfast/internal/slowtest"
	"holdfast/internal/vfs"
	"holdfast/internal/vfs/vfstest"
	"holdfast/node"
	"holdfast/node/client"
	"holdfast/node/drive"
	"holdfast/seal"
)

var everyPair = flag.Bool("faults.all", false, "harm every pair of drives in every pair of ways, and not a sample")

// wreck is a way to harm a drive: what it does to the copy of its directory, and to what reads it.
type wreck struct {
	name  string
	files func(t *testing.T, p *pairs, i int, dir string)
	call  func(vfs.Call) vfs.Fault
	gone  bool
}

func wrecks(hold chan struct{}) []wreck {
	return []wreck{
		{name: "missing", gone: true},
		{name: "wiped", files: func(t *testing.T, _ *pairs, _ int, dir string) { must(t, os.RemoveAll(dir)) }},
		{name: "flipped", files: edit(func(b []byte) []byte {
			for at := 2000; at < len(b); at += 50_000 {
				b[at] ^= 4
			}
			return b
		})},
		{name: "truncated", files: edit(func(b []byte) []byte { return b[:len(b)/2] })},
		{name: "zeroed", files: edit(func(b []byte) []byte { clear(b[len(b)/3:]); return b })},
		{name: "stale", files: func(t *testing.T, p *pairs, i int, dir string) {
			must(t, os.RemoveAll(dir))
			must(t, os.CopyFS(dir, os.DirFS(p.old[i])))
		}},
		{name: "swapped", files: func(t *testing.T, p *pairs, i int, dir string) {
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

// edit changes every file that has shards.
func edit(change func([]byte) []byte) func(*testing.T, *pairs, int, string) {
	return func(t *testing.T, _ *pairs, _ int, dir string) {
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

// pairs are six drives on disk, as they were once and as they are now, and what is on them.
type pairs struct {
	*store
	routes    *client.Drives
	dirs, old []string
	bodies    map[string][]byte
}

func openDrive(t *testing.T, dir string, i int, fs vfs.FS) (*drive.Drive, error) {
	return drive.Open(t.Context(), drive.Config{Path: dir, Create: true, Cluster: id.Cluster{1}, ID: id.Drive{byte(i + 1)}, ReserveBytes: 1 << 20, SegmentBytes: 1 << 20, FS: fs})
}

func newPairs(t *testing.T) *pairs {
	t.Helper()
	p := &pairs{routes: client.NewDrives(), bodies: map[string][]byte{}}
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
	p.store = newStoreOn(t, p.routes, all, -1)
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
			p.bodies[key] = p.bytes(n)
			p.put(key, p.bodies[key], nil)
		}
	}
	shut()
	all = open()
	t.Cleanup(shut)
	return p
}

// harm puts harmed copies of drives in the place of the good ones, until mend is called.
func (p *pairs) harm(at []int, how []wreck) (mend func()) {
	var opened []*drive.Drive
	var good []node.Drive
	base, err := os.MkdirTemp(filepath.Dir(p.dirs[0]), "harmed") // gone with mend: there may be hundreds
	must(p.t, err)
	for n, i := range at {
		name := id.Drive{byte(i + 1)}
		old, _ := p.routes.Drive(name)
		good = append(good, old)
		p.routes.Remove(name)
		if how[n].gone {
			continue
		}
		dir := filepath.Join(base, fmt.Sprint("d", i))
		must(p.t, os.CopyFS(dir, os.DirFS(p.dirs[i])))
		if how[n].files != nil {
			how[n].files(p.t, p, i, dir)
		}
		faulty := vfs.NewFaulty(vfs.OS{}, nil)
		if d, err := openDrive(p.t, dir, i, faulty); err == nil { // a drive that does not open is one that is not there
			faulty.Decide(how[n].call)
			opened = append(opened, d)
			p.routes.Add(d)
		}
	}
	return func() {
		for _, d := range good {
			p.routes.Add(d)
		}
		for _, d := range opened {
			_ = d.Close() // some are out
		}
		must(p.t, os.RemoveAll(base))
	}
}

// read compares everything, and a range of it. Errors are for who expects them.
func (p *pairs) read(what string) (err error) {
	for key, body := range p.bodies {
		got, _, e := p.get(GetRequest{Key: key})
		if e != nil {
			err = e
		}
		if e == nil && !bytes.Equal(got, body) || !bytes.HasPrefix(body, got) {
			p.t.Fatalf("%s: %s has wrong bytes", what, key)
		}
	}
	return err
}

// TestTwoFaultsOnRealDrivesChangeNothing: whatever is wrong with any two of six drives, every object is read. With a third
// one gone it is read or refused, and never wrong.
func TestTwoFaultsOnRealDrivesChangeNothing(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	p := newPairs(t)
	n, refused := 0, 0
	for a := range 6 {
		for b := range a {
			for x := range wrecks(nil) {
				for y := range wrecks(nil) {
					if n++; !*everyPair && n%101 != 0 { // a prime: all ways have their turn
						continue
					}
					hold := make(chan struct{})
					how := []wreck{wrecks(hold)[x], wrecks(hold)[y]}
					what := fmt.Sprintf("drive %d %s, drive %d %s", a, how[0].name, b, how[1].name)
					mend := p.harm([]int{a, b}, how)
					if err := p.read(what); err != nil {
						t.Errorf("%s: %v", what, err)
					}
					third := id.Drive{byte((a+1)%6 + 1)}
					if (a+1)%6 != b && !strings.Contains(what, "slow") {
						d, _ := p.routes.Drive(third)
						p.routes.Remove(third)
						if p.read(what+", a third gone") != nil {
							refused++
						}
						p.routes.Add(d)
					}
					close(hold)
					mend()
				}
			}
		}
	}
	if refused == 0 {
		t.Error("three faults never were too many: nothing was harmed")
	}
}
