package miniodisk

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/miniotest"
)

func TestVolumesMatchResponsesOfMinIO(t *testing.T) {
	for name, missing := range map[string]int{miniotest.Single: 0, miniotest.Tiered: 0, miniotest.Set: 1, miniotest.Pools: 1} {
		t.Run(name, func(t *testing.T) {
			recorded := miniotest.Unpack(t, name)
			compareVolume(t, openDirs(t, recorded.Drives...), recorded.Versions, ParityRequired)
			slices.Reverse(recorded.Drives)
			compareVolume(t, openDirs(t, recorded.Drives[missing:]...), recorded.Versions, NoParity)
		})
	}
}

func compareVolume(t *testing.T, v *Volume, want []miniotest.Version, parity ParityCheck) {
	buckets, err := v.Buckets(t.Context())
	noError(t, err)
	var got []*Version
	for _, bucket := range buckets {
		for _, k := range walkKeys(t, v, bucket, "") {
			if parity == NoParity { // cover both ways of finding a version
				k, err = v.Lookup(t.Context(), bucket, k.Name)
				noError(t, err)
			}
			noError(t, k.Err)
			got = append(got, k.Versions...)
		}
	}
	if len(got) != len(want) {
		t.Fatalf("got %d versions, want %d", len(got), len(want))
	}
	for i, w := range want {
		g := got[i]
		if g.bucket != w.Bucket || g.name != w.Key || g.ID != w.ID || g.Marker != w.Marker || g.Tags != w.Tags ||
			(g.Encryption == SSEC) != w.SSEC || (g.Err != nil) != w.Unreadable {
			t.Errorf("got %+v, want %+v", g, w)
		} else if w.Header != nil {
			compareHeaders(t, g, w)
			wantContent(t, g, ReadOptions{Parity: parity})
		}
	}
}

func compareHeaders(t *testing.T, v *Version, w miniotest.Version) {
	got := v.Header.Clone()
	got.Del("X-Amz-Checksum-Type")               // these releases do not return it
	if v.Multipart && len(v.source.files) == 5 { // the release that wrote Pools omits this checksum
		got.Del("X-Amz-Checksum-Crc32")
	}
	got.Set("Etag", `"`+v.ETag+`"`)
	got.Set("Content-Length", fmt.Sprint(v.Size))
	got.Set("Last-Modified", v.Modified.Format(http.TimeFormat))
	got.Set("X-Amz-Server-Side-Encryption", map[Encryption]string{SSES3: "AES256", SSEKMS: "aws:kms"}[v.Encryption])
	for name := range w.Header {
		for _, prefix := range []string{"Content-", "Cache-", "X-Amz-Meta-", "X-Amz-Object-", "X-Amz-Checksum-", "X-Amz-Storage-"} {
			if strings.HasPrefix(name, prefix) {
				got.Add(name, "")
			}
		}
	}
	for name := range got {
		if got.Get(name) != w.Header.Get(name) {
			t.Errorf("%s/%s: %s is %q, want %q", w.Bucket, w.Key, name, got.Get(name), w.Header.Get(name))
		}
	}
	if v.Compressed != strings.HasSuffix(w.Key, ".log") || v.Multipart != strings.HasPrefix(w.Key, "parts") {
		t.Errorf("%s/%s: compressed %v, multipart %v", w.Bucket, w.Key, v.Compressed, v.Multipart)
	}
}

