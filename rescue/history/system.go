package history

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"holdfast/proto/metapb"
)

// Names of the document collections that a rescue needs. They hold the master keys of the built-in KMS,
// the root key, and the start token of each drive.
const (
	masterKeys  = "master-keys"
	keyring     = "keyring"
	startTokens = "drive-starts"
)

// System holds the parts of the system group that a rescue needs. It is small enough to be kept
// entirely in memory.
type System struct {
	Cluster *metapb.Cluster // nil if unknown
	Buckets map[string]*metapb.Bucket
	Drives  map[string]*metapb.Drive // by ID
	Nodes   map[string]*metapb.Node  // by ID

	documents map[string]*metapb.Document // by collection/name
}

// NewSystem returns a System whose initial state is loaded from r. If r is nil, it starts empty.
func NewSystem(r Records) (*System, error) {
	s := &System{Buckets: map[string]*metapb.Bucket{}, Drives: map[string]*metapb.Drive{}, Nodes: map[string]*metapb.Node{}, documents: map[string]*metapb.Document{}}
	if r == nil {
		return s, nil
	}
	for _, t := range []struct {
		prefix []byte
		into   func() proto.Message
		take   func(proto.Message)
	}{
		{[]byte{tableBucket}, func() proto.Message { return &metapb.Bucket{} }, func(m proto.Message) { b := m.(*metapb.Bucket); s.Buckets[b.Name] = b }},
		{[]byte{tableDrive}, func() proto.Message { return &metapb.Drive{} }, func(m proto.Message) { d := m.(*metapb.Drive); s.Drives[string(d.Id)] = d }},
		{[]byte{tableNode}, func() proto.Message { return &metapb.Node{} }, func(m proto.Message) { n := m.(*metapb.Node); s.Nodes[string(n.Id)] = n }},
		{[]byte{tableCluster}, func() proto.Message { return &metapb.Cluster{} }, func(m proto.Message) { s.Cluster = m.(*metapb.Cluster) }},
		{recordKey(tableDocument, []byte(masterKeys), []byte{0}), func() proto.Message { return &metapb.Document{} }, s.addDocument},
		{recordKey(tableDocument, []byte(keyring), []byte{0}), func() proto.Message { return &metapb.Document{} }, s.addDocument},
		{recordKey(tableDocument, []byte(startTokens), []byte{0}), func() proto.Message { return &metapb.Document{} }, s.addDocument},
	} {
		err := r.Walk(t.prefix, func(_, value []byte) error {
			if m := t.into(); len(value) > 0 && proto.Unmarshal(value, m) == nil { // skip corrupt records
				t.take(m)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return s, nil
}

// Fill adds the records of other that s lacks.
func (s *System) Fill(other *System) {
	s.Cluster = cmp.Or(s.Cluster, other.Cluster)
	fill(s.Buckets, other.Buckets)
	fill(s.Drives, other.Drives)
	fill(s.Nodes, other.Nodes)
	fill(s.documents, other.documents)
}

func fill[V any](records, other map[string]*V) {
	for key, value := range other {
		records[key] = cmp.Or(records[key], value)
	}
}

func (s *System) addDocument(m proto.Message) {
	d := m.(*metapb.Document)
	s.documents[d.Collection+"/"+d.Name] = d
}

// MasterKeys returns the stored master keys of the built-in KMS.
func (s *System) MasterKeys() (keys [][]byte) {
	for _, name := range slices.Sorted(maps.Keys(s.documents)) {
		if strings.HasPrefix(name, masterKeys) {
			keys = append(keys, s.documents[name].Value)
		}
	}
	return keys
}

// Keyring returns the encrypted root key in the format of keyring.json, or nil if there is none.
func (s *System) Keyring() []byte { return s.documents[keyring+"/record"].GetValue() }

// StartToken returns the recorded token of the drive with the given ID, or "" if there is none.
func (s *System) StartToken(drive string) string {
	return string(s.documents[startTokens+"/"+drive].GetValue())
}

// Apply replays the command at the given log index. A command that the server would have rejected
// has no effect.
func (s *System) Apply(index uint64, cmd *metapb.Command) {
	switch op := cmd.Op.(type) {
	case *metapb.Command_InitCluster:
		if s.Cluster == nil {
			s.Cluster = op.InitCluster.Cluster
		}
	case *metapb.Command_PutDrive:
		if d := op.PutDrive; d.Drive != nil && !d.StateOnly { // state changes are irrelevant to a rescue
			s.Drives[string(d.Drive.Id)] = d.Drive
		}
	case *metapb.Command_PutNode:
		if n := op.PutNode; n.Node != nil && !n.StateOnly {
			s.Nodes[string(n.Node.Id)] = n.Node
		}
	case *metapb.Command_CreateBucket:
		if b := op.CreateBucket.Bucket; b != nil && s.Buckets[b.Name] == nil {
			b = proto.CloneOf(b)
			b.State, b.Revision = metapb.Bucket_ACTIVE, index
			if b.ObjectLock {
				b.Versioning = metapb.Versioning_ENABLED
			}
			s.Buckets[b.Name] = b
		}
	case *metapb.Command_MarkBucket:
		s.markBucket(index, op.MarkBucket)
	case *metapb.Command_DeleteBucket:
		if b := s.Buckets[op.DeleteBucket.Name]; b != nil && string(b.Id) == string(op.DeleteBucket.Id) && b.State == metapb.Bucket_DELETING {
			delete(s.Buckets, b.Name)
		}
	case *metapb.Command_UpdateBucket:
		s.updateBucket(index, op.UpdateBucket)
	case *metapb.Command_PutDocuments:
		s.putDocuments(index, op.PutDocuments.Changes)
	}
}

// markBucket applies a MarkBucket command, which starts or concludes an attempt to delete a bucket.
func (s *System) markBucket(index uint64, op *metapb.MarkBucket) {
	b := s.Buckets[op.Name]
	if b == nil || len(op.Id) > 0 && string(op.Id) != string(b.Id) {
		return
	}
	switch {
	case len(op.Id) == 0: // written by a release that did not number deletion attempts
		b.State, b.Turn = op.State, 0
	case b.State == metapb.Bucket_DELETING && b.Turn != 0:
	case op.State == metapb.Bucket_ACTIVE:
		b.State, b.Turn = metapb.Bucket_ACTIVE, index
	case op.Turn != 0 && op.Turn == b.Turn:
		b.State = metapb.Bucket_DELETING
	}
}

func (s *System) updateBucket(index uint64, op *metapb.UpdateBucket) {
	b := s.Buckets[op.Name]
	if b == nil || b.State != metapb.Bucket_ACTIVE || len(op.Id) > 0 && string(op.Id) != string(b.Id) || op.IfRevision != 0 && op.IfRevision != b.Revision {
		return
	}
	lock, versioning := b.ObjectLock || op.GetObjectLock(), b.Versioning
	if op.Versioning != nil {
		versioning = *op.Versioning
	}
	if versioning == metapb.Versioning_UNVERSIONED && b.Versioning != versioning || lock && versioning != metapb.Versioning_ENABLED {
		return
	}
	b.ObjectLock, b.Versioning, b.Revision = lock, versioning, index
	for name, value := range op.Documents {
		if b.Documents == nil {
			b.Documents = map[string][]byte{}
		}
		b.Documents[name] = value
		if len(value) == 0 {
			delete(b.Documents, name)
		}
	}
}

// putDocuments applies the changes if all their conditions hold. It ignores commands for
// collections other than masterKeys and keyring. This is safe because no command changes one of
// these collections together with an unrelated collection.
func (s *System) putDocuments(index uint64, changes []*metapb.DocumentChange) {
	for _, c := range changes {
		old := s.documents[c.Collection+"/"+c.Name]
		if c.Collection != masterKeys && c.Collection != keyring && c.Collection != startTokens ||
			c.IfAbsent && old != nil || c.IfPresent && old == nil || c.IfRevision != 0 && old.GetRevision() != c.IfRevision {
			return
		}
	}
	for _, c := range changes {
		if name := c.Collection + "/" + c.Name; len(c.Value) == 0 {
			delete(s.documents, name)
		} else {
			s.documents[name] = &metapb.Document{Collection: c.Collection, Name: c.Name, Value: c.Value, Revision: index}
		}
	}
}
