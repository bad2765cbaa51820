package miniodisk

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/internal/vfs"
)

// changeTimeout limits a change to one drive. A key can have very many part files.
const changeTimeout = 5 * time.Minute

// Retire makes all present drives unacceptable to MinIO. This package can still read them.
func (v *Volume) Retire(ctx context.Context) error {
	return v.change(ctx, func(ctx context.Context, d Drive) error { return d.Retire(ctx) })
}

// IsRetired reports whether any drive was retired when the volume was opened.
func (v *Volume) IsRetired() bool {
	return slices.ContainsFunc(v.members, func(m *member) bool { return m.format.retired })
}

// RemoveKey deletes all versions of a key from all present drives, which must be retired. After an
// interruption, the key can have versions without data until the call is repeated.
func (v *Volume) RemoveKey(ctx context.Context, bucket, key string) error {
	defer v.cache.remove(keyPath(bucket, key))
	return v.change(ctx, func(ctx context.Context, d Drive) error { return d.RemoveKey(ctx, bucket, key) })
}

func (v *Volume) change(ctx context.Context, apply func(context.Context, Drive) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	results := make(chan error, len(v.members))
	for _, m := range v.members {
		go func() { results <- apply(ctx, m.drive) }()
	}
	for range v.members {
		select {
		case result := <-results:
			err = errors.Join(err, result)
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ErrUnavailable, ctx.Err())
		}
	}
	return err
}

func (d *localDrive) Retire(ctx context.Context) error {
	d.retiring.Lock()
	defer d.retiring.Unlock()
	f, err := readFormat(ctx, d)
	if err != nil {
		return err
	}
	dir := filepath.Join(d.dir, SystemBucket)
	if f.retired { // an earlier call may have stopped before this sync
		return d.wrap("retire", formatPath, vfs.OS{}.SyncDir(dir))
	}
	content, err := f.marshalRetired()
	if err == nil {
		err = vfs.ReplaceInExistingDir(vfs.OS{}, dir, path.Base(formatPath), content)
	}
	return d.wrap("retire", formatPath, err)
}

func (d *localDrive) RemoveKey(ctx context.Context, bucket, key string) error {
	dir := keyPath(bucket, key)
	switch f, err := readFormat(ctx, d); {
	case err != nil:
		return err
	case !f.retired:
		return d.wrap("remove", dir, errors.New("the drive must be retired first"))
	case !isBucketName(bucket) || strings.HasSuffix(key, dirSuffix):
		return d.wrap("remove", dir, fs.ErrInvalid)
	}
	err := d.removeFiles(ctx, dir)
	if err != nil && ctx.Err() == nil { // a peer would take any other error for an offline drive
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	// Directories that hold other keys remain. So does the bucket.
	for empty := dir; err == nil && empty != bucket && d.unlink(empty, unix.AT_REMOVEDIR) == nil; {
		empty = path.Dir(empty)
	}
	return d.wrap("remove", dir, err)
}

// removeFiles deletes the files of the key in dir. If its xl.meta is corrupt, the part files are
// unknown, and remain.
func (d *localDrive) removeFiles(ctx context.Context, dir string) error {
	h, err := d.open(dir, unix.O_DIRECTORY)
	if err != nil {
		return ignoreNotExist(err)
	}
	defer h.close()
	meta, err := readLocalMeta(h, ".")
	if err != nil {
		return ignoreNotExist(err)
	}
	records, err := parseMeta(meta)
	if errors.Is(err, ErrUnsupported) {
		return err
	}
	for _, r := range records {
		for i := range r.partNumbers {
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := d.unlink(r.partPath(dir, i), 0); err != nil && err != unix.EISDIR {
				return err
			}
		}
		_ = unix.Unlinkat(int(h), r.dataDir.String(), unix.AT_REMOVEDIR) // fails unless it is empty
	}
	return d.unlink(dir+"/"+metaName, 0)
}

// unlink removes a file or an empty directory, if it exists.
func (d *localDrive) unlink(name string, flags int) error {
	parent, err := d.open(path.Dir(name), unix.O_DIRECTORY)
	if err == nil {
		defer parent.close()
		err = uninterrupted(func() error { return unix.Unlinkat(int(parent), path.Base(name), flags) })
	}
	return ignoreNotExist(err)
}
