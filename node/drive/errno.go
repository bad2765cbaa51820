package drive

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
	"syscall"

	"holdfast/internal/vfs"
)

// IsDeviceError reports whether err indicates that the device or file system has failed or
// disappeared. The errno for such a failure depends on the device and its driver (EIO, ENODATA,
// EREMOTEIO, EILSEQ, EBADE and others). Every errno is therefore treated as a device error, unless
// it is known to be transient, caused by the request, or due to a full file system.
func IsDeviceError(err error) bool {
	return !errors.Is(err, fs.ErrNotExist) && slices.ContainsFunc(collectErrnos(err), isDeviceErrno)
}

func isDeviceErrno(e syscall.Errno) bool {
	return !vfs.IsFull(e) && !slices.Contains(transientErrnos, e) && !slices.Contains(requestErrnos, e)
}

// transientErrnos are temporary errors caused by the process or the host, not by the device.
var transientErrnos = []syscall.Errno{syscall.EINTR, syscall.EAGAIN, syscall.ENOMEM, syscall.EMFILE, syscall.ENFILE, syscall.EBUSY, syscall.ECANCELED}

// requestErrnos are errors caused by the request itself, such as an invalid name or argument, a
// missing permission, or an operation that the file system does not support.
var requestErrnos = []syscall.Errno{
	syscall.EPERM, syscall.ENOENT, syscall.EACCES, syscall.EEXIST, syscall.ENOTDIR, syscall.EISDIR, syscall.ENOTEMPTY, syscall.EXDEV,
	syscall.EMLINK, syscall.ELOOP, syscall.ENAMETOOLONG, syscall.EINVAL, syscall.EFAULT, syscall.E2BIG, syscall.EFBIG, syscall.ESPIPE, syscall.ETXTBSY,
	syscall.ERANGE, syscall.EOVERFLOW, syscall.EDEADLK, syscall.ENOLCK, syscall.ENOSYS, syscall.EOPNOTSUPP, syscall.ENOTTY,
}

// isTransientError reports whether err is a temporary error that is unrelated to the drive's
// health.
func isTransientError(err error) bool {
	return slices.ContainsFunc(collectErrnos(err), func(e syscall.Errno) bool { return slices.Contains(transientErrnos, e) })
}

// collectErrnos returns every errno in err's tree. errors.As would find only the first.
func collectErrnos(err error) (errnos []syscall.Errno) {
	switch e := err.(type) { //nolint:errorlint // it walks the tree itself
	case syscall.Errno:
		return []syscall.Errno{e}
	case interface{ Unwrap() error }:
		return collectErrnos(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			errnos = append(errnos, collectErrnos(inner)...)
		}
	}
	return errnos
}

// maxErrno is an upper bound on the errno values that system calls return.
const maxErrno = 256

// mentionsDeviceError is like IsDeviceError, but takes the text of an error.
func mentionsDeviceError(text string) bool { return mentionsErrno(text, isDeviceErrno) }

// mentionsErrno reports whether text contains the message of any errno for which match returns
// true.
func mentionsErrno(text string, match func(syscall.Errno) bool) bool {
	for e := syscall.Errno(1); e < maxErrno; e++ {
		if match(e) && strings.Contains(text, e.Error()) {
			return true
		}
	}
	return false
}
