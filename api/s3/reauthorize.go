package s3

import (
	"io"
	"strings"
	"time"

	"holdfast/api/s3/authz"
	"holdfast/identity/access"
	"holdfast/internal/kind"
)

// A request is authorized before its body is read, but the client may take hours to send the body.
// The request is therefore authorized again when the body is complete, using the current
// permissions, access keys and bucket settings.

const (
	// defaultDecisionAge is how long an authorization decision stays valid while the body is being
	// received.
	defaultDecisionAge = time.Second
	// defaultDocumentTime is the time limit for receiving a buffered request body or the fields of
	// a form. It is long enough to receive 2 MB at 35 KB/s.
	defaultDocumentTime = time.Minute
)

// onBodyReceived must be called when the whole body has been read. It authorizes the request again
// if the previous decision has expired.
func (c *call) onBodyReceived() error {
	// The client has finished sending, so the request must no longer be aborted for being slow.
	if c.body.large {
		c.s.largeBodies.Remove(&c.body)
	}
	if c.body.reserved > 0 {
		c.s.senders.Remove(&c.body)
	}
	if time.Since(c.authorizedAt) < c.s.cfg.decisionAge {
		return nil
	}
	if err := c.refreshIdentity(); err != nil {
		return err
	}
	c.authorizedAt = time.Now()
	c.cachedBucket, c.objectLookup, c.sourceLookup = nil, authz.Lookup{}, authz.Lookup{}
	return c.authorize()
}

// refreshIdentity looks up the caller's credentials again. As on AWS, a session that expires while
// the request is in progress does not cause the request to fail.
func (c *call) refreshIdentity() error {
	previous, _ := c.identity.Who.(*access.Identity)
	// Skip the lookup if the caller is anonymous or its session has expired normally.
	if c.identity.Anonymous || previous != nil && !previous.Ends.IsZero() && !c.s.cfg.Now().Before(previous.Ends) {
		return nil
	}
	find := c.s.cfg.Credentials
	if c.sourceCluster != nil {
		find = c.s.cfg.Sources.LookupSource
	}
	found, known, err := find(c.ctx, c.identity.AccessKey)
	if err == nil && known && found.Session != nil {
		found, err = found.Session(c.ctx, c.sessionToken())
	}
	if err != nil {
		return err
	}
	source, isSource := found.Who.(*access.Source)
	if is, ok := found.Who.(*access.Identity); ok && is != nil && previous != nil && !previous.SameSecret(is) {
		known = false
	}
	if !known || found.SecretKey == "" || isSource != (c.sourceCluster != nil) {
		return kind.New(kind.AccessDenied, "The access key was deleted or deactivated, or its secret changed, while the request was in progress.")
	}
	c.identity.Who, c.sourceCluster = found.Who, source
	return nil
}

// sessionToken returns the request's session token from a form field, the query or a header.
func (c *call) sessionToken() string {
	if c.formToken != "" {
		return c.formToken
	}
	const name = "X-Amz-Security-Token"
	for _, p := range c.query {
		if strings.EqualFold(p.Name, name) {
			return p.Value
		}
	}
	return c.header(name)
}

// reauthReader wraps an upload body. It withholds the end of the body unless the request is still
// authorized.
type reauthReader struct {
	io.Reader
	c         *call
	remaining int64
}

func (r *reauthReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if r.remaining -= int64(n); n > 0 && r.remaining == 0 {
		if refused := r.c.onBodyReceived(); refused != nil {
			return 0, refused
		}
	}
	return n, err
}

// openContent is like openBody, but for object data that is streamed to storage. The returned
// reader checks authorization again at the end of the body.
func (c *call) openContent() (io.Reader, int64, func() map[string]string, error) {
	body, size, trailers, err := c.openBody()
	if err == nil && size == 0 { // an empty body is already complete
		err = c.onBodyReceived()
	}
	c.content = reauthReader{body, c, size}
	return &c.content, size, trailers, err
}

// requestTime returns the time used to evaluate policies. It is fixed on the first call.
func (c *call) requestTime() time.Time {
	if c.policyTime.IsZero() {
		c.policyTime = c.s.cfg.Now()
	}
	return c.policyTime
}
