package miniodisk

import (
	"bytes"
	"io"
	"slices"
	"testing"

	"holdfast/internal/testsupport/miniotest"
)

// FuzzMeta gives each record a valid checksum, so that it reaches the vote and the reader.
func FuzzMeta(f *testing.F) {
	single := miniotest.Unpack(f, miniotest.Single)
	for _, recorded := range []*miniotest.Volume{single, miniotest.Unpack(f, miniotest.Set)} {
		for _, w := range recorded.Versions {
			if record, inline := splitMeta(readFile(f, recorded.Drives[0]+"/"+keyPath(w.Bucket, w.Key)+"/xl.meta")); len(inline) < 1000 {
				f.Add(w.Bucket, w.Key, record, inline)
			}
		}
	}
	volume := openDirs(f, single.Drives...)
	f.Fuzz(func(t *testing.T, bucket, key string, record, inline []byte) {
		parseMeta(slices.Concat([]byte(metaSignature), record))
		file := newMetaFile(volume.members[0], "plain/absent", append(encodeMeta(record), inline...), true)
		for _, drives := range []int{1, 4} {
			var votes tally
			votes.add(&erasureSet{members: slices.Repeat(volume.members, drives)}, slices.Repeat([]*metaFile{file}, drives))
			k := volume.newKey(bucket, key, votes)
			k.findPlaintext(t.Context())
			for _, v := range k.Versions {
				if got, err := readVersion(t, v, ReadOptions{Parity: ParityIfAvailable}); err == nil && int64(len(got)) != v.Size {
					t.Errorf("read %d bytes, want %d", len(got), v.Size)
				}
			}
		}
	})
}

func FuzzFormatsAndStreams(f *testing.F) {
	dir := miniotest.Unpack(f, miniotest.Single).Drives[0]
	volume := openDirs(f, dir)
	pools, err := volume.ReadSystemObject(f.Context(), "pool.bin")
	noError(f, err)
	compressed, err := readVersion(f, newest(f, volume, "plain", "text.log"), ReadOptions{Raw: true})
	noError(f, err)
	for _, seed := range append(dareVectors(), pools, compressed, readFile(f, dir+"/"+formatPath), []byte(`{"aead":"","iv":"AAAA"}`)) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		countPools(data)
		volume.masterKey.unwrap("key", data, nil)
		if plain := decryptDARE(make([]byte, 32), data); len(plain) > 0 && string(plain) != "plaintext" {
			t.Errorf("decrypted %q", plain)
		}
		if n, err := io.Copy(io.Discard, openS2(bytes.NewReader(data), 100, 0)); n > 100 || err == nil && n < 100 {
			t.Errorf("decompressed %d bytes, want 100", n)
		}
		if before, err := parseFormat("drive", data); err == nil {
			content, _ := before.marshalRetired()
			if after, err := parseFormat("drive", content); err != nil || !after.retired || after.set != before.set || after.position != before.position {
				t.Errorf("%+v was retired as %+v, error %v", before, after, err)
			}
		}
	})
}
