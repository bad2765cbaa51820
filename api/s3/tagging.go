package s3

import (
	"net/http"
	"strings"

	"holdfast/api/s3/s3err"
	"holdfast/bucket/notification"
	"holdfast/bucket/tagging"
	"holdfast/internal/kind"
	"holdfast/object"
)

// getObjectTagging implements GetObjectTagging. A version without tags yields an empty set.
func (c *call) getObjectTagging() error {
	i, err := c.statObject()
	if err != nil {
		return c.mapDeleteMarkerError(err)
	}
	set, err := tagging.ParseHeader(i.Tags)
	if err != nil {
		return err
	}
	c.sendSubresource(i.VersionID, set)
	return nil
}

// putObjectTagging implements PutObjectTagging.
func (c *call) putObjectTagging() error {
	text, err := c.readBody(tagging.MaxBytes, checksumOptional)
	if err != nil {
		return err
	}
	set, err := tagging.ParseObject(text)
	if err != nil {
		return err
	}
	return c.mapDeleteMarkerError(c.updateObject(object.UpdateRequest{Tags: new(set.Header())}, notification.ObjectTaggingPut, http.StatusOK))
}

// deleteObjectTagging implements DeleteObjectTagging.
func (c *call) deleteObjectTagging() error {
	return c.mapDeleteMarkerError(c.updateObject(object.UpdateRequest{Tags: new("")}, notification.ObjectTaggingDelete, http.StatusNoContent))
}

// mapDeleteMarkerError converts NoSuchKey to MethodNotAllowed if the current version is a delete
// marker. AWS does this only for the tagging operations.
func (c *call) mapDeleteMarkerError(err error) error {
	if !kind.Is(err, kind.NoSuchKey) {
		return err
	}
	if i, missing := c.s.cfg.Engine.Stat(c.ctx, c.bucket, c.key, ""); missing == nil || !i.DeleteMarker {
		return err
	}
	return s3err.Standard(kind.MethodNotAllowed)
}

// countTags returns the number of tags in a stored tag set.
func countTags(s string) int {
	if s == "" {
		return 0
	}
	return strings.Count(s, "&") + 1
}
