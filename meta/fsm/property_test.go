package fsm

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/proto/metapb"
)

// machine applies the same random commands to two replicas and the model.
type machine struct {
	a, b    *guardStore
	m       *model
	index   uint64
	next    byte
	nextLow byte
	mode    metapb.Versioning
	history []*metapb.Command
	ids     [][]byte // all version IDs used so far
	batch   int
}

var (
	testBucket  = bytes.Repeat([]byte{0xb0}, 16)
	testKeys    = []string{"a", "a/b", "a\x00b"}
	testETags   = []string{"e1", "e2", "e3"}
	testWriters = []string{"", "AIDA1", "AIDA2"}
)

func (ma *machine) newID() []byte {
	ma.nextLow++
	if ma.nextLow == 0 {
		ma.next++
	}
	b := make([]byte, 16)
	b[15], b[14] = ma.nextLow, ma.next
	b[0] = 0xee // not a valid data ID in any group
	return b
}

func (ma *machine) newData() []byte {
	b := ma.newID()
	binary.BigEndian.PutUint32(b, 1)
	return b
}

func testDriveID(n int) []byte {
	if n == 0 {
		return nil
	}
	return bytes.Repeat([]byte{byte(n)}, 16)
}

func (ma *machine) drawPart(t *rapid.T, number uint32) *metapb.Part {
	p := &metapb.Part{Number: number, Size: uint64(rapid.IntRange(1, 9).Draw(t, "size")), Etag: rapid.SampledFrom(testETags).Draw(t, "etag"),
		StreamId: ma.newID(), ModifiedMs: 1000, WrappedKey: []byte("wrapped")}
	if rapid.IntRange(0, 3).Draw(t, "inline") == 0 {
		p.Inline = []byte("inline")
		return p
	}
	p.DataId = ma.newData()
	if rapid.Bool().Draw(t, "stream is data ID") {
		p.StreamId = p.DataId // as for encrypted data stored in shards
	}
	p.Placement = &metapb.Placement{Layout: &metapb.Layout{K: 2, M: 1, BlockLen: 8, Length: 9}, Refs: 9}
	missing := rapid.IntRange(0, 8).Draw(t, "missing")
	for i := range 3 {
		d := testDriveID(i + 1)
		if i == missing {
			d = make([]byte, rapid.SampledFrom([]int{0, 16}).Draw(t, "zero"))
		}
		p.Placement.Drives = append(p.Placement.Drives, d)
	}
	return p
}

func (ma *machine) drawManifest(t *rapid.T) *metapb.Manifest {
	m := &metapb.Manifest{VersionId: ma.newID(), Writer: rapid.SampledFrom(testWriters).Draw(t, "writer"), Etag: rapid.SampledFrom(testETags).Draw(t, "etag"), ModifiedMs: 1000 * int64(rapid.IntRange(1, 3).Draw(t, "modified")),
		Headers: map[string]string{"Content-Type": "x", "Cache-Control": "y", "Expires": "z"}, Metadata: map[string]string{"a": "1", "b": "2", "c": "3"}}
	if rapid.Bool().Draw(t, "sealed") {
		m.Envelope = &metapb.Envelope{Version: 1, Salt: ma.newID()}
	}
	for i := range rapid.SampledFrom([]int{0, 1, 1, 1, 2, 5}).Draw(t, "parts") {
		p := ma.drawPart(t, uint32(i+1))
		m.Parts = append(m.Parts, p)
		m.Size += p.Size
	}
	ma.ids = append(ma.ids, m.VersionId)
	return m
}

func (ma *machine) drawCondition(t *rapid.T) *metapb.Condition {
	if rapid.IntRange(0, 2).Draw(t, "conditional") > 0 {
		return nil
	}
	c := &metapb.Condition{}
	switch rapid.IntRange(0, 5).Draw(t, "condition") {
	case 0:
		c.IfNoneMatch = "*"
	case 1:
		c.IfMatch = "*"
	case 2:
		c.IfMatch = rapid.SampledFrom(testETags).Draw(t, "if-match")
	case 3:
		c.IfVersion = ma.drawVersionID(t)
	case 4:
		c.IfModifiedMs = 1000*int64(rapid.IntRange(1, 3).Draw(t, "if-modified")) + 7
	case 5:
		c.IfSize = int64(rapid.IntRange(1, 10).Draw(t, "if-size"))
	}
	return c
}

