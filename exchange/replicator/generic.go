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

// headerSourceVersion is a user metadata header that holds the original version ID. It is set on
// objects that are replicated to a store other than Holdfast.
const headerSourceVersion = "X-Amz-Meta-Holdfast-Version"

// errNotNewest indicates that a version was skipped because the destination receives only the
// newest version of each key.
var errNotNewest = errors.New("a newer version exists")

// replicateCurrentVersion replicates a version to a store that assigns its own version IDs. Such
// stores receive only the newest version of each key.
func (p *Peer) replicateCurrentVersion(ctx context.Context, destBucket string, info *object.Info, version, event string) error {
	if err := p.checkNewest(ctx, info); err != nil {
		return err
	}
	// Check whether the destination already has the version. For example, an earlier multipart
	// upload may have completed even though its response was lost.
	if event == eventExisting || !info.DeleteMarker && (event != eventPut || info.Size > minPartSize) {
		if exists, err := p.syncTagsIfPresent(ctx, destBucket, info); exists || err != nil {
			return err
		}
	}
	if err := p.protectImportSource(ctx, destBucket, info); err != nil {
		return err
	}
	if info.DeleteMarker {
		return closeResponse(p.store.Do(ctx, http.MethodDelete, destBucket, info.Key, nil, nil, nil))
	}
	get := object.GetRequest{Bucket: info.Bucket, Key: info.Key, VersionID: version}
	h := objectHeaders(info)
	if err := p.requestEncryption(ctx, destBucket, info, h); err != nil {
		return err
	}
	send := func() error {
		if info.Size > minPartSize {
			return p.uploadMultipart(ctx, destBucket, info, version, h)
		}
		_, err := p.uploadWithMD5(ctx, destBucket, info.Key, nil, h, get)
		return err
	}
	err := send()
	if info.Tags != "" && client.IsCode(err, "NotImplemented") {
		h.Del("X-Amz-Tagging")
		if err = send(); err == nil {
			return &permanentError{"NotImplemented", "the destination does not support tags; the object was replicated without them"}
		}
	}
	return err
}

// requestEncryption adds the header for SSE-S3 to h if the version is encrypted. It omits the header
// if the destination bucket has a default encryption, which the header would override. A store that
// cannot encrypt rejects the upload, and the version is marked FAILED.
func (p *Peer) requestEncryption(ctx context.Context, destBucket string, info *object.Info, h http.Header) error {
	if info.SSE.Method.Header() == "" {
		return nil
	}
	doc, err := p.store.DoDocument(ctx, http.MethodGet, destBucket, "", url.Values{"encryption": {""}}, nil)
	if errors.Is(err, client.ErrUnavailable) {
		return err
	}
	if err != nil || !bytes.Contains(doc, []byte("<SSEAlgorithm>")) {
		h.Set("X-Amz-Server-Side-Encryption", "AES256")
	}
	return nil
}

// checkNewest returns errNotNewest if the key has a version newer than info. A separate event
// replicates that newer version.
func (p *Peer) checkNewest(ctx context.Context, info *object.Info) error {
	newest, err := p.engine.Stat(ctx, info.Bucket, info.Key, "")
	switch {
	case err != nil && !newest.DeleteMarker && !kind.Is(err, kind.NoSuchKey):
		return err
	case newest.Identity != info.Identity:
		return errNotNewest
	}
	return nil
}

// syncTagsIfPresent updates the tags on the destination's copy of a version and reports whether
// that copy exists. The destination may hold a different version of the key.
func (p *Peer) syncTagsIfPresent(ctx context.Context, destBucket string, info *object.Info) (exists bool, err error) {
	exists, err = p.destinationHasVersion(ctx, destBucket, info)
	if err != nil || !exists || info.DeleteMarker || info.Tags == "" && info.Changed.IsZero() {
		return exists, err
	}
	err = p.putTags(ctx, destBucket, info)
	switch {
	case client.IsCode(err, "NoSuchKey", "NotFound"):
		return false, nil
	case info.Tags == "" && client.IsCode(err, "NotImplemented"): // a store without tag support has no tags to remove
		return true, nil
	}
	return true, err
}

