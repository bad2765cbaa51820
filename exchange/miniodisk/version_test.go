package miniodisk

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/minio/highwayhash"
	"github.com/tinylib/msgp/msgp"
	"pgregory.net/rapid"

	"holdfast/internal/testsupport/miniotest"
	"holdfast/seal"
)

func TestReadFromAnyOffsetWithAnyTwoDrives(t *testing.T) {
	dirs := miniotest.Unpack(t, miniotest.Set).Drives
	paths := strings.Fields("plain/large plain/self-copy/900 plain/self-copy/400000 vault/large vault/parts vault/text.log managed/s3")
	rapid.Check(t, func(t *rapid.T) {
		bucket, key, _ := strings.Cut(rapid.SampledFrom(paths).Draw(t, "path"), "/")
		v := newest(t, openDirs(t, rapid.Permutation(dirs).Draw(t, "drives")[:2]...), bucket, key)
		offset := rapid.Int64Range(0, 33).Draw(t, "packages")*darePayload + rapid.Int64Range(-40, 40).Draw(t, "bytes")
		wantContent(t, v, ReadOptions{Offset: max(0, min(offset, v.Size))})
		stored, err := readVersion(t, v, ReadOptions{Raw: true})
		noError(t, err)
		offset = max(0, min(offset, v.Parts[0].StoredSize))
		if rest, err := readVersion(t, v, ReadOptions{Raw: true, Offset: offset}); err != nil || !bytes.Equal(rest, stored[offset:v.Parts[0].StoredSize]) {
			t.Fatalf("wrong stored bytes from offset %d, error %v", offset, err)
		}
	})
}

func TestReadWithDamagedShards(t *testing.T) {
	dirs := miniotest.Unpack(t, miniotest.Set).Drives
	synctest.Test(t, func(t *testing.T) {
		v := newest(t, openDirs(t, dirs...), "plain", "large")
		path := func(shard int64) string {
			return v.source.winner.partPath(dirs[slices.Index(v.source.winner.distribution, shard)]+"/plain/large", 0)
		}
		flip := func(shard int64, stripe int) {
			content := readFile(t, path(shard))
			content[stripe*(32+stripeSize/2)+40] ^= 1
			writeFile(t, path(shard), content)
		}
		fails := func(parity ParityCheck, want error) {
			t.Helper()
			_, err := readVersion(t, v, ReadOptions{Parity: parity})
			wantError(t, err, want)
		}
		first := readFile(t, path(1))
		writeFile(t, path(1), readFile(t, path(2))) // its hashes are valid
		fails(ParityIfAvailable, ErrCorrupt)
		writeFile(t, path(1), first)

		flip(1, 0)
		flip(3, 1)
		wantContent(t, v, ReadOptions{Parity: ParityRequired})
		flip(2, 0)
		flip(4, 1)
		wantContent(t, v, ReadOptions{Parity: ParityIfAvailable})
		fails(ParityRequired, ErrUnchecked)
		writeFile(t, path(1), first[:100])
		fails(NoParity, ErrCorrupt)
	})
}

func TestEncryptedVersionsNeedTheirKey(t *testing.T) {
	volume := openDirs(t, miniotest.Unpack(t, miniotest.Set).Drives...)
	wrong := customerKey(t, strings.Repeat("x", 32))
	for _, key := range []string{"empty", "rotated", "parts.log"} {
		v := newest(t, volume, "vault", key)
		noError(t, v.CheckKey(customerKey(t, miniotest.CustomerKey)))
		for _, customer := range []*seal.CustomerKey{nil, wrong} {
			_, err := v.OpenPart(t.Context(), 0, ReadOptions{Customer: customer})
			if want := seal.ErrWrongKey().Error(); fmt.Sprint(err) != want || fmt.Sprint(v.CheckKey(customer)) != want {
				t.Errorf("%s: got %v, want %s", key, err, want)
			}
		}
	}
	mislabeled := newest(t, volume, "damaged", "rotated")
	wantError(t, mislabeled.Err, ErrCorrupt)
	mislabeled.Err = nil // the read must also notice it
	_, err := readVersion(t, mislabeled, ReadOptions{Raw: true})
	wantError(t, err, errNotDARE)
	if got := fmt.Sprintf("%v %#v", volume.masterKey, *volume.masterKey); got != "REDACTED REDACTED" {
		t.Errorf("the master key prints as %s", got)
	}
}

