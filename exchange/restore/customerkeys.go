package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"holdfast/bucket/customerkey"
	"holdfast/bucket/encryption"
	"holdfast/exchange/client"
	"holdfast/seal"
)

// errKeyRejected reports that a version can be read, but that no key can be used for its copy.
var errKeyRejected = errors.New("the bucket does not accept the object's SSE-C key for writes; also provide an active key, and make sure that the bucket allows SSE-C")

// writeKeys holds the bucket's restrictions on the SSE-C keys of a restore.
type writeKeys struct {
	rejected map[*seal.CustomerKey]bool // keys that can only be used for reading
	// substitute encrypts the copies of versions whose own key is rejected. It is the first active
	// registered key, or nil if there is none.
	substitute     *seal.CustomerKey
	substituteName string
}

// forCopy returns the key for the copy of a version that key opens.
func (w *writeKeys) forCopy(key *seal.CustomerKey) (*seal.CustomerKey, error) {
	switch {
	case !w.rejected[key]:
		return key, nil
	case w.substitute == nil:
		return nil, errKeyRejected
	}
	return w.substitute, nil
}

// loadWriteKeys determines which keys the bucket accepts for writes, so that a dry run reaches the
// same result as the restore.
func (r *restorer) loadWriteKeys(ctx context.Context) error {
	if len(r.cfg.CustomerKeys) == 0 || !r.cfg.Nodes[0].Secure() {
		return nil
	}
	doc, err := r.readOptional(ctx, url.Values{"encryption": {""}}, nil)
	if err != nil {
		return fmt.Errorf("reading the encryption settings of bucket %s: %w", r.cfg.Bucket, err)
	}
	config, err := encryption.Parse(string(doc))
	blocked := err == nil && config.BlocksSSEC(false)
	r.keys.rejected = map[*seal.CustomerKey]bool{}
	for _, key := range r.cfg.CustomerKeys {
		doc, err := r.readOptional(ctx, url.Values{"customer-key-versions": {""}, "prefix": {r.cfg.Prefix}, "max-keys": {"1"}}, key)
		if err != nil {
			return fmt.Errorf("reading the registered keys of bucket %s: %w", r.cfg.Bucket, err)
		}
		var page customerkey.UsagePage
		_ = json.Unmarshal(doc, &page) // without a registry, every key is accepted
		r.keys.rejected[key] = blocked || page.Registry.CheckWrite(page.KeyName) != nil
		if !r.keys.rejected[key] && page.KeyName != "" && r.keys.substitute == nil {
			r.keys.substitute, r.keys.substituteName = key, page.KeyName
		}
	}
	return nil
}

// readOptional reads a sub-resource of the bucket. It returns nil if the server rejects the
// request, because an older release or a restricted user can still restore objects.
func (r *restorer) readOptional(ctx context.Context, query url.Values, key *seal.CustomerKey) (doc []byte, err error) {
	err = r.withFailover(ctx, func(c *client.Client) error {
		h := http.Header{}
		if err := setCustomerKeyHeaders(c, key, h, headerSSE); err != nil {
			return err
		}
		res, err := c.Do(ctx, http.MethodGet, r.cfg.Bucket, "", query, h, nil)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		doc, err = io.ReadAll(io.LimitReader(res.Body, client.MaxDocumentSize))
		return err
	})
	if rejected := new(client.Error); errors.As(err, &rejected) && !errors.Is(err, client.ErrUnavailable) {
		return nil, nil
	}
	return doc, err
}