// objectHeaders returns the headers that carry an object's attributes to a non-Holdfast store.
func objectHeaders(info *object.Info) http.Header {
	h, size := http.Header{}, len(headerSourceVersion)+2*len(info.Identity)
	for name, v := range info.Headers {
		h.Set(name, v)
	}
	for name, v := range info.Metadata {
		h.Set("X-Amz-Meta-"+name, v)
		size += len(name) + len(v)
	}
	if size <= object.MaxMetadata {
		h.Set(headerSourceVersion, info.Identity.String())
	}
	if info.Tags != "" {
		h.Set("X-Amz-Tagging", info.Tags)
	}
	return h
}

// destinationHasVersion reports whether the destination already has the version. For a delete
// marker, it reports whether the key is absent from the destination.
//
// An object at the destination lacks headerSourceVersion if this cluster imported it from there, or
// if release 0.2.0 sent it. Such an object is compared by size and ETag instead. It must also be at
// least as recent as the version, because an older object may have different metadata.
func (p *Peer) destinationHasVersion(ctx context.Context, destBucket string, info *object.Info) (bool, error) {
	res, err := p.store.Do(ctx, http.MethodHead, destBucket, info.Key, nil, nil, nil)
	s3Err := new(client.Error)
	switch {
	case client.IsCode(err, "NotFound", "NoSuchKey"):
		return info.DeleteMarker, nil
	case errors.As(err, &s3Err) && (s3Err.Status == http.StatusForbidden || s3Err.Status == http.StatusBadRequest):
		// Either the access key lacks read permission (403), or the object uses SSE-C and so cannot
		// be a replica (400).
		return false, nil
	case err != nil:
		return false, err
	}
	res.Body.Close()
	if id := res.Header.Get(headerSourceVersion); id != "" || info.DeleteMarker {
		return id == info.Identity.String() && !info.DeleteMarker, nil
	}
	at, err := http.ParseTime(res.Header.Get("Last-Modified"))
	return err == nil && info.ExactModified.Sub(at) < maxClockSkew && res.ContentLength == info.Size && res.Header.Get("Etag") == `"`+info.ETag+`"`, nil
}

// maxClockSkew is the largest possible clock difference between two stores. S3 rejects requests
// with a larger skew.
const maxClockSkew = 15 * time.Minute

// maxBufferedSize is the maximum size in bytes of an upload that is buffered in memory. The data of
// a larger upload is read twice, first to compute its MD5 digest and then to send it.
const maxBufferedSize = 1 << 20

// uploadWithMD5 uploads data with a Content-MD5 header, which many stores require for buckets with
// Object Lock. It returns the response headers.
func (p *Peer) uploadWithMD5(ctx context.Context, destBucket, key string, query url.Values, header http.Header, source object.GetRequest) (http.Header, error) {
	rd, err := p.engine.Get(ctx, source)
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
	header = header.Clone()
	if header == nil {
		header = http.Header{}
	}
	header.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum.Sum(nil)))
	if rd.Length <= maxBufferedSize {
		res, err := p.store.PutStream(ctx, destBucket, key, query, header, kept, rd.Length)
		if err != nil {
			return nil, err
		}
		return res.Header, res.Body.Close()
	}
	if rd, err = p.engine.Get(ctx, source); err != nil {
		return nil, err
	}
	defer rd.Close()
	return p.streamUpload(ctx, destBucket, key, query, header, rd)
}

// closeResponse closes the response body without reading it. If err is not nil, it only returns
// err.
func closeResponse(res *http.Response, err error) error {
	if err != nil {
		return err
	}
	return res.Body.Close()
}

func (p *Peer) putTags(ctx context.Context, destBucket string, info *object.Info) error {
	set, err := tagging.ParseHeader(info.Tags)
	if err != nil {
		return err
	}
	_, err = p.store.DoDocument(ctx, http.MethodPut, destBucket, info.Key, url.Values{"tagging": {""}}, []byte(xmlio.Marshal(set)))
	return err
}
