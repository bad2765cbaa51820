package s3

import (
	"net/http"

	"holdfast/api/s3/s3xml"
	"holdfast/bucket/versioning"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// versioningState returns the bucket's versioning state in its API form. Unlike other settings, the
// state is stored in a field of the bucket record rather than in a document, because the metadata
// groups need to read it.
func versioningState(b *object.BucketInfo) versioning.State {
	switch b.Versioning {
	case metapb.Versioning_ENABLED:
		return versioning.Enabled
	case metapb.Versioning_SUSPENDED:
		return versioning.Suspended
	}
	return versioning.Unset
}

func currentVersioning(b *object.BucketInfo) (xmlio.Writable, error) {
	return versioning.Config{State: versioningState(b), NoMFADelete: len(b.Documents[settingNoMFADelete]) > 0}, nil
}

func onPutVersioning(c *call, b *object.BucketInfo, setting xmlio.Writable, change *object.BucketChange) error {
	requested, state := setting.(versioning.Config), metapb.Versioning_SUSPENDED
	// A client that sends x-amz-mfa expects MFA delete to be enforced, unless the request disables
	// it.
	if len(c.r.Header["X-Amz-Mfa"]) > 0 && !requested.NoMFADelete {
		return notImplemented("Versioning with MFA delete (x-amz-mfa)")
	}
	if requested.State == versioning.Enabled {
		state = metapb.Versioning_ENABLED
	}
	change.Documents, change.Versioning = map[string][]byte{settingNoMFADelete: nil}, &state
	if requested.NoMFADelete {
		change.Documents[settingNoMFADelete] = []byte("true")
	}
	if state != metapb.Versioning_ENABLED && len(b.Documents[settingReplication]) > 0 {
		return kind.New(kind.InvalidBucketState, "A replication configuration is present on this bucket, so you cannot change the versioning state. To change the versioning state, first delete the replication configuration.")
	}
	change.IfRevision = b.Revision
	if b.ObjectLock { // the system group also enforces this, in case b is stale
		return requested.State.CheckAllowedWithLock()
	}
	return nil
}

// addDeleteMarkerHeaders adds headers to the error response if info describes a delete marker. If
// the request addressed the marker by version ID, the response is a 405 and also includes the
// marker's creation time.
func (c *call) addDeleteMarkerHeaders(info *object.Info) {
	if !info.DeleteMarker {
		return
	}
	c.errorHeaders = append(c.errorHeaders, headerOverride{"x-amz-delete-marker", "true"})
	if info.VersionID != "" {
		c.errorHeaders = append(c.errorHeaders, headerOverride{"x-amz-version-id", info.VersionID})
	}
	if c.query.has("versionId") {
		c.errorHeaders = append(c.errorHeaders, headerOverride{"Last-Modified", info.Modified.UTC().Format(http.TimeFormat)})
	}
}

// statObject returns the metadata of the version that the request addresses.
func (c *call) statObject() (object.Info, error) {
	version, err := c.versionID()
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

// updateObject modifies the version that the request addresses, and sets the version ID header in
// the response. If the object was looked up during authorization, the update applies only to that
// exact version, because the current or null version may have been replaced in the meantime.
func (c *call) updateObject(r object.UpdateRequest) error {
	r.Bucket, r.Key = c.bucket, c.key
	var err error
	if r.VersionID, err = c.versionID(); err != nil {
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
	c.setVersionHeader(i.VersionID)
	return nil
}

// setVersionHeader sets x-amz-version-id unless id is empty, as it is in unversioned buckets.
func (c *call) setVersionHeader(id string) {
	if id != "" {
		c.w.Header()["x-amz-version-id"] = []string{id}
	}
}

// listVersions lists versions and delete markers, newest first within a key.
func (c *call) listVersions() error {
	req, encode, err := c.parseListVersionsRequest()
	if err != nil {
		return err
	}
	var page object.VersionsPage
	if req.Limit == 0 {
		_, err = c.bucketInfo()
	} else {
		page, err = c.s.cfg.Engine.ListVersions(c.ctx, req)
	}
	if err != nil {
		return err
	}
	doc := s3xml.ListVersions{
		Bucket: c.bucket, Prefix: req.Prefix, Delimiter: req.Delimiter, EncodeKeys: encode,
		KeyMarker: c.query.get("key-marker"), VersionMarker: c.query.get("version-id-marker"),
		MaxKeys: req.Limit, Page: page, Owners: c.displayOwner,
	}
	if doc.Details, err = c.versionDetails(page.Entries); err != nil {
		return err
	}
	c.sendEncoded(http.StatusOK, doc.Encode())
	return nil
}

func (c *call) parseListVersionsRequest() (req object.ListVersionsRequest, encodeKeys bool, err error) {
	q := c.query
	req = object.ListVersionsRequest{Bucket: c.bucket, Prefix: q.get("prefix"), Delimiter: q.get("delimiter"),
		KeyAfter: q.get("key-marker"), VersionAfter: q.get("version-id-marker")}
	switch {
	case req.VersionAfter == "" && q.has("version-id-marker") && req.KeyAfter != "":
		return req, false, invalidArgumentValue("version-id-marker", "", "A version-id marker cannot be empty.")
	case req.VersionAfter != "" && req.KeyAfter == "":
		return req, false, invalidArgumentValue("version-id-marker", req.VersionAfter, "A version-id marker cannot be specified without a key marker.")
	case len(req.VersionAfter) > maxVersionID:
		return req, false, invalidArgumentValue("version-id-marker", req.VersionAfter, "Invalid version id specified")
	}
	// skip all versions under the common prefix
	if after, isPrefix := positionAfterMarker(req.KeyAfter, req.Prefix, req.Delimiter); isPrefix {
		req.KeyAfter, req.VersionAfter, req.AfterPrefix = after, "", true
	}
	if req.Limit, _, err = c.parsePageSize("max-keys", object.MaxListKeys); err != nil {
		return req, false, err
	}
	encodeKeys, err = c.parseEncodingType()
	return req, encodeKeys, err
}
