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

// protocolCacheTTL is how long a Peer caches whether a destination supports Holdfast's replication
// protocol.
const protocolCacheTTL = time.Minute

// protocolInfo caches whether a destination bucket supports Holdfast's replication protocol.
type protocolInfo struct {
	isHoldfast bool // the bucket is served by Holdfast
	checked    time.Time
}

// supportsReplicaProtocol reports whether a destination bucket is served by Holdfast, and can
// therefore preserve the version IDs of replicas.
func (p *Peer) supportsReplicaProtocol(ctx context.Context, bucket string) (bool, error) {
	p.mu.Lock()
	known := p.protocolCache[bucket]
	p.mu.Unlock()
	if time.Since(known.checked) < protocolCacheTTL {
		return known.isHoldfast, nil
	}
	res, err := p.store.Do(ctx, http.MethodHead, bucket, "", nil, http.Header{headerReplica: {"?"}}, nil)
	// HEAD responses carry no error details, so retry a rejected request with GET.
	if refused := new(client.Error); errors.As(err, &refused) && refused.Code == "" && refused.Status < http.StatusInternalServerError {
		if _, getErr := p.store.DoDocument(ctx, http.MethodGet, bucket, "", url.Values{"max-keys": {"0"}}, nil); getErr != nil {
			err = getErr
		}
	}
	if err != nil {
		return false, fmt.Errorf("destination bucket %s: %w", bucket, err)
	}
	res.Body.Close()
	isHoldfast := res.Header.Get(headerReplica) != ""
	p.mu.Lock()
	defer p.mu.Unlock()
	p.protocolCache[bucket] = protocolInfo{isHoldfast, time.Now()}
	return isHoldfast, nil
}

// sendDescriptor sends a version descriptor to a Holdfast destination. It returns the number of the
// first part that the destination is missing, or 0 if the version is complete.
func (p *Peer) sendDescriptor(ctx context.Context, bucket, key, descriptor string) (missing int, err error) {
	res, err := p.store.Do(ctx, http.MethodPut, bucket, key, nil, http.Header{headerReplica: {descriptor}}, nil)
	if err != nil {
		return 0, err
	}
	res.Body.Close()
	return p.parseMissingPart(bucket, res.Header)
}

// parseMissingPart returns the number of the first part that a Holdfast destination still needs, or
// 0 if the version is complete. If the response lacks headerReplica, the destination is no longer a
// Holdfast cluster. In that case parseMissingPart clears the cached protocolInfo, so that the next
// attempt uses plain S3.
func (p *Peer) parseMissingPart(bucket string, header http.Header) (missing int, err error) {
	switch text := header.Get(headerReplica); text {
	case "done":
		return 0, nil
	case "":
		p.mu.Lock()
		delete(p.protocolCache, bucket)
		p.mu.Unlock()
		return 0, fmt.Errorf("%w: the target is no longer a Holdfast cluster", client.ErrUnavailable)
	default:
		return strconv.Atoi(text)
	}
}