// drawVersionID returns one of the most recently used version IDs.
func (ma *machine) drawVersionID(t *rapid.T) []byte {
	if len(ma.ids) == 0 {
		return ma.newID()
	}
	back := min(rapid.IntRange(0, 12).Draw(t, "back"), len(ma.ids)-1)
	return ma.ids[len(ma.ids)-1-back]
}

func (ma *machine) drawVersioning(t *rapid.T) metapb.Versioning {
	switch rapid.IntRange(0, 40).Draw(t, "mode") {
	case 0:
		ma.mode = metapb.Versioning_ENABLED
	case 1:
		if ma.mode == metapb.Versioning_ENABLED {
			ma.mode = metapb.Versioning_SUSPENDED
		}
	case 2:
		return metapb.Versioning_UNVERSIONED // a node with stale bucket settings
	}
	return ma.mode
}

func (ma *machine) run(t *rapid.T, key string, op any) kind.Kind {
	cmd := &metapb.Command{RequestId: ma.newID(), NowMs: 1000, Bucket: testBucket, Key: key}
	switch op := op.(type) {
	case *metapb.PutVersion:
		cmd.Op = &metapb.Command_PutVersion{PutVersion: op}
	case *metapb.DeleteVersion:
		cmd.Op = &metapb.Command_DeleteVersion{DeleteVersion: op}
	case *metapb.CreateUpload:
		cmd.Op = &metapb.Command_CreateUpload{CreateUpload: op}
	case *metapb.PutPart:
		cmd.Op = &metapb.Command_PutPart{PutPart: op}
	case *metapb.CompleteUpload:
		cmd.Op = &metapb.Command_CompleteUpload{CompleteUpload: op}
	case *metapb.AbortUpload:
		cmd.Op = &metapb.Command_AbortUpload{AbortUpload: op}
	case *metapb.SwapDrives:
		cmd.Op = &metapb.Command_SwapDrives{SwapDrives: op}
	case *metapb.AckGarbage:
		cmd.Op = &metapb.Command_AckGarbage{AckGarbage: op}
	case *metapb.AckRepair:
		cmd.Op = &metapb.Command_AckRepair{AckRepair: op}
	case *metapb.QueueRepair:
		cmd.Op = &metapb.Command_QueueRepair{QueueRepair: op}
	case *metapb.CloseBucket:
		cmd.Op = &metapb.Command_CloseBucket{CloseBucket: op}
	case *metapb.OpenBucket:
		cmd.Op = &metapb.Command_OpenBucket{OpenBucket: op}
	case *metapb.AckEvents:
		cmd.Op = &metapb.Command_AckEvents{AckEvents: op}
	default:
		t.Fatalf("no such command: %T", op)
	}
	cmd.Outgoing = ma.drawOutgoing(t)
	ma.history = append(ma.history, cmd)
	return ma.propose(t, cmd)
}

// propose applies a command to the model and both replicas. The second replica gets a copy that was
// marshaled and unmarshaled.
func (ma *machine) propose(t *rapid.T, cmd *metapb.Command) kind.Kind {
	ma.index++
	before := proto.Clone(cmd)
	wire, err := proto.Marshal(cmd)
	if err != nil {
		t.Fatal(err)
	}
	got := ma.a.apply(ma.batch, ma.index, cmd)
	if !proto.Equal(before, cmd) {
		t.Fatalf("Apply changed its command\nfrom %v\nto   %v", before, cmd)
	}
	copied := &metapb.Command{}
	if err := proto.Unmarshal(wire, copied); err != nil {
		t.Fatal(err)
	}
	if other := ma.b.apply(ma.batch, ma.index, copied); !proto.Equal(got, other) {
		t.Fatalf("two replicas answer %v with\n%v\n%v", cmd, got, other)
	}
	ma.m.index = ma.index
	if want := ma.m.apply(cmd); got.Kind != uint32(want) {
		t.Fatalf("%v\nreturned %d (%s), the model returned %d", cmd, got.Kind, got.Message, want)
	}
	return kind.Kind(got.Kind)
}

