package history

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/minio/minio-go/v7/pkg/encrypt"
)

const (
	rotationClients = 6
	// sealedSlots is the number of SSE-C objects in use. Odd slots are in the unversioned bucket.
	sealedSlots       = 2
	unversionedSuffix = "-unversioned"
	// customerKeys is the number of SSE-C keys. With three keys, a rotation can find the object under
	// its old key, its new key or neither.
	customerKeys = 3
	// unknownOutcomeCost is the number of uses that a write with an unknown outcome counts as. Such
	// a write cannot be pruned, so the clients must soon switch to a new object.
	unknownOutcomeCost = maxOpsPerKey / 3
)

// acquireSealedObject adds uses to a slot, and returns the bucket and name of the slot's object.
// After maxOpsPerKey uses, the slot gets a new object.
func (r *Recorder) acquireSealedObject(slot, uses int) (bucket, name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sealedUses[slot] += uses
	if bucket = r.cfg.Bucket; slot%2 == 1 {
		bucket += unversionedSuffix
	}
	return bucket, fmt.Sprintf("sealed%d/%d", slot, r.sealedUses[slot]/maxOpsPerKey)
}

// runSealedOperation performs one random operation on an SSE-C object and records it in the history.
func (c *client) runSealedOperation(ctx context.Context) {
	kinds := [...]sealedKind{
		sealedPut, sealedPut, sealedGet, sealedGet, sealedGet, sealedGet, sealedRotate, sealedRotate, sealedRotate, sealedRotate,
		sealedCopy, sealedCopy, sealedCopy, sealedCopy, sealedTag, sealedDelete,
	}
	op := sealedInput{kind: kinds[c.rand.IntN(len(kinds))], from: byte(c.rand.IntN(customerKeys)), to: byte(c.rand.IntN(customerKeys))}
	if op.kind == sealedPut {
		op.value = c.values.Add(1)
	}
	slot := c.rand.IntN(sealedSlots)
	bucket, name := c.acquireSealedObject(slot, 1)
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	call := c.history.now()
	status, body, err := c.sendSealedRequest(ctx, bucket, name, op)
	var out output
	switch {
	// A slow copy can report an error after it has sent status 200.
	case err != nil, status >= http.StatusInternalServerError, status == http.StatusOK && bytes.Contains(body, []byte("<Error>")):
		out.unknown = true
		c.acquireSealedObject(slot, unknownOutcomeCost)
	case status == http.StatusNotFound, status == http.StatusMethodNotAllowed:
		out.failed = true
	case status == http.StatusForbidden && bytes.Contains(body, []byte("correct secret key")):
		out.wrongKey = true
	case status >= http.StatusBadRequest: // a conflict; the request was not applied
		return
	case op.kind == sealedGet:
		_, _ = fmt.Sscanf(string(body), "%010d", &out.value) // the model rejects the value 0
	}
	c.history.add(c.number, input{key: name, kind: sealed, sealed: op}, out, call)
}

// sendSealedRequest performs op through a random node. It presigns the request, because the S3
// client has no call for key rotation.
func (c *client) sendSealedRequest(ctx context.Context, bucket, name string, op sealedInput) (status int, body []byte, err error) {
	method, query, header := http.MethodPut, url.Values{}, http.Header{}
	switch op.kind {
	case sealedPut:
		body = c.newBody(op.value)
		customerKey(op.to).Marshal(header)
	case sealedGet:
		method = http.MethodGet
		customerKey(op.from).Marshal(header)
	case sealedRotate:
		query.Set("encryption", "")
	case sealedCopy:
		header.Set("X-Amz-Copy-Source", bucket+"/"+name)
		header.Set("X-Amz-Metadata-Directive", "REPLACE")
		// A copy that changes the checksum algorithm rewrites the data instead of sharing it.
		header.Set("X-Amz-Checksum-Algorithm", [...]string{"CRC64NVME", "CRC64NVME", "CRC32"}[c.rand.IntN(3)])
	case sealedTag:
		method = http.MethodDelete
		query.Set("tagging", "")
	case sealedDelete:
		method = http.MethodDelete
	}
	if op.kind == sealedRotate || op.kind == sealedCopy {
		encrypt.SSECopy(customerKey(op.from)).Marshal(header)
		customerKey(op.to).Marshal(header)
	}
	front := c.cfg.Fronts.RandomRunning(c.rand)
	u, err := front.Core().PresignHeader(ctx, method, bucket, name, time.Minute, query, header)
	if err != nil {
		return 0, nil, err
	}
	req, err := http.NewRequestWithContext(ctx, method, u.String(), bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	req.Header = header
	res, err := front.HTTPClient().Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer res.Body.Close()
	body, err = io.ReadAll(res.Body)
	return res.StatusCode, body, err
}

// customerKey returns the SSE-C key with the given number.
func customerKey(n byte) encrypt.ServerSide {
	key, _ := encrypt.NewSSEC(bytes.Repeat([]byte{'a' + n}, 32)) // fails only for another length
	return key
}
