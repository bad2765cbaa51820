package kv

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"os"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"google.golang.org/protobuf/proto"
)

// manifestRecord encodes a record that creates one table and deletes others.
func manifestRecord(t *testing.T, created uint64, deleted ...uint64) []byte {
	t.Helper()
	set := &pb.ManifestChangeSet{Changes: []*pb.ManifestChange{{Id: created, Op: pb.ManifestChange_CREATE}}}
	for _, id := range deleted {
		set.Changes = append(set.Changes, &pb.ManifestChange{Id: id, Op: pb.ManifestChange_DELETE})
	}
	b, err := proto.Marshal(set)
	if err != nil {
		t.Fatal(err)
	}
	head := binary.BigEndian.AppendUint32(nil, uint32(len(b)))
	return append(binary.BigEndian.AppendUint32(head, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli))), b...)
}

// Badger reuses the IDs above its newest table when it opens.
func TestRepairRemovesFailedRecordWithReusedTableID(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(table.NewFilename(1, dir), []byte("a table"), 0o600); err != nil {
		t.Fatal(err)
	}
	want := slices.Concat(make([]byte, manifestHeaderLen), manifestRecord(t, 2), manifestRecord(t, 1, 2))
	got, err := dropFailedRecords(dir, slices.Concat(want, manifestRecord(t, 2)))
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("got the manifest %x, %v; want %x", got, err, want)
	}
}
