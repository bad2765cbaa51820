package replicator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"holdfast/internal/kind"
	"holdfast/object"
)

const (
	// maxPartsPerRequest limits the number of parts per request, because their sizes are sent in a
	// header.
	partsAtOnce = 500
	// maxBytesPerRequest limits the size of a request, because proxies may abort long requests. A
	// single larger part is still sent in one request.
	bytesAtOnce = 1 << 30
)

// replicateVersion copies a version to a bucket of the destination store.
func (p *Peer) bring(ctx context.Context, to string, same bool, i *object.Info, version, event string) error {
	if i.Sealed {
		return &never{"SrcObjectNotEligible", "only the client has its key (SSE-C)"}
	}
	if !same {
		return p.bringCurrent(ctx, to, i, version, event)
	}
	if i.DeleteMarker {
		_, err := p.offer(ctx, to, i, 0)
		return err
	}
	rd, err := p.engine.Get(ctx, object.GetRequest{Bucket: i.Bucket, Key: i.Key, VersionID: version, WithParts: true})
	if err != nil {
		return err
	}
	defer rd.Close()
	rd.Bucket, rd.Key = i.Bucket, i.Key
	missing := 1
	if i.Size == 0 || i.Size >= offerSize(event) {
		if missing, err = p.offer(ctx, to, &rd.Info, len(rd.PartList)); missing == 0 || err != nil {
			return err
		}
	}
	if len(rd.PartList) > 0 {
		return p.bringParts(ctx, to, rd, version, missing)
	}
	text, err := object.ReplicaText(&rd.Info, 0, nil)
	if err != nil {
		return err
	}
	answer, err := p.upload(ctx, to, i.Key, nil, http.Header{headerReplica: {text}}, rd)
	if err != nil {
		return err
	}
	if missing, err = p.lacks(to, answer); missing > 0 {
		return errors.New("the target did not store the object")
	}
	return err
}

// replicateMetadata sends the tags and locks of a version without its data. It has no effect if the
// destination does not have the version.
func (p *Peer) bringChanges(ctx context.Context, to string, same bool, i *object.Info, event string) error {
	if !same {
		if err := p.newest(ctx, i); err != nil {
			return err
		}
		_, err := p.tagCopy(ctx, to, i)
		return err
	}
	// Make sure that the offer cannot create the version. No release creates a version from a
	// descriptor with a nonzero size and no data, but it would for an empty object. Use the
	// internal ID, because null version IDs are rejected.
	known := *i
	known.VersionID, known.Size = i.Identity.String(), max(1, i.Size)
	// The change may have come from the destination. On equal timestamps the stricter lock wins, so
	// backdate the change to avoid imposing the local lock there.
	if event == eventExisting {
		known.Changed = known.Changed.Add(-time.Millisecond)
	}
	_, err := p.offer(ctx, to, &known, 0)
	return err
}

// replicateParts sends the parts of an object in batches, starting with the first part that the
// destination is missing. Parts that it already has are not resent after a failure.
func (p *Peer) bringParts(ctx context.Context, to string, whole *object.Reading, version string, missing int) error {
	for missing > 0 {
		if missing > len(whole.PartList) {
			return fmt.Errorf("the target requested part %d of %d", missing, len(whole.PartList))
		}
		first, length, parts := int64(0), int64(0), whole.PartList[missing-1:]
		for _, part := range whole.PartList[:missing-1] {
			first += part.Size
		}
		for n, part := range parts {
			if n > 0 && (n == partsAtOnce || length+part.Size > bytesAtOnce) {
				parts = parts[:n]
				break
			}
			length += part.Size
		}
		next, err := p.bringSome(ctx, to, whole, version, parts, &object.Range{First: first, Last: first + length - 1})
		if err != nil {
			return err
		}
		if next > 0 && next <= missing {
			return fmt.Errorf("the target did not store part %d", missing)
		}
		missing = next
	}
	return nil
}

// sendPartRange sends the parts that make up the byte range r. It returns the first part that the
// destination is still missing, or 0 if the version is complete.
func (p *Peer) bringSome(ctx context.Context, to string, whole *object.Reading, version string, parts []object.PartInfo, r *object.Range) (missing int, err error) {
	text, err := object.ReplicaText(&whole.Info, len(whole.PartList), parts)
	if err != nil {
		return 0, err
	}
	if r.Last < r.First { // all parts are empty
		return p.describe(ctx, to, whole.Key, text)
	}
	rd, err := p.engine.Get(ctx, object.GetRequest{Bucket: whole.Bucket, Key: whole.Key, VersionID: version, Range: r})
	if err != nil {
		return 0, err
	}
	defer rd.Close()
	answer, err := p.upload(ctx, to, whole.Key, nil, http.Header{headerReplica: {text}}, rd)
	if err != nil {
		return 0, err
	}
	return p.lacks(to, answer)
}

// offerVersion sends the descriptor of a version to a Holdfast destination. It returns the first
// part that the destination needs, or 0 if it needs no data.
func (p *Peer) offer(ctx context.Context, to string, i *object.Info, parts int) (missing int, err error) {
	text, err := object.ReplicaText(i, parts, nil)
	if err != nil {
		return 0, err
	}
	return p.describe(ctx, to, i.Key, text)
}

// streamUpload streams the data of rd to the destination and returns the response headers.
func (p *Peer) upload(ctx context.Context, bucket, key string, query url.Values, h http.Header, rd *object.Reading) (http.Header, error) {
	r, w := io.Pipe()
	read := make(chan error, 1)
	go func() {
		_, err := rd.WriteTo(ctx, w)
		w.CloseWithError(err)
		read <- err
	}()
	res, err := p.store.Send(ctx, bucket, key, query, h, r, rd.Length)
	r.Close()
	if here := <-read; kind.Is(here, kind.Damaged) { // wait for the reader, because the caller closes rd next
		err = &never{"SrcObjectDamaged", here.Error()}
	}
	if err != nil {
		return nil, err
	}
	return res.Header, res.Body.Close()
}
