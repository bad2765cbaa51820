package s3

import (
	"net/http"

	"holdfast/bucket/notification"
	"holdfast/internal/kind"
	"holdfast/object"
)

// deleteObject implements DeleteObject. Deleting a missing key succeeds.
func (c *call) deleteObject() error {
	if err := c.rejectMFAHeader(); err != nil {
		return err
	}
	version, err := c.versionID()
	if err != nil {
		return err
	}
	cond, err := c.parseDeleteCondition()
	if err != nil {
		return err
	}
	restrictCondition(&cond, &c.objectLookup)
	res, err := c.s.cfg.Engine.Delete(c.ctx, object.DeleteRequest{Bucket: c.bucket, Key: c.key, VersionID: version, Condition: cond,
		BypassGovernance: c.canBypassGovernance(c.key), Owner: c.ownerID(), Events: c.eventsFunc(c.key, notification.ObjectRemovedDelete, notification.ObjectRemovedMarker)})
	switch {
	case wasReplaced(&cond, err):
		return errReplaced
	case kind.Is(err, kind.InvalidArgument):
		return kind.WithDetails(err, "ArgumentName", "versionId", "ArgumentValue", version)
	case err != nil && !kind.Is(err, kind.NoSuchKey) && !kind.Is(err, kind.NoSuchVersion):
		return err
	}
	if res.Removed {
		c.resultSize = new(res.Size)
	}
	c.setVersionHeader(res.VersionID)
	if res.DeleteMarker {
		c.w.Header()["x-amz-delete-marker"] = []string{"true"}
	}
	c.sendEmpty(http.StatusNoContent)
	return nil
}

// rejectMFAHeader rejects requests with x-amz-mfa. MFA delete is not implemented, and ignoring the
// header would silently drop a safeguard.
func (c *call) rejectMFAHeader() error {
	if _, ok := c.r.Header["X-Amz-Mfa"]; ok {
		return notImplemented("MFA delete (x-amz-mfa)")
	}
	return nil
}