func (ma *machine) actions() map[string]func(*rapid.T) {
	key := func(t *rapid.T) string { return rapid.SampledFrom(testKeys).Draw(t, "key") }
	put := func(t *rapid.T) {
		ma.run(t, key(t), &metapb.PutVersion{Manifest: ma.drawManifest(t), Condition: ma.drawCondition(t), Versioning: ma.drawVersioning(t)})
	}
	turn := func(t *rapid.T) uint64 { return uint64(rapid.IntRange(0, 3).Draw(t, "turn")) }
	return map[string]func(*rapid.T){
		"put": put, "put2": put,
		"share": func(t *rapid.T) {
			lender, m := ma.drawVersionID(t), &metapb.Manifest{VersionId: ma.newID(), Etag: "shared", ModifiedMs: 2000}
			ma.ids = append(ma.ids, m.VersionId)
			k := key(t)
			if v := ma.m.byID(k, lender); v != nil && !v.marker && rapid.Bool().Draw(t, "with parts") {
				m.Parts, m.Size = v.m.Parts, v.m.Size
			}
			ma.run(t, k, &metapb.PutVersion{Manifest: m, ShareFrom: lender, Condition: ma.drawCondition(t), Versioning: ma.drawVersioning(t)})
		},
		"put imported": func(t *rapid.T) { ma.putImported(t, key(t)) },
		"fill":         ma.fill,
		"delete": func(t *rapid.T) {
			marker := ma.newID()
			ma.ids = append(ma.ids, marker)
			ma.run(t, key(t), &metapb.DeleteVersion{MarkerId: marker, Condition: ma.drawCondition(t), Versioning: ma.drawVersioning(t)})
		},
		"delete version": func(t *rapid.T) {
			d := &metapb.DeleteVersion{Condition: ma.drawCondition(t), Versioning: ma.drawVersioning(t)}
			if d.NullVersion = rapid.IntRange(0, 2).Draw(t, "null") == 0; !d.NullVersion {
				d.VersionId = ma.drawVersionID(t)
			}
			ma.run(t, key(t), d)
		},
		"create upload": func(t *rapid.T) {
			u := &metapb.Upload{UploadId: ma.newID(), VersionId: ma.newID(), InitiatedMs: 1000, Headers: map[string]string{"a": "b", "c": "d"}}
			ma.ids = append(ma.ids, u.VersionId)
			ma.run(t, key(t), &metapb.CreateUpload{Upload: u})
		},
		"put part":  ma.putPart,
		"put part2": ma.putPart,
		"complete":  ma.complete,
		"abort": func(t *rapid.T) {
			if id, u := ma.drawUpload(t); u != nil && rapid.Bool().Draw(t, "really") {
				ma.run(t, u.key, &metapb.AbortUpload{UploadId: id})
			}
		},
		"close": func(t *rapid.T) {
			ma.run(t, "", &metapb.CloseBucket{KeepUploads: rapid.Bool().Draw(t, "keep"), Turn: turn(t)})
			if ma.m.closed {
				put(t)
				ma.putPart(t)
				ma.complete(t)
			}
			if rapid.IntRange(0, 3).Draw(t, "open") > 0 {
				ma.run(t, "", &metapb.OpenBucket{Turn: turn(t)})
			}
		},
		"open":   func(t *rapid.T) { ma.run(t, "", &metapb.OpenBucket{Turn: turn(t)}) },
		"repair": ma.repair,
		"ack":    ma.ack,
		"reap": func(t *rapid.T) {
			var ids [][]byte
			for d := range decodeStore(t, ma.a.MapStore).garbage {
				ids = append(ids, []byte(d))
			}
			slices.SortFunc(ids, bytes.Compare)
			if len(ids) > 0 {
				ma.run(t, "", &metapb.AckGarbage{DataIds: ids[:rapid.IntRange(1, len(ids)).Draw(t, "n")]})
			}
		},
		"retry last command": func(t *rapid.T) {
			if n := len(ma.history); n > 0 {
				ma.propose(t, ma.history[n-1])
			}
		},
		"retry older command": func(t *rapid.T) {
			if len(ma.history) == 0 {
				return
			}
			cmd := ma.history[rapid.IntRange(max(0, len(ma.history)-20), len(ma.history)-1).Draw(t, "which")]
			if cmd.GetSwapDrives() != nil || cmd.GetAckGarbage() != nil || cmd.GetCreateUpload() != nil {
				return // not safe to retry; see doc.go
			}
			ma.propose(t, cmd)
		},
		"": ma.check,
	}
}

