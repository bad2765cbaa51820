package miniodisk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	metaName       = "xl.meta"
	legacyMetaName = "xl.json"
	// dirSuffix replaces the slash at the end of a key.
	dirSuffix = "__XLDIR__"
	// maxDriveReads limits the threads that reads from a hung drive can block.
	maxDriveReads = 64
)

var errSymlink = errors.New("symbolic links are not supported")

// localDrive is a Drive in the local file system. It resolves paths one name at a time, so that a
// symbolic link cannot lead a read or a deletion to other files.
type localDrive struct {
	dir      string
	reads    chan struct{}
	retiring sync.Mutex
}

// NewDrive returns the drive in dir, without accessing it.
func NewDrive(dir string) Drive {
	return &localDrive{dir: dir, reads: make(chan struct{}, maxDriveReads)}
}

func (d *localDrive) Name() string { return d.dir }

// keyPath returns the directory of a key.
func keyPath(bucket, key string) string {
	if name, ok := strings.CutSuffix(key, "/"); ok {
		key = name + dirSuffix
	}
	return bucket + "/" + key
}

func isBucketName(name string) bool {
	return name != "" && name[0] != '.' && name != "lost+found" && !strings.Contains(name, "/")
}

// validPath reports whether path is a bucket or lies inside one.
func validPath(path string) bool {
	names := strings.Split(path, "/")
	return (names[0] == SystemBucket || isBucketName(names[0])) && !strings.Contains(path, "\x00") &&
		!slices.ContainsFunc(names, func(name string) bool { return name == "" || name == "." || name == ".." })
}

// handle is a file descriptor. Unlike os.File, it needs no additional system calls per file.
type handle int

func (h handle) close() { _ = unix.Close(int(h)) }

// uninterrupted repeats a system call that a signal has interrupted, as on FUSE and NFS.
func uninterrupted(call func() error) error {
	for {
		if err := call(); err != unix.EINTR {
			return err
		}
	}
}

// open opens an entry of the directory h.
func (h handle) open(name string, flags int) (handle, error) {
	if flags&unix.O_DIRECTORY == 0 {
		flags |= unix.O_NONBLOCK // a named pipe would block
	}
	var fd int
	err := uninterrupted(func() (err error) {
		fd, err = unix.Openat(int(h), name, flags|unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NOFOLLOW, 0)
		return err
	})
	var stat unix.Stat_t
	switch {
	case err == nil || err == unix.ENOENT:
	case unix.Fstatat(int(h), name, &stat, unix.AT_SYMLINK_NOFOLLOW) == nil && stat.Mode&unix.S_IFMT == unix.S_IFLNK:
		err = errSymlink
	case err == unix.ENOTDIR || err == unix.ENAMETOOLONG:
		err = fs.ErrNotExist
	}
	return handle(fd), err
}

// readAt reads from the file h. A directory counts as absent, because a key can contain the name
// xl.meta or part.1.
func (h handle) readAt(off int64, n int) ([]byte, error) {
	var stat unix.Stat_t
	switch err := uninterrupted(func() error { return unix.Fstat(int(h), &stat) }); {
	case err != nil:
		return nil, err
	case stat.Mode&unix.S_IFMT == unix.S_IFDIR:
		return nil, fs.ErrNotExist
	case stat.Mode&unix.S_IFMT != unix.S_IFREG:
		return nil, errors.New("not a regular file")
	}
	data := make([]byte, max(0, min(int64(n), stat.Size-off)))
	for done := 0; done < len(data); {
		switch n, err := unix.Pread(int(h), data[done:], off+int64(done)); {
		case err == unix.EINTR:
		case err != nil:
			return nil, err
		case n == 0:
			return nil, io.ErrUnexpectedEOF
		default:
			done += n
		}
	}
	return data, nil
}

// open opens a path of the drive.
func (d *localDrive) open(path string, flags int) (handle, error) {
	if !validPath(path) {
		return 0, fs.ErrInvalid
	}
	// The final dot allows the drive itself to be a symbolic link.
	h, err := handle(unix.AT_FDCWD).open(d.dir+"/.", unix.O_DIRECTORY)
	for rest := path; err == nil && rest != ""; {
		parent, name, kind := h, "", unix.O_DIRECTORY
		if name, rest, _ = strings.Cut(rest, "/"); rest == "" {
			kind = flags
		}
		h, err = parent.open(name, kind)
		parent.close()
	}
	if errors.Is(err, fs.ErrNotExist) && path != formatPath {
		if gone := d.checkPresent(); gone != nil {
			err = gone
		}
	}
	return h, err
}

// checkPresent distinguishes a missing file from a drive that is no longer mounted.
func (d *localDrive) checkPresent() error {
	if !IsDrive(d.dir) {
		return fmt.Errorf("%w: %s has no %s", ErrUnavailable, d.dir, formatPath)
	}
	return nil
}

func (d *localDrive) wrap(operation, path string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("miniodisk: %s %q: %w", operation, d.dir+"/"+path, err)
}

func (d *localDrive) ReadAt(ctx context.Context, path string, off int64, n int) ([]byte, error) {
	if off < 0 || n < 0 || n > MaxRead {
		return nil, d.wrap("read", path, fmt.Errorf("%w: %d bytes at offset %d", fs.ErrInvalid, n, off))
	}
	select {
	case d.reads <- struct{}{}:
		defer func() { <-d.reads }()
	case <-ctx.Done():
		return nil, d.wrap("read", path, ctx.Err())
	}
	h, err := d.open(path, 0)
	if err != nil {
		return nil, d.wrap("open", path, err)
	}
	defer h.close()
	data, err := h.readAt(off, n)
	return data, d.wrap("read", path, err)
}

func (d *localDrive) Describe(ctx context.Context) (info DriveInfo, err error) {
	if info.Format, err = d.ReadAt(ctx, formatPath, 0, maxFormat); err != nil {
		return info, err
	}
	_, err = d.ReadAt(ctx, SystemBucket+"/buckets/.healing.bin", 0, 0)
	info.Healing = !errors.Is(err, fs.ErrNotExist)
	entries, err := os.ReadDir(d.dir)
	if err != nil {
		return info, d.wrap("list", "", err)
	}
	for _, e := range entries {
		if isBucketName(e.Name()) && mayHoldKeys(e) {
			info.Buckets = append(info.Buckets, e.Name())
		}
	}
	info.Mark, err = d.mark()
	return info, err
}

// mark returns the modification time of MinIO's temporary directory, which MinIO recreates at each
// start and uses for each upload. Whole seconds survive tar, rsync -a and restic. A copy that
// discards times changes the mark, but there is no alternative: MinIO can start and store objects
// without changing the content of any file in SystemBucket.
func (d *localDrive) mark() (string, error) {
	stat, err := os.Lstat(filepath.Join(d.dir, SystemBucket, "tmp"))
	if errors.Is(err, fs.ErrNotExist) {
		return "none", nil
	} else if err != nil {
		return "", d.wrap("inspect", SystemBucket, err)
	}
	return stat.ModTime().UTC().Format(time.RFC3339), nil
}
