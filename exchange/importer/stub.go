package importer

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"holdfast/exchange/client"
	"holdfast/identity/policy"
	"holdfast/object"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// maxSwitchCopySize is the maximum size in bytes of an object whose data is copied during the
// switch to this cluster. Copying such a small object is about as fast as reading its metadata. The
// data of larger objects is copied later.
const maxSwitchCopySize = 1 << 20

// buildStub returns an object.Adoption for a version whose data stays at the source for now. The
// objectLock argument specifies whether the bucket has object lock enabled.
func (r *s3Source) buildStub(ctx context.Context, bucket string, v *version, objectLock bool) (*object.Adoption, error) {
	a := &object.Adoption{Key: v.Key, ID: v.ID, Null: v.Null, Modified: v.Modified, ETag: v.ETag, Size: v.Size,
		Origin: &metapb.Origin{Source: r.name, Version: v.Name}}
	h, err := r.headObject(ctx, bucket, v)
	// Treat status 400 as a sign of SSE-C, because HEAD responses carry no error code.
	if client.IsStatus(err, http.StatusBadRequest) {
		a.Origin.Customer = true
		a.Attributes, err = r.attributesWithoutKey(ctx, bucket, v, objectLock)
		return a, err
	}
	if err != nil {
		return nil, err
	}
	err = r.loadAttributes(ctx, bucket, v, h, a)
	a.SSE = seal.SSE{} // encryption is chosen when the data is copied
	return a, err
}

// attributesWithoutKey returns the attributes of an SSE-C object that can be read without the
// customer key.
func (r *s3Source) attributesWithoutKey(ctx context.Context, bucket string, v *version, objectLock bool) (a object.Attributes, err error) {
	tags, err := r.fetchTags(ctx, bucket, v)
	if err != nil && !client.IsCode(err, "NoSuchTagSet") {
		return a, err
	}
	h := http.Header{"X-Amz-Storage-Class": {v.Class}}
	if objectLock {
		if err := r.fetchLockHeaders(ctx, bucket, v, h); err != nil {
			return a, err
		}
	}
	a = parseAttributes(h)
	a.Tags = tags
	return a, nil
}

// fetchLockHeaders fetches the retention and legal hold of a version and sets the equivalent
// headers in h.
func (r *s3Source) fetchLockHeaders(ctx context.Context, bucket string, v *version, h http.Header) error {
	for _, what := range []string{"retention", "legal-hold"} {
		text, err := r.DoDocument(ctx, http.MethodGet, bucket, v.Key, url.Values{what: {""}, "versionId": {v.Name}}, nil)
		if client.IsCode(err, "NoSuchObjectLockConfiguration", "ObjectLockConfigurationNotFoundError", "InvalidRequest") {
			continue // not set on this version
		}
		if err != nil {
			return err
		}
		var answer struct {
			Mode            string
			RetainUntilDate string
			Status          string
		}
		if err := xml.Unmarshal(text, &answer); err != nil {
			return err
		}
		for name, value := range map[string]string{"Mode": answer.Mode, "Retain-Until-Date": answer.RetainUntilDate, "Legal-Hold": answer.Status} {
			if value != "" {
				h.Set("X-Amz-Object-Lock-"+name, value)
			}
		}
	}
	return nil
}

// checkTagAndLockAccess reads a sample object to check that the credentials can read tags and
// locks. The check is needed because stores silently omit both if the permission is missing. It
// returns a warning if tags are unreadable. If locks are unreadable, it returns an error, which
// blocks the import.
func (r *remote) checkTagAndLockAccess(ctx context.Context, bucket string) (warnings []string, err error) {
	if r.s3 == nil {
		return nil, nil
	}
	page, err := r.s3.ListVersions(ctx, bucket, client.VersionsQuery(""))
	if err != nil {
		return nil, err
	}
	n := slices.IndexFunc(page.Versions, func(v client.Version) bool { return !v.Marker })
	if n < 0 {
		return nil, nil
	}
	v := new(newVersion(&page.Versions[n]))
	if _, err := r.s3.fetchTags(ctx, bucket, v); permissionError(err, "") != nil {
		warnings = append(warnings, fmt.Sprintf("object tags: %v", permissionError(err, policy.GetObjectTagging+" or "+policy.GetObjectVersionTagging)))
	}
	lock := objectLockSetting()
	if f, err := r.fetchSetting(ctx, bucket, &lock); err != nil || f.text == nil {
		return warnings, err
	}
	err = r.s3.fetchLockHeaders(ctx, bucket, v, http.Header{})
	if refused := permissionError(err, policy.GetObjectRetention+" or "+policy.GetObjectLegalHold); refused != nil {
		return warnings, fmt.Errorf("reading Object Lock settings: %w", refused)
	}
	if errors.Is(err, client.ErrUnavailable) {
		return warnings, err
	}
	return warnings, nil
}