func TestPools(t *testing.T) {
	recorded := miniotest.Unpack(t, miniotest.Pools)
	t.Run("missing drives do not prove absence", func(t *testing.T) {
		for _, dirs := range [][]string{recorded.Drives[:10], recorded.Drives[10:], recorded.Drives[5:], recorded.Drives[3:]} {
			v := openDirs(t, dirs...)
			wantError(t, v.CheckComplete(t.Context()), ErrUnavailable)
			wantError(t, v.Walk(t.Context(), "empty", "", "", nil), ErrUnavailable)
			if _, err := v.ReadSystemObject(t.Context(), "absent"); !errors.Is(err, ErrUnavailable) || errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%d drives: %v", len(dirs), err)
			}
		}
		_, err := openDirs(t, recorded.Drives[2:]...).ReadSystemObject(t.Context(), "absent")
		wantError(t, err, fs.ErrNotExist)
	})
	t.Run("a lookup reads one set per pool", func(t *testing.T) {
		var reads atomic.Int32
		drives := localDrives(recorded.Drives...)
		for i, d := range drives {
			drives[i] = hookedDrive{d, func(path string) error {
				if strings.HasSuffix(path, metaName) {
					reads.Add(1)
				}
				return nil
			}}
		}
		v := openDrives(t, drives)
		for _, w := range recorded.Versions {
			if newest(t, v, w.Bucket, w.Key); reads.Swap(0) != 10 {
				t.Errorf("%s: want 10 reads", w.Key)
			}
		}
	})
	t.Run("the newer pool wins", func(t *testing.T) {
		v := openDirs(t, recorded.Drives...)
		meta := newest(t, v, "plain", "small").source.files[0].head
		for _, times := range [][]int{{1, 2}, {2, 1}} {
			for i, dir := range recorded.Drives {
				writeFile(t, dir+"/empty/both/xl.meta", editMeta(t, meta, func(f map[string]any) { f["MTime"] = times[i/10] }))
			}
			if got := walkKeys(t, v, "empty", "")[0].Versions; len(got) != 1 || got[0].Modified.UnixNano() != 2 || newest(t, v, "empty", "both").Modified.UnixNano() != 2 {
				t.Errorf("times %v: want only the newer version", times)
			}
		}
	})
	t.Run("foreign and duplicate drives are rejected", func(t *testing.T) {
		for _, other := range []string{recorded.Drives[0], miniotest.Unpack(t, miniotest.Tiered).Drives[0]} {
			if _, err := Open(t.Context(), Config{Drives: localDrives(recorded.Drives[0], other)}); err == nil {
				t.Errorf("opened a volume with %s", other)
			}
		}
	})
}

func TestVoteOnKey(t *testing.T) {
	dirs := miniotest.Unpack(t, miniotest.Set).Drives
	const path, healing = "/plain/headers/xl.meta", "/.minio.sys/buckets/.healing.bin"
	original := readFile(t, dirs[0]+path)
	entry := func(name, value string) []byte {
		return editMeta(t, original, func(f map[string]any) { f["MetaUsr"].(map[string]any)[name] = value })
	}
	// Each letter is the state of a drive. The file is absent for "-", the drive is missing for
	// "?", and it is being healed for "h".
	files := map[rune][]byte{
		'A': original,
		't': entry("X-Amz-Tagging", "old=1"),
		'r': entry("X-Amz-Replication-Status", "PENDING"),
		'o': editMeta(t, original, func(f map[string]any) { f["MTime"] = 1 }),
		'n': editMeta(t, original, func(f map[string]any) { f["MTime"] = int64(1 << 62) }),
		'4': editMeta(t, original, func(f map[string]any) { f["EcM"], f["EcN"] = 4, 0 }),
		'x': bytes.Replace(original, []byte("blue"), []byte("glue"), 1),
		'j': []byte(`{"version":"1.0.1"}`),
	}
	want := newest(t, openDirs(t, dirs...), "plain", "headers")
	for outcome, cases := range map[error]string{
		nil:            "tAAA AAAt tAA? rrAA oAAA oAA? nAAA nAA? ooAA xxAA --AA ??AA hhAA jAAA",
		fs.ErrNotExist: "A--- x--- oA-- A--? Ah--",
		ErrUnavailable: "A-?? tA?? nA?? Axx?",
		ErrCorrupt:     "ttAA Axxx xxxx Ax-- xx-- Ahh- 444-",
		ErrUnsupported: "jjjj jj--",
	} {
		for states := range strings.FieldsSeq(cases) {
			var present []string
			for i, state := range states {
				os.Remove(dirs[i] + path)
				os.Remove(dirs[i] + healing)
				if files[state] != nil {
					writeFile(t, dirs[i]+path, files[state])
				} else if state == 'h' {
					writeFile(t, dirs[i]+healing, nil)
				}
				if state != '?' {
					present = append(present, dirs[i])
				}
			}
			v := openDirs(t, present...)
			found, err := v.Lookup(t.Context(), "plain", "headers")
			for _, k := range []*Key{cmp.Or(found, &Key{Err: err}), walkKeys(t, v, "plain", "headers")[0]} {
				if err = k.Err; len(k.Versions) == 0 {
					err = cmp.Or(err, fs.ErrNotExist)
				} else if got := k.Versions[0]; len(k.Versions) > 1 || got.Tags != want.Tags || !got.Modified.Equal(want.Modified) {
					t.Errorf("%s: got the wrong version %+v", states, got)
				}
				if !errors.Is(err, outcome) {
					t.Errorf("%s: got %v, want %v", states, err, outcome)
				}
			}
		}
	}
}

