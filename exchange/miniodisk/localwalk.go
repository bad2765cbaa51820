package miniodisk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	// maxKeyLength limits the depth of a walk. MinIO's keys have at most 1,024 bytes.
	maxKeyLength = 2048
	// walkReadSize covers the records of most keys, and reads little inline data.
	walkReadSize = 2 << 10
	// listBatch is the number of directory entries that are decoded together.
	listBatch = 1024
)

func mayHoldKeys(e fs.DirEntry) bool { return e.Type()&(fs.ModeDir|fs.ModeSymlink) != 0 }

// driveWalk holds the arguments of a Drive.Walk.
type driveWalk struct {
	drive                 *localDrive
	bucket, prefix, after string
	fn                    func(Entry) error
}

// walkStep is a position in the key order of a directory. Each subdirectory has two: one for the
// object that it may be, and one for the keys below it. Other names can sort between these.
type walkStep struct {
	name            string // relative to the directory
	object, subtree bool
}

func (d *localDrive) Walk(ctx context.Context, bucket, prefix, after string, fn func(Entry) error) error {
	w := driveWalk{d, bucket, prefix, after, fn}
	h, err := d.open(bucket, unix.O_DIRECTORY)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return d.wrap("open", bucket, err)
	}
	dir := os.NewFile(uintptr(h), d.dir+"/"+bucket)
	defer dir.Close()
	steps, err := w.list(dir, "")
	if err != nil {
		return d.wrap("list", bucket, err)
	}
	if err := w.visitAll(ctx, h, "", steps); err != nil {
		return err
	}
	return d.checkPresent()
}

func (w *driveWalk) selects(key string) bool {
	return key > w.after && strings.HasPrefix(key, w.prefix)
}

// selectsBelow reports whether the walk can select a key that starts with base.
func (w *driveWalk) selectsBelow(base string) bool {
	return (base > w.after || strings.HasPrefix(w.after, base)) &&
		(strings.HasPrefix(base, w.prefix) || strings.HasPrefix(w.prefix, base))
}

// list returns the sorted steps of the directory whose keys start with base.
func (w *driveWalk) list(dir *os.File, base string) (steps []walkStep, _ error) {
	if len(base) > maxKeyLength {
		return nil, fmt.Errorf("the path is longer than %d bytes", maxKeyLength)
	}
	for {
		entries, err := dir.ReadDir(listBatch)
		if err == io.EOF {
			slices.SortFunc(steps, func(a, b walkStep) int { return strings.Compare(a.name, b.name) })
			return steps, nil
		} else if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if !mayHoldKeys(e) {
				continue
			}
			subtree := e.Name() + "/"
			object := subtree[:len(subtree)-1]
			if name, ok := strings.CutSuffix(object, dirSuffix); ok {
				object = name + "/"
			}
			if e.IsDir() && w.selects(base+object) {
				steps = append(steps, walkStep{name: object, object: true})
			}
			if w.selectsBelow(base + subtree) {
				steps = append(steps, walkStep{name: subtree, subtree: true})
			}
		}
	}
}

func (w *driveWalk) visitAll(ctx context.Context, parent handle, base string, steps []walkStep) error {
	for i, step := range steps {
		if i+1 < len(steps) && steps[i+1].name == step.name { // both NAME and NAME__XLDIR__ exist
			steps[i+1].object, steps[i+1].subtree = true, true
		} else if err := w.visit(ctx, parent, base+step.name, step); err != nil {
			return err
		}
	}
	return nil
}

func (w *driveWalk) visit(ctx context.Context, parent handle, key string, step walkStep) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var (
		entry            = Entry{Key: key}
		metaErr, listErr error
		h                handle
		children         []walkStep
	)
	if step.object {
		entry.Meta, metaErr = readLocalMeta(parent, keyPath(".", step.name))
	}
	if step.subtree {
		if h, listErr = parent.open(strings.TrimSuffix(step.name, "/"), unix.O_DIRECTORY); listErr == nil {
			dir := os.NewFile(uintptr(h), w.drive.dir+"/"+w.bucket+"/"+key)
			defer dir.Close()
			children, listErr = w.list(dir, key)
		}
	}
	problem := cmp.Or(ignoreNotExist(listErr), ignoreNotExist(metaErr))
	switch err := w.drive.wrap("read", w.bucket+"/"+key, problem); {
	case err == nil:
	case errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) || errors.Is(err, unix.ENOMEM):
		return err // a retry can succeed
	case w.selects(key):
		entry.Problem = err.Error()
	case key != w.after: // otherwise, the walk that this walk resumes has reported the problem
		return err
	}
	if entry.Problem != "" || step.object && metaErr == nil {
		if err := w.fn(entry); err != nil {
			return err
		}
	}
	return w.visitAll(ctx, h, key, children)
}

// readLocalMeta reads the metadata file in a subdirectory of parent, without the inline shards.
func readLocalMeta(parent handle, dir string) (meta []byte, err error) {
	for _, name := range []string{metaName, legacyMetaName} {
		var h handle
		if h, err = parent.open(dir+"/"+name, 0); err == nil {
			meta, _, err = readMeta(h.readAt, walkReadSize)
			h.close()
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	if n, err := metaLength(meta); err == nil && n < len(meta) {
		meta = meta[:n]
	}
	return meta, err
}

func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
