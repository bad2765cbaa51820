package miniodisk

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/tinylib/msgp/msgp"

	"holdfast/internal/testsupport/miniotest"
	"holdfast/seal"
)

// failer is implemented by testing.TB and rapid.T.
type failer interface {
	Helper()
	Fatalf(string, ...any)
	Context() context.Context
}

func noError(t failer, err error) {
	t.Helper()
	wantError(t, err, nil)
}

func wantError(t failer, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got the error %v, want %v", got, want)
	}
}

func localDrives(dirs ...string) (drives []Drive) {
	for _, dir := range dirs {
		drives = append(drives, NewDrive(dir))
	}
	return drives
}

func openDrives(t failer, drives []Drive) *Volume {
	t.Helper()
	master, err := ParseMasterKey(miniotest.MasterKey)
	noError(t, err)
	v, err := Open(t.Context(), Config{Drives: drives, MasterKey: master})
	noError(t, err)
	return v
}

func openDirs(t failer, dirs ...string) *Volume { return openDrives(t, localDrives(dirs...)) }

func customerKey(t failer, key string) *seal.CustomerKey {
	sum := md5.Sum([]byte(key))
	k, err := seal.ParseCustomerKey("AES256", base64.StdEncoding.EncodeToString([]byte(key)), base64.StdEncoding.EncodeToString(sum[:]))
	noError(t, err)
	return k
}

func walkKeys(t failer, v *Volume, bucket, prefix string) (keys []*Key) {
	t.Helper()
	noError(t, v.Walk(t.Context(), bucket, prefix, "", func(k *Key) error {
		keys = append(keys, k)
		return nil
	}))
	return keys
}

func newest(t failer, v *Volume, bucket, key string) *Version {
	t.Helper()
	k, err := v.Lookup(t.Context(), bucket, key)
	noError(t, err)
	if k.Err != nil || len(k.Versions) == 0 {
		t.Fatalf("%s has %d versions and the error %v", key, len(k.Versions), k.Err)
	}
	return k.Versions[len(k.Versions)-1]
}

// readVersion reads all parts. The offset applies to the first.
func readVersion(t failer, v *Version, opts ReadOptions) ([]byte, error) {
	if opts.Customer == nil && !opts.Raw {
		opts.Customer = customerKey(t, miniotest.CustomerKey)
	}
	var content bytes.Buffer
	for i := range v.Parts {
		r, err := v.OpenPart(t.Context(), i, opts)
		if err == nil {
			_, err = io.Copy(&content, r)
		}
		if opts.Offset = 0; err != nil {
			return nil, err
		}
	}
	return content.Bytes(), nil
}

func wantContent(t failer, v *Version, opts ReadOptions) {
	t.Helper()
	got, err := readVersion(t, v, opts)
	if want := (miniotest.Version{Key: v.name, Size: int(v.Size)}).Content(); err != nil || !bytes.Equal(got, want[opts.Offset:]) {
		t.Fatalf("%s/%s from offset %d: wrong content of %d bytes, error %v", v.bucket, v.name, opts.Offset, len(got), err)
	}
}

func readFile(t failer, path string) []byte {
	content, err := os.ReadFile(path)
	noError(t, err)
	return content
}

func writeFile(t failer, path string, content []byte) {
	noError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	noError(t, os.WriteFile(path, content, 0o644))
}

// encodeMeta returns an xl.meta without inline shards.
func encodeMeta(records ...[]byte) []byte {
	body := msgp.AppendInt([]byte{3, 3}, len(records))
	for _, r := range records {
		body = msgp.AppendBytes(msgp.AppendBytes(body, nil), r)
	}
	meta := append(msgp.AppendBytes([]byte(metaSignature), body), 0xce)
	return binary.BigEndian.AppendUint32(meta, uint32(xxhash.Sum64(body)))
}

// splitMeta returns the newest record of an xl.meta, and the inline shards.
func splitMeta(meta []byte) (record, inline []byte) {
	file := decoder{rest: meta[len(metaSignature):]}
	body := decoder{rest: file.bytes()}
	for range 4 {
		body.skip()
	}
	return body.bytes(), file.rest[metaChecksumSize:]
}

// editMeta returns an xl.meta in which edit has changed the fields of the only version.
func editMeta(t failer, meta []byte, edit func(fields map[string]any)) []byte {
	encoded, inline := splitMeta(meta)
	record, _, err := msgp.ReadMapStrIntfBytes(encoded, nil)
	noError(t, err)
	edit(record["V2Obj"].(map[string]any))
	encoded, err = msgp.AppendMapStrIntf(nil, record)
	noError(t, err)
	return slices.Concat(encodeMeta(encoded), inline)
}

// hookedDrive calls hook before each read, and before each key of a walk.
type hookedDrive struct {
	Drive
	hook func(path string) error
}

func (d hookedDrive) ReadAt(ctx context.Context, path string, off int64, n int) ([]byte, error) {
	if err := d.hook(path); err != nil {
		return nil, err
	}
	return d.Drive.ReadAt(ctx, path, off, n)
}

func (d hookedDrive) Describe(ctx context.Context) (DriveInfo, error) {
	if err := d.hook(formatPath); err != nil {
		return DriveInfo{}, err
	}
	return d.Drive.Describe(ctx)
}

func (d hookedDrive) Walk(ctx context.Context, bucket, prefix, after string, fn func(Entry) error) error {
	return d.Drive.Walk(ctx, bucket, prefix, after, func(e Entry) error {
		if err := d.hook(bucket + "/" + e.Key); err != nil {
			return err
		}
		return fn(e)
	})
}
