package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
)

// testBitFlips tests recovery from silent corruption. Each round stops the server, flips one bit in
// a random file, restarts the server, verifies all data, and waits for a scrub and its repairs. The
// round then flips another bit while the server is running. Finally, the test deletes two drives,
// so that any incomplete repair shows up as data loss.
func testBitFlips(ctx context.Context, st *serverTest) error {
	st.load.Write(ctx, 60)
	for round := range st.rounds {
		if round%3 == 2 {
			st.srv.kill() // a crash leaves different files behind than a clean shutdown
		} else if err := st.srv.stop(); err != nil {
			return err
		}
		drive := 1 + st.rand.IntN(driveCount)
		what, undo, err := st.flipRandomBit(st.srv.drivePath(drive))
		if err != nil {
			return err
		}
		st.page.RecordFault("bit flipped at rest")
		err = st.srv.start(ctx)
		if err != nil && strings.Contains(what, identityFile) && st.srv.hasRejectedDrive(st.srv.drivePath(drive)) {
			st.page.Logf("with a bit flipped in %s, the server refuses to start and identifies the drive; it starts once the bit is restored", what)
			if err = undo(); err == nil {
				err = st.srv.start(ctx)
			}
		}
		if err != nil {
			return fmt.Errorf("after corrupting %s: %w", what, err)
		}
		if err := st.load.Verify(ctx, "at rest"); err != nil {
			return fmt.Errorf("after corrupting %s: %w", what, err)
		}
		if err := st.scrub(ctx); err != nil {
			return fmt.Errorf("after corrupting %s: %w", what, err)
		}
		st.load.Write(ctx, 3)
		fmt.Printf("round %d: corrupted %s; all data verified, scrubbed and repaired\n", round, what)
		if err := st.flipBitOnline(ctx, round); err != nil {
			return err
		}
	}
	if err := st.srv.stop(); err != nil {
		return err
	}
	for _, d := range []int{1 + st.rand.IntN(3), 4 + st.rand.IntN(3)} {
		if err := os.RemoveAll(st.srv.drivePath(d)); err != nil {
			return err
		}
		st.page.RecordFault("drive deleted")
	}
	if err := st.srv.start(ctx); err != nil {
		return err
	}
	if err := st.load.Verify(ctx, "at rest"); err != nil {
		return fmt.Errorf("verify repaired data after deleting two drives: %w", err)
	}
	return st.srv.stop()
}

// scrub starts a scrub and waits until it and the resulting repairs have finished.
func (t *serverTest) scrub(ctx context.Context) error {
	before := t.srv.metric("holdfast_scrubs_total")
	if _, err := callAdminAPI(ctx, t.srv.http, rootCredentials(), http.MethodPost, t.srv.address, "scrub"); err != nil {
		return err
	}
	if err := t.srv.waitUntil(ctx, "scrubbed", readyTimeout, func() bool { return t.srv.metric("holdfast_scrubs_total") > before }); err != nil {
		return err
	}
	return t.srv.waitFullRedundancy(ctx)
}

// flipRandomBit flips one bit in a random file under dir. In two thirds of the calls, the choice of
// file is weighted by size. In the rest, all files are equally likely, so that small files are
// covered too.
func (t *serverTest) flipRandomBit(dir string) (location string, undo func() error, err error) {
	var files []string
	var total int64
	sizes := map[string]int64{}
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && strings.Contains(d.Name(), ".damaged") {
			return fs.SkipDir // quarantined and never read
		}
		if d.IsDir() {
			return nil
		}
		info, err := d.Info()
		if err != nil || info.Size() == 0 || strings.HasSuffix(path, "lock") {
			return err
		}
		files, sizes[path], total = append(files, path), info.Size(), total+info.Size()
		return nil
	})
	if err != nil || len(files) == 0 {
		return "", nil, errors.Join(fmt.Errorf("no file to corrupt in %s", dir), err)
	}
	path := files[t.rand.IntN(len(files))]
	if t.rand.IntN(3) > 0 {
		at := t.rand.Int64N(total)
		for _, path = range files {
			if at -= sizes[path]; at < 0 {
				break
			}
		}
	}
	off, bit := t.rand.Int64N(sizes[path]), t.rand.IntN(8)
	undo = func() error { return flipBit(path, off, bit) }
	if err := undo(); err != nil {
		return "", nil, err
	}
	rel, err := filepath.Rel(filepath.Dir(dir), path)
	return fmt.Sprintf("%s at offset %d of %d", rel, off, sizes[path]), undo, err
}

// identityFile is the name of the file that identifies a drive. The file cannot be reconstructed,
// so if it is corrupt, the server exits and the operator must intervene.
const identityFile = "drive.json"

// hasRejectedDrive reports whether the server failed to start because the given drive is unusable,
// according to the end of its log.
func (s *server) hasRejectedDrive(drive string) bool {
	last := tailFile(filepath.Join(s.dir, "holdfast.log"), 1000)
	_, why, found := strings.Cut(last, "cannot use the data directories")
	return found && strings.Contains(why, drive)
}
