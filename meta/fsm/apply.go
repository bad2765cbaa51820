package fsm

import (
	"errors"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// applier holds the state of one call to Apply. Its methods validate before they write, so a
// rejected command changes nothing. Invariant 6 in the package comment lists the two exceptions.
type applier struct {
	s     Store
	group uint32
	index uint64
	cmd   *metapb.Command
	// current is the store key of the object's Current record. object is the same key without the
	// leading table byte, which leaves the encoded bucket ID and S3 key. The object's keys in other
	// tables are built from object.
	current, object []byte
	batch           int // releaseBatch, except in tests
	maxRecordBytes  int // maxPartBytes, except in tests
	// releases counts the Release records that this command has written.
	releases      uint32
	manifestBytes int                // bytes of manifests written by updates
	usageChange   usageDelta         // change to the bucket's usage
	writers       []writerDelta      // changes to per-writer usage
	schemes       []schemeDelta      // changes to the totals by scheme
	usage         *metapb.Usage      // usage before the command; loaded lazily
	shapeIndex    *metapb.ShapeIndex // loaded lazily
}

// Apply applies cmd to the store. index is the command's Raft log index, and becomes the sequence
// number of any version that the command creates.
//
// If the command is rejected, Apply returns a result with a nonzero kind and changes nothing,
// except as described in invariant 6 of the package comment. An error indicates corruption, a store
// failure or a command from a newer release (ErrUnsupportedLevel). After an error, the replica must
// stop without committing.
//
// Apply does not modify cmd, but the result may share memory with it.
func Apply(s Store, group uint32, index uint64, cmd *metapb.Command) (*metapb.Result, error) {
	if index == 0 {
		return nil, errors.New("fsm: command index must be at least 1")
	}
	a := applier{s: s, group: group, index: index, cmd: cmd, batch: releaseBatch, maxRecordBytes: maxPartBytes}
	return a.apply()
}

func (a *applier) apply() (*metapb.Result, error) {
	res, err := a.dispatch()
	// Even a rejected command may have dropped data records (see invariant 6).
	if err := a.saveSchemeUsage(); err != nil {
		return nil, err
	}
	if err == nil {
		err = a.saveUsage()
	}
	if err == nil {
		err = a.saveWriterUsage()
	}
	if err == nil {
		return res, nil
	}
	var r *rejection
	if errors.As(err, &r) {
		return &metapb.Result{Kind: uint32(r.kind), Message: r.message}, nil
	}
	return nil, err
}

func (a *applier) dispatch() (*metapb.Result, error) {
	if err := checkRequiredLevel(a.cmd); err != nil {
		return nil, err
	}
	if a.group == meta.SystemGroup {
		return a.dispatchSystem()
	}
	switch op := a.cmd.Op.(type) {
	case *metapb.Command_SwapDrives:
		return a.swapDrives(op.SwapDrives)
	case *metapb.Command_ReserveGenerations:
		return a.reserveGenerations(op.ReserveGenerations)
	case *metapb.Command_SwapLayout:
		return a.swapLayout(op.SwapLayout)
	case *metapb.Command_CountData:
		return a.countData()
	case *metapb.Command_LocateDrives:
		return a.locateDrives(op.LocateDrives)
	case *metapb.Command_AckGarbage:
		return a.ackGarbage(op.AckGarbage)
	case *metapb.Command_AckRepair:
		return a.ackRepair(op.AckRepair)
	case *metapb.Command_QueueRepair:
		return a.queueRepair(op.QueueRepair)
	case *metapb.Command_AckEvents:
		return a.ackEvents(op.AckEvents)
	}
	if len(a.cmd.Bucket) != id.Size {
		return nil, reject(kind.InvalidArgument, "bucket ID must be 16 bytes")
	}
	switch op := a.cmd.Op.(type) {
	case *metapb.Command_CloseBucket:
		return a.closeBucket(op.CloseBucket)
	case *metapb.Command_OpenBucket:
		return a.openBucket(op.OpenBucket)
	case *metapb.Command_GrantQuota:
		return a.grantQuota(op.GrantQuota)
	case *metapb.Command_FenceKeys:
		return a.fenceKeys(op.FenceKeys)
	case *metapb.Command_PostEvents:
		return a.postEvents(op.PostEvents)
	case *metapb.Command_NoteReplicated:
		return a.recordReplicationStatus(op.NoteReplicated)
	}
	if err := checkKey(a.cmd.Key); err != nil {
		return nil, err
	}
	if err := checkOutgoing(a.cmd.Outgoing); err != nil {
		return nil, err
	}
	if res, err := a.checkKeyFence(a.cmd.NewEnvelope()); res != nil || err != nil {
		return res, err
	}
	a.current = currentKey(a.cmd.Bucket, a.cmd.Key)
	a.object = a.current[1:]
	switch op := a.cmd.Op.(type) {
	case *metapb.Command_PutVersion:
		return a.putVersion(op.PutVersion)
	case *metapb.Command_UpdateVersion:
		return a.updateVersion(op.UpdateVersion)
	case *metapb.Command_DeleteVersion:
		return a.deleteVersion(op.DeleteVersion)
	case *metapb.Command_CreateUpload:
		return a.createUpload(op.CreateUpload)
	case *metapb.Command_PutPart:
		return a.putPart(op.PutPart)
	case *metapb.Command_CompleteUpload:
		return a.completeUpload(op.CompleteUpload)
	case *metapb.Command_AbortUpload:
		return a.abortUpload(op.AbortUpload)
	}
	return nil, reject(kind.InvalidArgument, "command is not supported by object groups")
}

func (a *applier) dispatchSystem() (*metapb.Result, error) {
	switch op := a.cmd.Op.(type) {
	case *metapb.Command_CreateBucket:
		return a.createBucket(op.CreateBucket)
	case *metapb.Command_MarkBucket:
		return a.markBucket(op.MarkBucket)
	case *metapb.Command_DeleteBucket:
		return a.deleteBucket(op.DeleteBucket)
	case *metapb.Command_PutDrive:
		return a.putDrive(op.PutDrive)
	case *metapb.Command_InitCluster:
		return a.initCluster(op.InitCluster)
	case *metapb.Command_PutNode:
		return a.putNode(op.PutNode)
	case *metapb.Command_PutSettings:
		return a.putSettings(op.PutSettings)
	case *metapb.Command_UpdateBucket:
		return a.updateBucket(op.UpdateBucket)
	case *metapb.Command_PutDocuments:
		return a.putDocuments(op.PutDocuments)
	case *metapb.Command_SetLevel:
		return a.setLevel(op.SetLevel)
	case *metapb.Command_SetScheme:
		return a.setScheme(op.SetScheme)
	}
	return nil, reject(kind.InvalidArgument, "command is not supported by the system group")
}

func checkKey(key string) error {
	switch {
	case key == "":
		return reject(kind.InvalidArgument, "object key must not be empty")
	case len(key) > maxKeyLen:
		return reject(kind.KeyTooLong, "Your key is too long")
	}
	return nil
}

// checkBucketOpen returns NoSuchBucket if the bucket has been closed to writes. A closed bucket has
// no versions, so a command that has already found a version can skip this check.
func (a *applier) checkBucketOpen() error {
	closed, err := hasRecord(a.s, tableKey(tableClosed, a.cmd.Bucket), "closed bucket")
	if err != nil {
		return err
	}
	if closed {
		return reject(kind.NoSuchBucket, "The specified bucket does not exist")
	}
	return nil
}