// putImported stores a version whose data is still in the source store.
func (ma *machine) putImported(t *rapid.T, key string) {
	m := ma.drawManifest(t)
	m.Parts, m.Envelope, m.Origin = nil, nil, &metapb.Origin{Source: "old", Version: "v", Customer: rapid.Bool().Draw(t, "customer")}
	ma.run(t, key, &metapb.PutVersion{Manifest: m, Condition: ma.drawCondition(t), Versioning: ma.drawVersioning(t)})
	if rapid.Bool().Draw(t, "upload") {
		ma.run(t, key, &metapb.CreateUpload{Upload: &metapb.Upload{UploadId: ma.newID(), VersionId: m.VersionId, InitiatedMs: 1000}})
	}
}

// fill sends data for a version, usually an imported one that has none yet.
func (ma *machine) fill(t *rapid.T) {
	m := ma.drawManifest(t)
	k := rapid.SampledFrom(testKeys).Draw(t, "key")
	if away := ma.m.find(k, func(v *modelVersion) bool { return !v.marker && v.m.Origin != nil }); away != nil && rapid.IntRange(0, 5).Draw(t, "other") > 0 {
		m.VersionId = []byte(away.id)
		if len(m.Parts) > 0 && away.m.Size > 0 { // put the whole size in the last part
			for _, p := range m.Parts {
				p.Size = 0
			}
			m.Parts[len(m.Parts)-1].Size, m.Size = away.m.Size, away.m.Size
		}
	}
	ma.run(t, k, &metapb.PutVersion{Manifest: m, Fill: true})
}

func (ma *machine) drawUpload(t *rapid.T) ([]byte, *modelUpload) {
	var ids []string
	for id := range ma.m.uploads {
		ids = append(ids, id)
	}
	if len(ids) == 0 {
		return nil, nil
	}
	slices.Sort(ids)
	id := rapid.SampledFrom(ids).Draw(t, "upload")
	return []byte(id), ma.m.uploads[id]
}

func (ma *machine) putPart(t *rapid.T) {
	id, u := ma.drawUpload(t)
	if u == nil {
		return
	}
	ma.run(t, u.key, &metapb.PutPart{UploadId: id, Part: ma.drawPart(t, uint32(rapid.IntRange(1, 6).Draw(t, "number")))})
}

func (ma *machine) complete(t *rapid.T) {
	id, u := ma.drawUpload(t)
	if u == nil {
		return
	}
	c := &metapb.CompleteUpload{UploadId: id, VersionId: u.u.VersionId, Etag: "whole", Condition: ma.drawCondition(t), Versioning: ma.drawVersioning(t),
		MinPartSize: uint64(rapid.SampledFrom([]int{0, 0, 2}).Draw(t, "min"))}
	if v := ma.m.byID(u.key, u.u.VersionId); v != nil { // the upload fills an imported version
		c.Fill, c.Condition = true, nil
	}
	for n := uint32(1); n <= 6; n++ {
		p := u.parts[n]
		if p == nil && rapid.IntRange(0, 20).Draw(t, "absent") > 0 || rapid.IntRange(0, 5).Draw(t, "skip") == 0 {
			continue
		}
		cp := &metapb.CompletePart{Number: n, Etag: p.GetEtag(), StreamId: p.GetStreamId()}
		switch rapid.IntRange(0, 30).Draw(t, "wrong") {
		case 0:
			cp.Etag = "wrong"
		case 1:
			cp.StreamId = ma.newID()
		case 2:
			cp.StreamId = nil
		}
		c.Parts = append(c.Parts, cp)
	}
	if len(c.Parts) > 0 {
		ma.run(t, u.key, c)
	}
}