func TestPartChecksums(t *testing.T) {
	v := newest(t, openDirs(t, miniotest.Unpack(t, miniotest.Single).Drives...), "plain", "parts")
	last := miniotest.Version{Key: "parts", Size: int(v.Size)}.Content()[v.Parts[0].Size:]
	if want := binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(last)); !bytes.Equal(v.Parts[1].Checksum, want) {
		t.Errorf("got %x, want %x", v.Parts[1].Checksum, want)
	}
}

// dareVectors returns streams with each cipher, which github.com/minio/sio encrypted with a key of
// zeros.
func dareVectors() (streams [][]byte) {
	for _, text := range []string{
		"200008009818dd2eb1cd887dd8c21b43a6a07c47311d7d8a802d9d3f5f2001a3d7b69e4a38cb06763f",
		"20010800945202beb2120d41b5aa2b8bbc92179852e50167626ff996d35f25dc19dfe1750a4b288097",
	} {
		stream, _ := hex.DecodeString(text)
		streams = append(streams, stream)
	}
	return streams
}

func TestDAREAuthenticatesEveryBit(t *testing.T) {
	for _, stream := range dareVectors() {
		if got := decryptDARE(make([]byte, 32), stream); string(got) != "plaintext" {
			t.Errorf("cipher %d: got %q", stream[1], got)
		}
		for bit := range 8 * len(stream) {
			changed := bytes.Clone(stream)
			if changed[bit/8] ^= 1 << (bit % 8); decryptDARE(make([]byte, 32), changed) != nil {
				t.Errorf("cipher %d: bit %d is not authenticated", stream[1], bit)
			}
		}
	}
}

func TestDAREHeadersAreCheckedWithoutKey(t *testing.T) {
	v := newest(t, openDirs(t, miniotest.Unpack(t, miniotest.Single).Drives...), "vault", "large")
	stored, err := readVersion(t, v, ReadOptions{Raw: true})
	noError(t, err)
	streams := [][]byte{stored[:darePackage], stored[:darePackage+5], stored[:len(stored)-1]}
	for i := range dareHeader {
		streams = append(streams, bytes.Clone(stored))
		streams[len(streams)-1][darePackage+i] ^= 1
	}
	for _, s := range streams {
		_, err := io.ReadAll(openDARE(func(int64) io.Reader { return bytes.NewReader(s) }, int64(len(s)), 0, nil))
		wantError(t, err, errNotDARE)
	}
}

func TestManyInlineVersionsNeedLinearReads(t *testing.T) {
	const versions = 2000
	dir := miniotest.Unpack(t, miniotest.Single).Drives[0]
	original := readFile(t, dir+"/plain/small/xl.meta")
	var records [][]byte
	inline := msgp.AppendMapHeader([]byte{1}, versions)
	for size := versions; size > 0; size-- { // equal times keep the order of the file
		id, content := uuid{byte(size), byte(size >> 8)}, miniotest.Version{Key: "small", Size: size}.Content()
		record, _ := splitMeta(editMeta(t, original, func(f map[string]any) { f["ID"], f["Size"], f["PartSizes"] = id[:], size, []any{size} }))
		hash := highwayhash.Sum(content, []byte(blockHashKey))
		records, inline = append(records, record), msgp.AppendBytes(msgp.AppendString(inline, id.String()), append(hash[:], content...))
	}
	writeFile(t, dir+"/plain/small/xl.meta", append(encodeMeta(records...), inline...))
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int32
		v := openDrives(t, []Drive{hookedDrive{NewDrive(dir), func(string) error { reads.Add(1); return nil }}})
		for i := range versions {
			k, err := v.Lookup(t.Context(), "plain", "small")
			noError(t, err)
			if wantContent(t, k.Versions[i], ReadOptions{}); k.Versions[i].Size != int64(i+1) || int(reads.Load()) > i+30 {
				t.Fatalf("version %d has %d bytes, after %d reads", i, k.Versions[i].Size, reads.Load())
			}
		}
		noError(t, v.Retire(t.Context()))
		noError(t, v.RemoveKey(t.Context(), "plain", "small"))
		if k, err := v.Lookup(t.Context(), "plain", "small"); err != nil || len(k.Versions) > 0 {
			t.Errorf("the removed key is still cached, or the lookup failed: %v", err)
		}
	})
}
