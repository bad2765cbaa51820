package replicator

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"holdfast/bucket/versioning"
	"holdfast/cluster/outbox"
	"holdfast/exchange/client"
	"holdfast/internal/kind"
	"holdfast/internal/plaintext"
	"holdfast/object"
)

// protectImportSource returns an error if writing to the destination would destroy data that this
// cluster still needs. That can happen if the destination is also an import source, and the data of
// an imported version has not been copied yet. Only null versions in unversioned buckets are at
// risk.
func (p *Peer) protectImportSource(ctx context.Context, destBucket string, info *object.Info) error {
	null, err := p.engine.Stat(ctx, info.Bucket, info.Key, client.NullVersion)
	if null.DeleteMarker || kind.Is(err, kind.NoSuchVersion) || kind.Is(err, kind.NoSuchKey) {
		return nil
	}
	if err != nil {
		return err
	}
	stub, err := p.engine.LookupRemoteVersion(ctx, info.Bucket, info.Key, null.Identity)
	if stub == nil || err != nil {
		return err
	}
	text, err := p.store.DoDocument(ctx, http.MethodGet, destBucket, "", url.Values{"versioning": {""}}, nil)
	var state struct{ Status versioning.State } // ignore the extra elements that other stores return
	if err == nil && xml.Unmarshal(text, &state) == nil && state.Status == versioning.Enabled {
		return nil
	}
	res, err := p.store.Do(ctx, http.MethodHead, destBucket, info.Key, url.Values{"versionId": {client.NullVersion}}, nil, nil)
	s3Err := new(client.Error)
	switch {
	case err == nil:
		res.Body.Close()
		if res.Header.Get("Etag") != `"`+stub.ETag+`"` || res.Header.Get(headerSourceVersion) == null.Identity.String() {
			return nil // the destination holds a different object, or a replica of the local version
		}
	case !errors.As(err, &s3Err) || errors.Is(err, client.ErrUnavailable):
		return err
	// no such object, or a delete marker
	case s3Err.Status == http.StatusNotFound || s3Err.Status == http.StatusMethodNotAllowed:
		return nil
	}
	return fmt.Errorf("%w: cannot overwrite data that has not been imported yet in unversioned bucket %s; run: mc version enable ALIAS/%s",
		outbox.ErrBucketRejected, destBucket, plaintext.ShellWord(destBucket, "BUCKET"))
}

// classifySourceError makes err permanent if the data of a version cannot be read from its import
// source or converted. That can last for months, and retries would delay the other versions.
func classifySourceError(err error, info *object.Info) error {
	if k := kind.Of(err); info.Away && (k == kind.Corrupt || k == kind.NotImplemented || k == kind.Full) {
		return &permanentError{"SrcObjectNotImported", err.Error()}
	}
	return err
}
