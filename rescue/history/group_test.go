package history

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/meta/fsm"
	"holdfast/proto/metapb"
)

// memRecords is an in-memory Records that stands in for a replica's flushed state.
type memRecords map[string][]byte

func (r memRecords) Get(key []byte) ([]byte, error) { return r[string(key)], nil }

func (r memRecords) Walk(prefix []byte, visit func(key, value []byte) error) error {
	for _, k := range slices.Sorted(maps.Keys(r)) {
		if !strings.HasPrefix(k, string(prefix)) {
			continue
		}
		if err := visit([]byte(k), r[k]); err != nil {
			return err
		}
	}
	return nil
}

func snapshot(t *testing.T, s *fsm.MapStore) memRecords {
	all := memRecords{}
	it := s.Iterate(nil)
	defer it.Close()
	for it.Seek(nil); it.Valid(); it.Next() {
		v, err := it.Value()
		if err != nil {
			t.Fatal(err)
		}
		all[string(it.Key())] = bytes.Clone(v)
	}
	return all
}

const testGroup = 3

// commandGenerator generates random client commands, some of which the state machine rejects.
type commandGenerator struct {
	*rand.Rand
	ids     [][]byte // version IDs
	uploads []*metapb.CompleteUpload
	keys    []string // key and bucket of each upload
	issued  []*metapb.Command
	now     int64
}

func (c *commandGenerator) randomID() []byte {
	b := binary.BigEndian.AppendUint64(nil, c.Uint64())
	return binary.BigEndian.AppendUint64(b, c.Uint64())
}

func (c *commandGenerator) oneIn(n int) bool { return c.IntN(n) == 0 }

func (c *commandGenerator) part(number uint32) *metapb.Part {
	p := &metapb.Part{Number: number, Size: 1 + c.Uint64N(9), Etag: fmt.Sprint("e", c.IntN(3)), StreamId: c.randomID()}
	if c.oneIn(2) {
		p.Inline = []byte("inline")
		return p
	}
	p.DataId = c.randomID()
	binary.BigEndian.PutUint32(p.DataId, testGroup)
	if c.oneIn(2) {
		p.StreamId = p.DataId
	}
	p.Placement = &metapb.Placement{Layout: &metapb.Layout{K: 1, BlockLen: 8, Length: 9}, Drives: [][]byte{c.randomID()}}
	return p
}

func (c *commandGenerator) version() []byte {
	if len(c.ids) == 0 || c.oneIn(9) {
		return c.randomID()
	}
	return c.ids[max(0, len(c.ids)-1-c.IntN(12))]
}

func (c *commandGenerator) condition() *metapb.Condition {
	return [...]*metapb.Condition{
		nil, nil, nil, nil, nil, nil, {IfNoneMatch: "*"}, {IfMatch: "*"}, {IfMatch: "e1"}, {IfNoneMatch: "e1"}, {IfVersion: c.version()},
		{IfModifiedMs: c.now - c.Int64N(3000)}, {IfSize: 1 + c.Int64N(10)},
	}[c.IntN(13)]
}

func (c *commandGenerator) retention() *metapb.Retention {
	if c.oneIn(2) {
		return nil
	}
	return &metapb.Retention{Mode: metapb.Retention_Mode(c.IntN(3)), UntilMs: c.now + c.Int64N(9000)}
}

func (c *commandGenerator) manifest() *metapb.Manifest {
	m := &metapb.Manifest{
		VersionId: c.randomID(), Etag: fmt.Sprint("e", c.IntN(3)), ModifiedMs: c.now - c.Int64N(2000), Headers: map[string]string{"Content-Type": "x"},
		Retention: c.retention(), LegalHold: c.oneIn(20), Tags: fmt.Sprint("t=", c.IntN(3)),
	}
	if !c.oneIn(4) {
		m.Envelope = c.envelope()
	}
	for i := range c.IntN(4) {
		m.Parts = append(m.Parts, c.part(uint32(i+1)))
		m.Size += m.Parts[i].Size
	}
	c.ids = append(c.ids, m.VersionId)
	if c.oneIn(40) {
		m.Metadata = map[string]string{"a": strings.Repeat("x", maxDetailsSize)}
	}
	return m
}

