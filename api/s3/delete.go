package s3

import (
	"net/http"

	"holdfast/bucket/notification"
	"holdfast/internal/kind"
	"holdfast/object"
)

// deleteObject implements DeleteObject. Deleting a missing key succeeds.
func (c *call) deleteObject() error {
	if err := c.checkMFA(); err != nil {
		return err
	}
	version, err := c.versionID()
	if err != nil {
		return err
	}
	cond, err := c.deleteCondition()
	if err != nil {
		return err
	}
	c.subject.only(&cond)
	res, err := c.s.cfg.Engine.Delete(c.ctx, object.DeleteRequest{Bucket: c.bucket, Key: c.key, VersionID: version, Condition: cond,
		BypassGovernance: c.mayBypass(c.key), Owner: c.ownerID(), Events: c.outgoing(c.key, notification.ObjectRemovedDelete, notification.ObjectRemovedMarker)})
	switch {
	case replaced(&cond, err):
		return errReplaced
	case kind.Is(err, kind.InvalidArgument):
		return kind.About(err, "ArgumentName", "versionId", "ArgumentValue", version)
	case err != nil && !kind.Is(err, kind.NoSuchKey) && !kind.Is(err, kind.NoSuchVersion):
		return err
	}
	c.echoVersion(res.VersionID)
	if res.DeleteMarker {
		c.w.Header()["x-amz-delete-marker"] = []string{"true"}
	}
	c.sendEmpty(http.StatusNoContent)
	return nil
}

// checkMFA rejects requests with x-amz-mfa. MFA delete is not implemented, and ignoring the header
// would silently drop a safeguard.
func (c *call) checkMFA() error {
	if _, ok := c.r.Header["X-Amz-Mfa"]; ok {
		return unbuilt("MFA delete (x-amz-mfa)")
	}
	return nil
}