func (ma *machine) repair(t *rapid.T) {
	ma.drainBacklog(t)
	var ids []string
	for d := range ma.m.data {
		ids = append(ids, d)
	}
	for d := range ma.m.garbage {
		ids = append(ids, d)
	}
	if len(ids) == 0 {
		return
	}
	slices.Sort(ids)
	d := []byte(rapid.SampledFrom(ids).Draw(t, "data"))
	switch rapid.IntRange(0, 2).Draw(t, "step") {
	case 0:
		ma.run(t, "", &metapb.QueueRepair{DataIds: [][]byte{d}, Numbered: rapid.Bool().Draw(t, "numbered"), IfAbsent: rapid.Bool().Draw(t, "if absent")})
	case 1:
		ack := &metapb.AckRepair{DataIds: [][]byte{d}}
		if rapid.Bool().Draw(t, "marked") {
			ack.Marks = []uint64{ma.m.queue[string(d)] + uint64(rapid.IntRange(0, 1).Draw(t, "another"))}
		}
		ma.run(t, "", ack)
	default:
		s := &metapb.SwapDrives{DataId: d}
		for range rapid.IntRange(1, 2).Draw(t, "swaps") {
			s.Swaps = append(s.Swaps, &metapb.Swap{Index: uint32(rapid.IntRange(0, 2).Draw(t, "index")),
				From: testDriveID(rapid.IntRange(0, 4).Draw(t, "from")), To: testDriveID(rapid.IntRange(0, 4).Draw(t, "to"))})
		}
		ma.run(t, "", s)
	}
}

// drainBacklog proposes commands until the backlog is empty.
func (ma *machine) drainBacklog(t *rapid.T) {
	for {
		n, err := loadBacklogLen(ma.a)
		if err != nil {
			t.Fatal(err)
		}
		if n == 0 {
			return
		}
		ma.propose(t, &metapb.Command{NowMs: 1000, Op: &metapb.Command_AckGarbage{AckGarbage: &metapb.AckGarbage{}}})
	}
}

func (ma *machine) check(t *rapid.T) {
	decodeStore(t, ma.a.MapStore).check(t)
	if rapid.IntRange(0, 3).Draw(t, "look") > 0 {
		return
	}
	if !bytes.Equal(dumpStore(ma.a.MapStore), dumpStore(ma.b.MapStore)) {
		t.Fatal("the replicas differ")
	}
	ma.a.checkRetainedUnchanged()
	for _, key := range testKeys {
		ma.compareKey(t, key)
	}
	ma.drainBacklog(t)
	c := decodeStore(t, ma.a.MapStore)
	c.check(t)
	ma.compareData(t, c)
	ma.compareEvents(t)
}

func (ma *machine) query(t *rapid.T, q *metapb.Query) *metapb.Answer {
	a, err := Answer(ma.a, 1, q)
	if err != nil {
		t.Fatalf("%v: %v", q, err)
	}
	if ma.a.open {
		t.Fatalf("%v left an iterator open", q)
	}
	return a
}