// envelope returns an envelope with one of three salts, so that rotations often match.
func (c *commandGenerator) envelope() *metapb.Envelope {
	return &metapb.Envelope{Salt: []byte{byte(c.IntN(3))}, WrappedKey: c.randomID(), Method: uint32(c.IntN(5) / 4), KeyName: fmt.Sprint("key", c.IntN(2))}
}

func (c *commandGenerator) order() metapb.Order { return metapb.Order(c.IntN(3)) }

// nextCommand returns a random command for one of a few keys.
func (c *commandGenerator) nextCommand(mode metapb.Versioning) *metapb.Command {
	c.now += c.Int64N(1000)
	if len(c.issued) > 0 && c.oneIn(20) {
		return c.issued[max(0, len(c.issued)-1-c.IntN(4))] // duplicate a recent command
	}
	cmd := &metapb.Command{NowMs: c.now, Bucket: bytes.Repeat([]byte{byte(1 + c.IntN(2))}, id.Size), Key: []string{"a", "a\x00b", "ä/"}[c.IntN(3)]}
	if c.oneIn(8) {
		cmd.Bucket = bytes.Repeat([]byte{3}, id.Size) // this bucket is often empty, so closing it can succeed
	}
	cmd.KeyRevision = c.Uint64N(6)
	switch c.IntN(12) {
	case 0, 1, 2:
		cmd.Op = &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Manifest: c.manifest(), Condition: c.condition(), Versioning: mode, Order: c.order()}}
	case 3:
		m := c.manifest()
		m.Parts, m.Size = nil, 0
		cmd.Op = &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Manifest: m, ShareFrom: c.version(), Versioning: mode}}
		if put := cmd.GetPutVersion(); c.oneIn(2) {
			put.IfSource = &metapb.SourceCondition{VersionId: put.ShareFrom, Salt: c.envelope().Salt, Current: c.oneIn(2)}
		}
	case 4:
		d := &metapb.DeleteVersion{Condition: c.condition(), Versioning: mode, MarkerId: c.randomID(), BypassGovernance: c.oneIn(2), Order: c.order()}
		c.ids = append(c.ids, d.MarkerId)
		cmd.Op = &metapb.Command_DeleteVersion{DeleteVersion: d}
	case 5:
		d := &metapb.DeleteVersion{Condition: c.condition(), Versioning: mode, NullVersion: c.oneIn(3), BypassGovernance: c.oneIn(2), IfNoncurrent: c.oneIn(5)}
		if !d.NullVersion {
			d.VersionId = c.version()
		}
		if c.oneIn(5) {
			d.IfTags = proto.String("t=1")
		}
		cmd.Op = &metapb.Command_DeleteVersion{DeleteVersion: d}
	case 6, 7:
		cmd.Op = &metapb.Command_UpdateVersion{UpdateVersion: c.update()}
		cmd.Needs = uint32([]release.Level{0, release.ReplicaTies, release.Deliveries}[c.IntN(3)])
	case 8:
		c.startUpload(cmd, mode)
	case 9, 10:
		c.continueUpload(cmd)
	case 11:
		c.bucketCommand(cmd)
	}
	c.issued = append(c.issued, cmd)
	return cmd
}

func (c *commandGenerator) update() *metapb.UpdateVersion {
	u := &metapb.UpdateVersion{VersionId: c.version(), Retention: c.retention(), BypassGovernance: c.oneIn(2), Replica: c.oneIn(3), Locks: metapb.Locks(c.IntN(3)), ChangedMs: c.Int64N(4)}
	if c.oneIn(3) {
		u.VersionId, u.NullVersion = nil, c.oneIn(2)
	}
	if c.oneIn(3) {
		if !c.oneIn(9) { // a rotation that is combined with other changes is rejected
			u = &metapb.UpdateVersion{VersionId: u.VersionId, NullVersion: u.NullVersion}
		}
		u.Envelope, u.IfSalt, u.IfCurrent = c.envelope(), c.envelope().Salt, c.oneIn(2)
		return u
	}
	if c.oneIn(2) {
		u.Tags = proto.String(fmt.Sprint("t=", c.IntN(3)))
	}
	if c.oneIn(3) {
		u.LegalHold, u.HoldReleased = proto.Bool(c.oneIn(3)), c.oneIn(2)
	}
	if c.oneIn(5) {
		u.Replication = proto.String("COMPLETED")
	}
	return u
}