func TestBucketsNeedHalfOfASet(t *testing.T) {
	dirs := miniotest.Unpack(t, miniotest.Set).Drives
	for _, path := range []string{dirs[0] + "/stale", dirs[0] + "/new", dirs[1] + "/new", dirs[0] + "/.holdfast", dirs[1] + "/.holdfast"} {
		noError(t, os.Mkdir(path, 0o755))
	}
	got, err := openDirs(t, dirs[:3]...).Buckets(t.Context())
	if want := "[damaged empty history locked managed new plain vault]"; err != nil || fmt.Sprint(got) != want {
		t.Errorf("got %v and %v, want %s", got, err, want)
	}
}

func TestHungDrivesDelayButDoNotBlock(t *testing.T) {
	dirs := miniotest.Unpack(t, miniotest.Set).Drives
	for _, hangsAt := range []string{"format.json", "plain/large", "part.1"} {
		for _, hung := range [][]int{{0, 1}, {2, 3}, {0, 1, 2}} {
			synctest.Test(t, func(t *testing.T) {
				drives := localDrives(dirs...)
				for _, i := range hung {
					drives[i] = hookedDrive{drives[i], func(path string) error {
						if strings.Contains(path, hangsAt) {
							<-t.Context().Done()
						}
						return nil
					}}
				}
				v := openDrives(t, drives)
				if len(hung) == 3 {
					wantError(t, v.Walk(t.Context(), "plain", "large", "", func(k *Key) error {
						_, err := readVersion(t, k.Versions[0], ReadOptions{})
						return err
					}), ErrUnavailable)
					return
				}
				for _, limit := range []time.Duration{2 * slowRead, 0} {
					start := time.Now()
					wantContent(t, newest(t, v, "plain", "large"), ReadOptions{Parity: ParityIfAvailable})
					if took := time.Since(start); took > limit {
						t.Errorf("drives %v hang at %s: the read took %v, want at most %v", hung, hangsAt, took, limit)
					}
					time.Sleep(2 * slowRead)
				}
				wantContent(t, walkKeys(t, v, "plain", "large")[0].Versions[0], ReadOptions{})
			})
		}
	}
}

func TestUnsupportedDataIsNamed(t *testing.T) {
	dir := miniotest.Unpack(t, miniotest.Single).Drives[0]
	named := func(err error, want string) {
		t.Helper()
		if !errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want ErrUnsupported with %q", err, want)
		}
	}
	v, original := openDirs(t, dir), readFile(t, dir+"/vault/small/xl.meta")
	entry := func(name, value string) []byte {
		return editMeta(t, original, func(f map[string]any) { f["MetaSys"].(map[string]any)[name] = []byte(value) })
	}
	for want, meta := range map[string][]byte{
		"version 1.0": []byte("XL2 1   ..."),
		"version 1.2": []byte("XL2 \x01\x00\x02\x00..."),
		"the limit":   []byte(metaSignature + "\xc6\xff\xff\xff\xff"),
		"type 3":      encodeMeta([]byte("\x81\xa4Type\x03")),
		"snappy":      entry(internalPrefix+"compression", "golang/snappy/LZ77"),
		"DARE-SHA256": entry(ssePrefix+"seal-algorithm", "DARE-SHA256"),
		"10485760":    editMeta(t, original, func(f map[string]any) { f["EcBSize"] = 10 << 20 }),
	} {
		writeFile(t, dir+"/vault/small/xl.meta", meta)
		if k := walkKeys(t, v, "vault", "small")[0]; k.Err != nil {
			named(k.Err, want)
		} else {
			named(k.Versions[0].Err, want)
		}
	}
	writeFile(t, dir+"/empty/old/xl.json", []byte("{}"))
	named(walkKeys(t, v, "empty", "")[0].Err, "xl.json")
	named(v.lookup(t.Context(), "empty", "old").Err, "xl.json")
	named(newest(t, openDirs(t, miniotest.Unpack(t, miniotest.Tiered).Drives...), "tiered", "remote").Err, "COLD")
	writeFile(t, dir+"/"+formatPath, []byte(`{"version":"1","format":"fs"}`))
	named(CheckFormat(dir), "FS mode")

	drives := localDrives(miniotest.Unpack(t, miniotest.Set).Drives...)
	wrong, err := ParseMasterKey(strings.Replace(miniotest.MasterKey, ":b", ":c", 1))
	noError(t, err)
	for want, master := range map[string]*MasterKey{"is not set": nil, "does not decrypt": wrong} {
		v, err := Open(t.Context(), Config{Drives: drives, MasterKey: master})
		noError(t, err)
		named(newest(t, v, "managed", "s3").Err, want)
	}
}
