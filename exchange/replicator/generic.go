package replicator

import (
	"bytes"
	"context"
	"crypto/md5" //nolint:gosec // Content-MD5 is one by definition
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"net/url"
	"time"

	"holdfast/bucket/tagging"
	"holdfast/exchange/client"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// headerVersion is the user metadata header that stores the source version ID when an object is
// replicated to a store other than Holdfast.
const headerVersion = "X-Amz-Meta-Holdfast-Version"

// errNotNewest indicates that a version was skipped because the destination receives only the
// newest version of each key.
var errNotNewest = errors.New("a newer version exists")

// replicateCurrentVersion replicates a version to a store that assigns its own version IDs. Such
// stores receive only the newest version of each key.
func (p *Peer) replicateCurrent(ctx context.Context, destBucket string, i *object.Info, version, event string) error {
	if err := p.checkNewest(ctx, i); err != nil {
		return err
	}
	// Check whether the destination already has the version. For example, an earlier multipart
	// upload may have completed even though its response was lost.
	if event == eventExisting || !i.DeleteMarker && (event != eventPut || i.Size > minPartSize) {
		if exists, err := p.syncTagsIfPresent(ctx, destBucket, i); exists || err != nil {
			return err
		}
	}
	if err := p.protectImportSource(ctx, destBucket, i); err != nil {
		return err
	}
	if i.DeleteMarker {
		return closeResponse(p.store.Do(ctx, http.MethodDelete, destBucket, i.Key, nil, nil, nil))
	}
	get := object.GetRequest{Bucket: i.Bucket, Key: i.Key, VersionID: version}
	h := objectHeaders(i)
	send := func() error {
		if i.Size > minPartSize {
			return p.uploadMultipart(ctx, destBucket, i, version, h)
		}
		_, err := p.uploadWithMD5(ctx, destBucket, i.Key, nil, h, get)
		return err
	}
	err := send()
	if i.Tags != "" && client.IsCode(err, "NotImplemented") {
		h.Del("X-Amz-Tagging")
		if err = send(); err == nil {
			return &permanentError{"NotImplemented", "the destination does not support tags; the object was replicated without them"}
		}
	}
	return err
}

// checkNewest returns errNotNewest if the key has a newer version, which is replicated by a
// separate event.
func (p *Peer) checkNewest(ctx context.Context, i *object.Info) error {
	newest, err := p.engine.Stat(ctx, i.Bucket, i.Key, "")
	switch {
	case err != nil && !newest.DeleteMarker && !kind.Is(err, kind.NoSuchKey):
		return err
	case newest.Identity != i.Identity:
		return errNotNewest
	}
	return nil
}

// syncTagsIfPresent updates the tags on the destination's copy of a version and reports whether
// that copy exists. The destination may hold a different version of the key.
func (p *Peer) syncTagsIfPresent(ctx context.Context, destBucket string, i *object.Info) (exists bool, err error) {
	exists, err = p.destinationHasVersion(ctx, destBucket, i)
	if err != nil || !exists || i.DeleteMarker || i.Tags == "" && i.Changed.IsZero() {
		return exists, err
	}
	err = p.putTags(ctx, destBucket, i)
	switch {
	case client.IsCode(err, "NoSuchKey", "NotFound"):
		return false, nil
	case i.Tags == "" && client.IsCode(err, "NotImplemented"): // a store without tag support has no tags to remove
		return true, nil
	}
	return true, err
}

// objectHeaders returns the headers that carry an object's attributes to a non-Holdfast store.
func objectHeaders(i *object.Info) http.Header {
	h, size := http.Header{}, len(headerVersion)+2*len(i.Identity)
	for name, v := range i.Headers {
		h.Set(name, v)
	}
	for name, v := range i.Metadata {
		h.Set("X-Amz-Meta-"+name, v)
		size += len(name) + len(v)
	}
	if size <= object.MaxMetadata {
		h.Set(headerVersion, i.Identity.String())
	}
	if i.Tags != "" {
		h.Set("X-Amz-Tagging", i.Tags)
	}
	return h
}

// destinationHasVersion reports whether the destination already has the version. For a delete
// marker, it reports whether the key is absent from the destination.
//
// Two kinds of destination objects lack headerVersion: the originals of imported objects, and
// copies sent by release 0.2.0. They are compared by size and ETag instead. Such an object is not a
// match if it is older than the version, because its metadata may differ.
func (p *Peer) destinationHasVersion(ctx context.Context, destBucket string, i *object.Info) (bool, error) {
	res, err := p.store.Do(ctx, http.MethodHead, destBucket, i.Key, nil, nil, nil)
	s3Err := new(client.Error)
	switch {
	case client.IsCode(err, "NotFound", "NoSuchKey"):
		return i.DeleteMarker, nil
	case errors.As(err, &s3Err) && (s3Err.Status == http.StatusForbidden || s3Err.Status == http.StatusBadRequest):
		// Either the access key lacks read permission (403), or the object uses SSE-C and so cannot
		// be a replica (400).
		return false, nil
	case err != nil:
		return false, err
	}
	res.Body.Close()
	if id := res.Header.Get(headerVersion); id != "" || i.DeleteMarker {
		return id == i.Identity.String() && !i.DeleteMarker, nil
	}
	at, err := http.ParseTime(res.Header.Get("Last-Modified"))
	return err == nil && i.ExactModified.Sub(at) < maxClockSkew && res.ContentLength == i.Size && res.Header.Get("Etag") == `"`+i.ETag+`"`, nil
}

// maxClockSkew is the largest possible clock difference between two stores. S3 rejects requests
// with a larger skew.
const maxClockSkew = 15 * time.Minute

// maxBufferedSize is the size in bytes of the largest upload that is buffered in memory. Larger
// uploads are read twice: once to compute the MD5 and once to send the data.
const maxBufferedSize = 1 << 20

// uploadWithMD5 uploads data with a Content-MD5 header, which many stores require for buckets with
// Object Lock. It returns the response headers.
func (p *Peer) uploadWithMD5(ctx context.Context, destBucket, key string, query url.Values, h http.Header, get object.GetRequest) (http.Header, error) {
	rd, err := p.engine.Get(ctx, get)
	if err != nil {
		return nil, err
	}
	sum, kept := md5.New(), &bytes.Buffer{} //nolint:gosec // by definition
	into := io.Writer(sum)
	if rd.Length <= maxBufferedSize {
		into = io.MultiWriter(sum, kept)
	}
	_, err = rd.WriteTo(ctx, into)
	rd.Close()
	if kind.Is(err, kind.Corrupt) {
		return nil, &permanentError{"SrcObjectDamaged", err.Error()}
	}
	if err != nil {
		return nil, err
	}
	h = h.Clone()
	if h == nil {
		h = http.Header{}
	}
	h.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum.Sum(nil)))
	if rd.Length <= maxBufferedSize {
		res, err := p.store.PutStream(ctx, destBucket, key, query, h, kept, rd.Length)
		if err != nil {
			return nil, err
		}
		return res.Header, res.Body.Close()
	}
	if rd, err = p.engine.Get(ctx, get); err != nil {
		return nil, err
	}
	defer rd.Close()
	return p.streamUpload(ctx, destBucket, key, query, h, rd)
}

// closeResponse returns err if it is not nil. Otherwise it closes the response body without reading
// it.
func closeResponse(res *http.Response, err error) error {
	if err != nil {
		return err
	}
	return res.Body.Close()
}

func (p *Peer) putTags(ctx context.Context, destBucket string, i *object.Info) error {
	set, err := tagging.ParseHeader(i.Tags)
	if err != nil {
		return err
	}
	_, err = p.store.DoDocument(ctx, http.MethodPut, destBucket, i.Key, url.Values{"tagging": {""}}, []byte(xmlio.Marshal(set)))
	return err
}