func (c *commandGenerator) startUpload(cmd *metapb.Command, mode metapb.Versioning) {
	u := &metapb.Upload{UploadId: c.randomID(), VersionId: c.randomID(), Tags: "t=0", Retention: c.retention(), Envelope: c.envelope()}
	c.ids = append(c.ids, u.VersionId)
	c.uploads = append(c.uploads, &metapb.CompleteUpload{UploadId: u.UploadId, VersionId: u.VersionId, Etag: "e1", Versioning: mode, Condition: c.condition(), MinPartSize: c.Uint64N(3), Order: c.order()})
	c.keys = append(c.keys, cmd.Key, string(cmd.Bucket))
	cmd.Op = &metapb.Command_CreateUpload{CreateUpload: &metapb.CreateUpload{Upload: u}}
}

// continueUpload turns cmd into a command that uploads a part, or completes or aborts an upload.
func (c *commandGenerator) continueUpload(cmd *metapb.Command) {
	if len(c.uploads) == 0 {
		return
	}
	i := max(0, len(c.uploads)-1-c.IntN(3))
	u := proto.CloneOf(c.uploads[i])
	cmd.Key, cmd.Bucket = c.keys[2*i], []byte(c.keys[2*i+1])
	switch {
	case len(u.Parts) > 0 && c.oneIn(3):
		cmd.Op = &metapb.Command_CompleteUpload{CompleteUpload: u}
	case c.oneIn(20):
		cmd.Op = &metapb.Command_AbortUpload{AbortUpload: &metapb.AbortUpload{UploadId: u.UploadId}}
	default:
		p := c.part(1 + uint32(len(u.Parts)))
		c.uploads[i].Parts = append(c.uploads[i].Parts, &metapb.CompletePart{Number: p.Number, Etag: p.Etag})
		cmd.Op = &metapb.Command_PutPart{PutPart: &metapb.PutPart{UploadId: u.UploadId, Part: p}}
	}
}

func (c *commandGenerator) bucketCommand(cmd *metapb.Command) {
	cmd.Key = ""
	if c.oneIn(2) {
		cmd.Bucket = bytes.Repeat([]byte{3}, id.Size)
	}
	switch c.IntN(4) {
	case 3:
		cmd.Op = &metapb.Command_FenceKeys{FenceKeys: &metapb.FenceKeys{Revision: c.Uint64N(4)}}
	case 0:
		cmd.Op = &metapb.Command_CloseBucket{CloseBucket: &metapb.CloseBucket{KeepUploads: c.oneIn(2), Turn: c.Uint64N(3)}}
	case 1:
		cmd.Op = &metapb.Command_OpenBucket{OpenBucket: &metapb.OpenBucket{Turn: c.Uint64N(4)}}
	case 2:
		cmd.Op = &metapb.Command_GrantQuota{GrantQuota: &metapb.GrantQuota{QuotaRevision: c.Uint64N(3), Unlimited: c.oneIn(2), Start: c.oneIn(2), AddBytes: c.Uint64N(40), TakeBytes: c.Uint64N(9)}}
	}
}

// TestReplayMatchesStateMachine applies random commands to the server's state machine. A Group
// starts from a snapshot taken at a random point, replays the remaining commands, and must have the
// same versions.
func TestReplayMatchesStateMachine(t *testing.T) {
	slowtest.Integration(t)
	versions := 0
	for seed := range uint64(60) {
		c := &commandGenerator{Rand: rand.New(rand.NewPCG(seed, 0)), now: 1e6}
		server, index := fsm.NewMapStore(), uint64(1)
		var g *Group
		flushed := uint64(c.IntN(150))
		for ; index < 200; index++ {
			if index >= flushed && g == nil {
				g = NewGroup(testGroup, snapshot(t, server))
			}
			cmd := c.nextCommand(metapb.Versioning(seed % 3))
			if cmd.Op == nil {
				continue
			}
			res, err := fsm.Apply(server, testGroup, index, proto.CloneOf(cmd))
			if err != nil {
				t.Fatal(err)
			}
			if g == nil {
				continue
			}
			if err := g.Apply(index, cmd); err != nil {
				t.Fatal(err)
			}
			if index%4 > 0 { // a full comparison is slow, so do it for every fourth command
				continue
			}
			got, want := describeVersions(t, g), describeVersions(t, NewGroup(testGroup, snapshot(t, server)))
			versions += len(want)
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d, command %d, result %d %s: %v\ngot versions\n%s\nwant\n%s",
					seed, index, res.Kind, res.Message, cmd, strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
		}
	}
	if versions < 3000 {
		t.Errorf("%d versions were compared", versions)
	}
}