// compareKey queries every version of a key in every supported way and compares it with the model.
func (ma *machine) compareKey(t *rapid.T, key string) {
	get := func(v *modelVersion, missing kind.Kind, g *metapb.GetVersion) {
		a := ma.query(t, &metapb.Query{Bucket: testBucket, Key: key, Op: &metapb.Query_GetVersion{GetVersion: g}})
		switch {
		case v == nil:
			if a.Kind != uint32(missing) {
				t.Fatalf("get %q %v: %v, expected kind %d", key, g, a, missing)
			}
		case a.Kind != 0 || string(a.Manifest.VersionId) != v.id || a.Manifest.NullVersion != v.null || a.Manifest.DeleteMarker != v.marker:
			t.Fatalf("get %q %v: %v, expected version %x", key, g, a, v.id)
		case !v.marker:
			ma.compareManifest(t, a.Manifest, v.m)
		}
	}
	get(ma.m.currentVersion(key), kind.NoSuchKey, &metapb.GetVersion{})
	get(ma.m.find(key, isNull), kind.NoSuchVersion, &metapb.GetVersion{NullVersion: true})
	for i, id := range ma.ids {
		get(ma.m.byID(key, id), kind.NoSuchVersion, &metapb.GetVersion{VersionId: id})
		// clients never see the ID of a null version
		if v := ma.m.byID(key, id); i >= len(ma.ids)-12 && (v == nil || !v.null) {
			ma.checkListAfterVersion(t, key, &modelVersion{id: string(id)})
		}
	}
	ma.checkListAfterVersion(t, key, &modelVersion{null: true})
}

func (ma *machine) compareManifest(t *rapid.T, got, want *metapb.Manifest) {
	if got.Size != want.Size || got.Etag != want.Etag || len(got.Parts) != len(want.Parts) || !proto.Equal(got.Envelope, want.Envelope) || len(got.Headers) != len(want.Headers) && !want.Multipart {
		t.Fatalf("stored %v\nexpected %v", got, want)
	}
	for i, p := range got.Parts {
		if len(p.DataId) > 0 {
			for n, d := range p.Placement.Drives {
				if string(d) != ma.m.data[string(p.DataId)][n] {
					t.Fatalf("shard %d of %x is on %x", n, p.DataId, d)
				}
			}
		}
		p.Placement = want.Parts[i].Placement
		if !proto.Equal(p, want.Parts[i]) {
			t.Fatalf("stored part %v\nexpected %v", p, want.Parts[i])
		}
	}
}

// compareData compares the stored data, garbage, repair queue and uploads with the model.
func (ma *machine) compareData(t *rapid.T, c *storeContents) {
	if len(c.data) != len(ma.m.data) || len(c.garbage) != len(ma.m.garbage) || len(c.repair) != len(ma.m.queue) || len(c.uploads) != len(ma.m.uploads) || (len(c.closed) > 0) != ma.m.closed {
		t.Fatalf("stored data %d garbage %d queue %d uploads %d, expected %d %d %d %d", len(c.data), len(c.garbage), len(c.repair), len(c.uploads),
			len(ma.m.data), len(ma.m.garbage), len(ma.m.queue), len(ma.m.uploads))
	}
	for d, p := range c.data {
		if ma.m.data[d] == nil || int(p.Refs) != ma.m.countRefs(d) {
			t.Fatalf("data %x: %v, expected %d references", d, p, ma.m.countRefs(d))
		}
	}
	for d := range c.garbage {
		if !ma.m.garbage[d] {
			t.Fatalf("%x should not be garbage", d)
		}
	}
	for d, mark := range c.repair {
		if want, ok := ma.m.queue[d]; !ok || mark != want {
			t.Fatalf("%x should not be queued, or not by command %d", d, mark)
		}
	}
	for id, u := range ma.m.uploads {
		a := ma.query(t, &metapb.Query{Bucket: testBucket, Key: u.key, Op: &metapb.Query_GetUpload{GetUpload: &metapb.GetUpload{UploadId: []byte(id), WithParts: true}}})
		if a.Kind != 0 || len(a.Parts) != len(u.parts) {
			t.Fatalf("upload %x: %v, expected %d parts", id, a, len(u.parts))
		}
		for _, p := range a.Parts {
			if !bytes.Equal(p.StreamId, u.parts[p.Number].StreamId) {
				t.Fatalf("part %d of upload %x has the wrong stream ID", p.Number, id)
			}
		}
	}
}

func TestApplyMatchesModel(t *testing.T) {
	slowtest.Integration(t)
	rapid.Check(t, func(t *rapid.T) {
		x := &machine{m: newModel(), batch: rapid.SampledFrom([]int{1, 3, releaseBatch}).Draw(t, "batch")}
		x.a, x.b = newGuardStore(t), newGuardStore(t)
		t.Repeat(x.actions())
	})
}
