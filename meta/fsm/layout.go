package fsm

import (
	"encoding/binary"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// The layout is stored in the system group and consists of the node, drive, settings and cluster
// records. The layout version is the index of the last command that changed any of them.

// putLayoutRecord writes a layout record and advances the layout version. It does nothing if the
// record is unchanged.
func (a *applier) putLayoutRecord(key []byte, m proto.Message) (*metapb.Result, error) {
	b, err := encode(m)
	if err != nil {
		return nil, err
	}
	old, err := a.s.Get(key)
	if err != nil {
		return nil, err
	}
	if string(old) == string(b) {
		version, err := layoutVersion(a.s)
		return &metapb.Result{LayoutVersion: version}, err
	}
	if len(b) == 0 { // all settings are defaults, and empty values cannot be stored
		err = a.s.Delete(key)
	} else {
		err = a.s.Set(key, b)
	}
	if err != nil {
		return nil, err
	}
	return &metapb.Result{LayoutVersion: a.index}, a.s.Set([]byte{tableLayout}, encodeSequence(a.index))
}

func layoutVersion(r Reader) (uint64, error) {
	b, err := r.Get([]byte{tableLayout})
	switch {
	case err != nil:
		return 0, err
	case b == nil:
		return 0, nil
	case len(b) != sequenceLen:
		return 0, corruptionError("invalid layout version", nil)
	}
	return binary.BigEndian.Uint64(b), nil
}

// checkExpectedState returns Conflict if a record does not satisfy the command's ifState or
// ifAbsent condition. state is the record's current state, or -1 if it does not exist.
func checkExpectedState[S ~int32](recordName string, state S, ifState []S, ifAbsent bool) error {
	switch {
	case ifAbsent && state >= 0:
		return reject(kind.Conflict, "the %s already exists", recordName)
	case len(ifState) > 0 && !slices.Contains(ifState, state):
		return reject(kind.Conflict, "the state of the %s has changed", recordName)
	}
	return nil
}

func (a *applier) putDrive(c *metapb.PutDrive) (*metapb.Result, error) {
	if err := checkDrive(c.Drive); err != nil {
		return nil, err
	}
	key := tableKey(tableDrive, c.Drive.Id)
	old, rec, state := &metapb.Drive{}, proto.CloneOf(c.Drive), metapb.Drive_State(-1)
	known, err := loadRecord(a.s, key, "drive", old)
	if err != nil {
		return nil, err
	}
	if known {
		state = old.State
	}
	if err := checkExpectedState("drive", state, c.IfState, c.IfAbsent); err != nil {
		return nil, err
	}
	if err := a.checkLayoutVersion(c.IfVersion); err != nil {
		return nil, err
	}
	switch {
	case c.StateOnly && !known:
		return nil, reject(kind.NotFound, "drive not found")
	case c.StateOnly:
		rec = proto.CloneOf(old)
		rec.State, rec.Removed = c.Drive.State, c.Drive.Removed
	case !known:
		if err := a.checkLayoutCapacity(tableDrive, maxDrives, rec); err != nil {
			return nil, err
		}
	}
	rec.SinceMs = old.SinceMs
	if rec.State != state {
		rec.SinceMs = a.cmd.NowMs
	}
	return a.putLayoutRecord(key, rec)
}

func checkDrive(d *metapb.Drive) error {
	_, knownState := metapb.Drive_State_name[int32(d.GetState())]
	switch {
	case len(d.GetId()) != id.Size || string(d.Id) == string(zeroDrive[:]):
		return reject(kind.InvalidArgument, "drive ID must be 16 bytes and nonzero")
	case len(d.Node) != 0 && len(d.Node) != id.Size:
		return reject(kind.InvalidArgument, "node ID of a drive must be 16 bytes")
	case len(d.Path) > maxPathLen || len(d.Zone) > maxNameLen || proto.Size(d) > maxDetails:
		return reject(kind.InvalidArgument, "drive path or zone is too long")
	case !knownState:
		return reject(kind.InvalidArgument, "invalid drive state %d", d.State)
	}
	return nil
}

func (a *applier) putNode(c *metapb.PutNode) (*metapb.Result, error) {
	if err := checkNode(c.Node); err != nil {
		return nil, err
	}
	key := tableKey(tableNode, c.Node.Id)
	old, rec, state := &metapb.Node{}, proto.CloneOf(c.Node), metapb.Node_State(-1)
	known, err := loadRecord(a.s, key, "node", old)
	if err != nil {
		return nil, err
	}
	if known {
		state = old.State
	}
	if err := checkExpectedState("node", state, c.IfState, c.IfAbsent); err != nil {
		return nil, err
	}
	switch {
	case c.Forget:
		return a.deleteFrontNode(key, old, known)
	case c.StateOnly && !known:
		return nil, reject(kind.NotFound, "node not found")
	case c.StateOnly:
		rec = proto.CloneOf(old)
		rec.State, rec.Removed = c.Node.State, c.Node.Removed
	case !known:
		if err := a.checkLayoutCapacity(tableNode, maxNodes, rec); err != nil {
			return nil, err
		}
	}
	if !c.StateOnly {
		if err := a.checkNodeVersion(rec, old, known); err != nil {
			return nil, err
		}
	}
	rec.SinceMs = old.SinceMs
	if rec.State != state {
		rec.SinceMs = a.cmd.NowMs
	}
	return a.putLayoutRecord(key, rec)
}

// deleteFrontNode deletes the record of a front node. Such records would otherwise accumulate,
// because a front node gets a new ID at each start. If an operator removed the node,
// deleteFrontNode keeps the record as evidence of the removal.
func (a *applier) deleteFrontNode(key []byte, old *metapb.Node, exists bool) (*metapb.Result, error) {
	if old.Storage {
		return nil, reject(kind.InvalidArgument, "cannot delete the record of a storage node")
	}
	if !exists || old.Removed {
		version, err := layoutVersion(a.s)
		return &metapb.Result{LayoutVersion: version}, err
	}
	if err := a.s.Delete(key); err != nil {
		return nil, err
	}
	return &metapb.Result{LayoutVersion: a.index}, a.s.Set([]byte{tableLayout}, encodeSequence(a.index))
}

func checkNode(n *metapb.Node) error {
	_, knownState := metapb.Node_State_name[int32(n.GetState())]
	switch {
	case len(n.GetId()) != id.Size || string(n.Id) == string(zeroDrive[:]):
		return reject(kind.InvalidArgument, "node ID must be 16 bytes and nonzero")
	case len(n.Name) > maxNameLen || len(n.Zone) > maxNameLen:
		return reject(kind.InvalidArgument, "node name and zone must be at most %d bytes", maxNameLen)
	case len(n.Version) > maxNameLen || n.MinLevel > n.MaxLevel:
		return reject(kind.InvalidArgument, "invalid node version or protocol level range")
	case len(n.PeerAddress) > maxAddressLen || len(n.S3Address) > maxAddressLen || proto.Size(n) > maxDetails:
		return reject(kind.InvalidArgument, "node address is too long")
	case !knownState:
		return reject(kind.InvalidArgument, "invalid node state %d", n.State)
	}
	return nil
}

// checkLayoutCapacity returns an error if adding m would exceed the table's record limit or the
// maximum size of the layout.
func (a *applier) checkLayoutCapacity(table byte, limit int, m proto.Message) error {
	n, err := countKeys(a.s, []byte{table}, limit)
	if err != nil {
		return err
	}
	if n >= limit {
		return reject(kind.InvalidArgument, "the cluster has reached its limit of %d drive or node records", limit)
	}
	drives, err := tableSize(a.s, tableDrive)
	if err != nil {
		return err
	}
	nodes, err := tableSize(a.s, tableNode)
	if err != nil {
		return err
	}
	if drives+nodes+proto.Size(m)+recordOverhead > maxLayout {
		return reject(kind.InvalidArgument, "the layout is full: drive and node records, including removed ones, are limited to %d bytes", maxLayout)
	}
	return nil
}

// recordOverhead is the maximum number of bytes needed to frame a record in a protobuf message.
const recordOverhead = 8

// tableSize returns the number of bytes that a table's records would occupy in a protobuf message.
func tableSize(r Reader, table byte) (size int, err error) {
	prefix := []byte{table}
	it := r.Iterate(prefix)
	defer it.Close()
	for it.Seek(prefix); it.Valid(); it.Next() {
		b, err := it.Value()
		if err != nil {
			return 0, err
		}
		size += len(b) + recordOverhead
	}
	return size, nil
}

func (a *applier) putSettings(c *metapb.PutSettings) (*metapb.Result, error) {
	s := c.Settings
	switch {
	case s == nil || proto.Size(s) > maxDetails:
		return nil, reject(kind.InvalidArgument, "settings are missing or too large")
	case s.RebalanceBytesPerSecond > maxRate:
		return nil, reject(kind.InvalidArgument, "rebalance rate must be at most %d bytes per second", maxRate)
	case s.RepairAfterMs < 0 || s.RepairAfterMs > maxRepairAfterMs:
		return nil, reject(kind.InvalidArgument, "repair delay must be between 0 and %d ms", maxRepairAfterMs)
	}
	if err := a.checkLayoutVersion(c.IfVersion); err != nil {
		return nil, err
	}
	return a.putLayoutRecord([]byte{tableSettings}, s)
}

// checkLayoutVersion returns a Conflict rejection if the layout version differs from wantVersion.
// It skips the check if wantVersion is 0.
func (a *applier) checkLayoutVersion(wantVersion uint64) error {
	if wantVersion == 0 {
		return nil
	}
	version, err := layoutVersion(a.s)
	if err == nil && version != wantVersion {
		err = reject(kind.Conflict, "the layout has changed")
	}
	return err
}

func (a *applier) initCluster(c *metapb.InitCluster) (*metapb.Result, error) {
	if len(c.Cluster.GetId()) != id.Size || proto.Size(c.Cluster) > maxDetails {
		return nil, reject(kind.InvalidArgument, "cluster ID must be 16 bytes")
	}
	old, err := loadCluster(a.s)
	if err != nil {
		return nil, err
	}
	if old == nil {
		return a.putLayoutRecord([]byte{tableCluster}, c.Cluster)
	}
	if string(old.Id) != string(c.Cluster.Id) {
		return nil, reject(kind.Conflict, "already initialized as cluster %x", old.Id)
	}
	return &metapb.Result{}, nil
}

func loadCluster(r Reader) (*metapb.Cluster, error) {
	c := &metapb.Cluster{}
	ok, err := loadRecord(r, []byte{tableCluster}, "cluster", c)
	if err != nil || !ok {
		return nil, err
	}
	return c, nil
}

func loadSettings(r Reader) (*metapb.Settings, error) {
	s := &metapb.Settings{}
	_, err := loadRecord(r, []byte{tableSettings}, "settings", s)
	return s, err
}

func listDrives(r Reader) ([]*metapb.Drive, error) {
	return listAll(r, tableDrive, "drive", maxDrives, func() *metapb.Drive { return &metapb.Drive{} })
}

func listNodes(r Reader) ([]*metapb.Node, error) {
	return listAll(r, tableNode, "node", maxNodes, func() *metapb.Node { return &metapb.Node{} })
}

// listAll returns up to limit records of a table in key order.
func listAll[M proto.Message](r Reader, table byte, recordName string, limit int, newMessage func() M) (records []M, err error) {
	prefix := []byte{table}
	it := r.Iterate(prefix)
	defer it.Close()
	for it.Seek(prefix); it.Valid() && len(records) < limit; it.Next() {
		b, err := it.Value()
		if err != nil {
			return nil, err
		}
		m := newMessage()
		if err := proto.Unmarshal(b, m); err != nil {
			return nil, corruptionError(recordName, err)
		}
		records = append(records, m)
	}
	return records, nil
}

// getLayout returns the complete layout, or an empty response if the caller already has the current
// version.
func getLayout(r Reader, q *metapb.GetLayout) (*metapb.Answer, error) {
	version, err := layoutVersion(r)
	if err != nil || version != 0 && version == q.GetKnownVersion() {
		return &metapb.Answer{}, err
	}
	l := &metapb.ClusterLayout{Version: version}
	if l.Cluster, err = loadCluster(r); err != nil {
		return nil, err
	}
	if l.Nodes, err = listNodes(r); err != nil {
		return nil, err
	}
	if l.Drives, err = listDrives(r); err != nil {
		return nil, err
	}
	if l.Settings, err = loadSettings(r); err != nil {
		return nil, err
	}
	return &metapb.Answer{Layout: l}, nil
}
