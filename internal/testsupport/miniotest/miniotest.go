// Package miniotest unpacks small volumes that a real MinIO has written. The script
// testdata/record.py records them.
//
// Single, Set and Pools have the user UserName, with the policy readonly, and these buckets:
//
//	empty    no objects
//	plain    empty, small, large, parts, headers (with tags and a checksum), reduced, self-copy/…,
//	         text.log, and the nested keys a, a/ and a/b, among others
//	vault    SSE-C with CustomerKey: empty, small, large, rotated, parts (only part 3), text.log
//	         and parts.log (parts 2 and 7)
//	history  doc, with a null version, three further versions and a delete marker
//	locked   retained (until 2100) and held
//	managed  only in Set and Pools: s3, empty, parts and text.log (SSE-S3), and kms (SSE-KMS)
//	damaged  only in Set: rotated and rotated.log, whose second version is plaintext labeled SSE-C
//
// Keys that end in .log are compressed. To omit a bucket or a key, call Volume.Remove.
package miniotest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"embed"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The names of the volumes.
const (
	Single = "single" // release 2025-01-20, one drive
	Set    = "set"    // release 2025-01-20, four drives, with MasterKey
	Pools  = "pools"  // release 2023-08-23, pools of two sets and one set of five drives, with MasterKey
	// Tiered has one drive. The data of tiered/remote is in the tier COLD. The keys tiered/deleted,
	// tiered/overwritten and replicated/doc have records of pending deletions.
	Tiered = "tiered"
)

// The credentials and keys of the volumes.
const (
	RootUser, RootPassword = "storage-admin", "password-for-tests"
	UserName, UserSecret   = "alice", "secret-of-alice"
	MasterKey              = "test-key:bWFzdGVyLWtleS1mb3ItdGVzdHMtMDEyMzQ1Njc4OTA="
	CustomerKey            = "customer-key-for-tests-012345678" // the 32 bytes, not encoded
)

//go:embed testdata/*.tar.gz
var archives embed.FS

// Volume is an unpacked volume, which the test may modify.
type Volume struct {
	Drives   []string  // in the order of MinIO's command line
	Versions []Version // sorted by bucket and key, oldest first
}

// Version describes a version as the client that wrote it saw it.
type Version struct {
	Bucket, Key, ID string
	Size            int
	Tags            string
	Marker, SSEC    bool
	Unreadable      bool        // in a remote tier, or plaintext labeled SSE-C
	Header          http.Header // MinIO's response to HEAD; nil if Marker or Unreadable is set
}

// Content returns the plaintext of the version.
func (v Version) Content() []byte {
	line := fmt.Appendf(nil, "%s has %d bytes\n", v.Key, v.Size)
	return bytes.Repeat(line, v.Size/len(line)+1)[:v.Size]
}

// Unpack extracts a volume into a temporary directory.
func Unpack(t testing.TB, name string) *Volume {
	t.Helper()
	check := func(err error) {
		if err != nil {
			t.Fatalf("miniotest: unpack %s: %v", name, err)
		}
	}
	archive, err := archives.ReadFile("testdata/" + name + ".tar.gz")
	check(err)
	unzipped, err := gzip.NewReader(bytes.NewReader(archive))
	check(err)
	v, dir := &Volume{}, t.TempDir()
	for r := tar.NewReader(unzipped); ; {
		h, err := r.Next()
		if err == io.EOF {
			return v
		}
		check(err)
		content := make([]byte, h.Size)
		_, err = io.ReadFull(r, content)
		check(err)
		switch path := filepath.Join(dir, h.Name); {
		case h.Name == "./versions.json":
			check(json.Unmarshal(content, &v.Versions))
		case h.Typeflag == tar.TypeDir:
			check(os.MkdirAll(path, 0o755))
			if filepath.Dir(path) == dir {
				v.Drives = append(v.Drives, path)
			}
		default:
			check(os.WriteFile(path, content, 0o644))
		}
	}
}

// Remove deletes each BUCKET or BUCKET/KEY, and everything below it, from all drives and from
// Versions.
func (v *Volume) Remove(t testing.TB, paths ...string) {
	t.Helper()
	for _, path := range paths {
		for _, drive := range v.Drives {
			for _, suffix := range []string{"", "__XLDIR__"} {
				if err := os.RemoveAll(filepath.Join(drive, path+suffix)); err != nil {
					t.Fatal(err)
				}
			}
		}
		v.Versions = slices.DeleteFunc(v.Versions, func(o Version) bool { return strings.HasPrefix(o.Bucket+"/"+o.Key+"/", path+"/") })
	}
}
