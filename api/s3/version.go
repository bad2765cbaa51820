package s3

import (
	"net/http"

	"holdfast/internal/kind"
	"holdfast/object"
)

// addDeleteMarkerHeaders adds headers to the error response if info describes a delete marker. If
// the request addressed the marker by version ID, the response is a 405 and also includes the
// marker's creation time.
func (c *call) addDeleteMarkerHeaders(info *object.Info) {
	if !info.DeleteMarker {
		return
	}
	c.w.addErrorHeader("x-amz-delete-marker", "true")
	if info.VersionID != "" {
		c.w.addErrorHeader("x-amz-version-id", info.VersionID)
	}
	if c.query.Has("versionId") {
		c.w.addErrorHeader("Last-Modified", info.Modified.UTC().Format(http.TimeFormat))
	}
}

// statObject returns the metadata of the version that the request addresses.
func (c *call) statObject() (object.Info, error) {
	version, err := c.query.VersionID()
	if err != nil {
		return object.Info{}, err
	}
	i, err := c.s.cfg.Engine.Stat(c.ctx, c.bucket, c.key, version)
	if err != nil {
		c.addDeleteMarkerHeaders(&i)
		return i, err
	}
	return i, c.reauthorizeObject(&i)
}

// updateObject modifies the version that the request addresses, and responds with the given
// status. If the object was looked up during authorization, the update applies only to that
// exact version, because the current or null version may have been replaced in the meantime.
func (c *call) updateObject(r object.UpdateRequest, event string, status int) error {
	r.Bucket, r.Key, r.EventsFunc = c.bucket, c.key, c.eventsFunc(c.key, event, "")
	var err error
	if r.VersionID, err = c.query.VersionID(); err != nil {
		return err
	}
	switch at := &c.objectLookup; {
	case at.Err != nil:
		return at.Err
	case at.Done && !at.Info.Identity.IsZero():
		r.VersionID = at.Info.Identity.String()
	}
	i, err := c.s.cfg.Engine.Update(c.ctx, r)
	if c.objectLookup.Done && kind.Is(err, kind.NoSuchVersion) {
		return errReplaced
	}
	if err != nil {
		return err
	}
	c.w.setVersionHeader(i.VersionID)
	c.w.sendEmpty(status)
	return nil
}
