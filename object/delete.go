package object

import (
	"context"

	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// Delete removes an object. Deleting a key that does not exist is not an error unless a condition
// requires the key to exist.
func (e *Engine) Delete(ctx context.Context, r DeleteRequest) (DeleteResult, error) {
	t, err := e.resolveTarget(ctx, r.Bucket, r.Key)
	if err == nil {
		t, err = e.refreshTarget(ctx, t, r.Events)
	}
	if err != nil {
		return DeleteResult{}, err
	}
	marker, err := id.Random[id.Version](e.cfg.Rand)
	if err != nil {
		return DeleteResult{}, err
	}
	del := &metapb.DeleteVersion{Condition: r.Condition.toProto(), MarkerId: marker[:], Versioning: t.versioning, Order: t.order, BypassGovernance: r.BypassGovernance, Owner: r.Owner}
	if r.VersionID != "" {
		if del.VersionId, del.NullVersion, err = parseVersionID(r.VersionID); err != nil {
			return DeleteResult{}, err
		}
	}
	cmd := e.newCommand(t)
	if e.catalog.protocolLevel() >= release.Replication && r.VersionID == "" {
		del.Replication, cmd.Needs = initialReplicationStatus(t.events), max(cmd.Needs, uint32(release.Replication))
	}
	cmd.Op = &metapb.Command_DeleteVersion{DeleteVersion: del}
	res, err := e.commit(ctx, t, cmd)
	if err != nil {
		return DeleteResult{}, err
	}
	out := DeleteResult{VersionID: r.VersionID, DeleteMarker: res.DeleteMarker}
	if r.VersionID == "" && res.DeleteMarker {
		out.VersionID = formatVersionID(res.Manifest, t.versioning)
	}
	if res.Found && !res.DeleteMarker {
		out.Removed, out.Size = true, int64(res.Manifest.GetSize())
	}
	return out, nil
}