// describeVersions returns a sorted description of every version, omitting fields that a rescue
// does not use.
func describeVersions(t *testing.T, g *Group) (list []string) {
	err := g.ForEachKey(func(bucket id.Bucket, key string, versions []*metapb.Manifest) error {
		for n, m := range versions {
			m := proto.CloneOf(m)
			m.Sequence, m.Replication, m.Stores, m.ReplicationError, m.Deliveries = 0, "", nil, "", nil
			for _, p := range m.Parts {
				p.Placement = nil
			}
			b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
			if err != nil {
				return err
			}
			list = append(list, fmt.Sprintf("%s %q %d %v %x", bucket, key, n, m, b))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(list)
	return list
}

// The log also contains commands that the state machine rejected. Replaying them must have no
// effect.
func TestReplaySkipsRejectedCommands(t *testing.T) {
	slowtest.Integration(t)
	for name, c := range map[string]struct {
		parts, versions int // parts in the source version; versions of the key
		mode            metapb.Versioning
		order           metapb.Order
		refused         bool
	}{
		"a copy of too many parts":                {parts: maxSharedParts + 1, versions: 1, mode: metapb.Versioning_ENABLED, refused: true},
		"a copy of the maximum number of parts":   {parts: maxSharedParts, versions: 1, mode: metapb.Versioning_ENABLED},
		"a copy that replaces the null version":   {parts: maxSharedParts + 1, versions: 1},
		"a replica below too many newer versions": {parts: 1, versions: maxNewerVersions + 1, mode: metapb.Versioning_ENABLED, order: metapb.Order_TIME, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			draw, server, index := &commandGenerator{Rand: rand.New(rand.NewPCG(1, 1)), now: 1e6}, fsm.NewMapStore(), uint64(0)
			say := func(op *metapb.Command) *metapb.Result {
				t.Helper()
				index++
				op.NowMs, op.Bucket, op.Key = draw.now, bytes.Repeat([]byte{1}, id.Size), "k"
				res, err := fsm.Apply(server, testGroup, index, proto.CloneOf(op))
				if err != nil {
					t.Fatal(err)
				}
				return res
			}
			var lender []byte
			for range c.versions {
				up := &metapb.Upload{UploadId: draw.randomID(), VersionId: draw.randomID()}
				lender = up.VersionId
				done := &metapb.CompleteUpload{UploadId: up.UploadId, VersionId: up.VersionId, Etag: "e", Versioning: c.mode}
				say(&metapb.Command{Op: &metapb.Command_CreateUpload{CreateUpload: &metapb.CreateUpload{Upload: up}}})
				for n := range c.parts {
					p := draw.part(uint32(n + 1))
					for len(p.DataId) == 0 {
						p = draw.part(p.Number)
					}
					done.Parts = append(done.Parts, &metapb.CompletePart{Number: p.Number, Etag: p.Etag})
					say(&metapb.Command{Op: &metapb.Command_PutPart{PutPart: &metapb.PutPart{UploadId: up.UploadId, Part: p}}})
				}
				if res := say(&metapb.Command{Op: &metapb.Command_CompleteUpload{CompleteUpload: done}}); res.Kind != 0 {
					t.Fatal(res.Message)
				}
			}
			g := NewGroup(testGroup, snapshot(t, server))
			put := &metapb.PutVersion{Manifest: &metapb.Manifest{VersionId: draw.randomID(), ModifiedMs: 1}, ShareFrom: lender, Versioning: c.mode, Order: c.order}
			cmd := &metapb.Command{Op: &metapb.Command_PutVersion{PutVersion: put}}
			if res := say(cmd); (res.Kind != 0) != c.refused {
				t.Fatalf("the server answered %d %s", res.Kind, res.Message)
			}
			if err := g.Apply(index, cmd); err != nil {
				t.Fatal(err)
			}
			if got, want := describeVersions(t, g), describeVersions(t, NewGroup(testGroup, snapshot(t, server))); !slices.Equal(got, want) {
				t.Errorf("got %d versions, want %d", len(got), len(want))
			}
		})
	}
}
