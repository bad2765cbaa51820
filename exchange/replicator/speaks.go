package replicator

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"holdfast/exchange/client"
)

// protocolCacheTTL is how long the result of protocol detection is cached.
const speaksFor = time.Minute

// protocolInfo is the cached result of protocol detection for a destination bucket.
type spoken struct {
	same bool // the bucket is served by Holdfast
	at   time.Time
}

// supportsReplicaProtocol reports whether a destination bucket accepts replicas with their version
// IDs, which only Holdfast does.
func (p *Peer) speaks(ctx context.Context, bucket string) (bool, error) {
	p.mu.Lock()
	known := p.known[bucket]
	p.mu.Unlock()
	if time.Since(known.at) < speaksFor {
		return known.same, nil
	}
	res, err := p.store.Ask(ctx, http.MethodHead, bucket, "", nil, http.Header{headerReplica: {"?"}}, nil)
	// HEAD responses carry no error details, so retry with GET
	if refused := new(client.Error); errors.As(err, &refused) && refused.Code == "" {
		if _, why := p.store.Document(ctx, http.MethodGet, bucket, "", url.Values{"max-keys": {"0"}}, nil); why != nil {
			err = why
		}
	}
	if err != nil {
		return false, fmt.Errorf("destination bucket %s: %w", bucket, err)
	}
	res.Body.Close()
	same := res.Header.Get(headerReplica) != ""
	p.mu.Lock()
	defer p.mu.Unlock()
	p.known[bucket] = spoken{same, time.Now()}
	return same, nil
}

// sendDescriptor sends a version descriptor to a Holdfast destination. It returns the first missing
// part, or 0 if the version is complete.
func (p *Peer) describe(ctx context.Context, bucket, key, text string) (missing int, err error) {
	res, err := p.store.Ask(ctx, http.MethodPut, bucket, key, nil, http.Header{headerReplica: {text}}, nil)
	if err != nil {
		return 0, err
	}
	res.Body.Close()
	return p.lacks(bucket, res.Header)
}

// parseMissingPart returns the first part that a Holdfast destination still needs, or 0 if the
// version is complete. A response without the header means that the destination has been replaced
// by a different kind of store. The cached protocol is then discarded, so that the retry uses plain
// S3.
func (p *Peer) lacks(bucket string, answer http.Header) (missing int, err error) {
	switch text := answer.Get(headerReplica); text {
	case "done":
		return 0, nil
	case "":
		p.mu.Lock()
		delete(p.known, bucket)
		p.mu.Unlock()
		return 0, fmt.Errorf("%w: the target is no longer a Holdfast cluster", client.ErrAway)
	default:
		return strconv.Atoi(text)
	}
}
