package set

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// ObjectTarget returns the escaped request path of an object, including the optional version ID and
// query parameters.
func ObjectTarget(bucket, key, version string, query ...string) string {
	segments := strings.Split(key, "/")
	for i, s := range segments {
		segments[i] = strings.ReplaceAll(url.QueryEscape(s), "+", "%20")
	}
	if version != "" {
		query = append(query, "versionId="+version)
	}
	target := "/" + bucket + "/" + strings.Join(segments, "/")
	if len(query) > 0 {
		target += "?" + strings.Join(query, "&")
	}
	return target
}

// Check verifies that a server returns all the objects and responses recorded in the set.
func (s *Set) Check(ctx context.Context, c *Client) error {
	var errs []error
	for _, o := range s.Objects {
		errs = append(errs, o.Check(ctx, c))
	}
	for _, a := range s.Answers {
		errs = append(errs, a.check(ctx, c))
	}
	if len(errs) == 0 {
		return errors.New("the set is empty")
	}
	return errors.Join(errs...)
}

// Check downloads the object and verifies its content and headers.
func (o *Object) Check(ctx context.Context, c *Client) error {
	what := fmt.Sprintf("GET %s/%s version %q", o.Bucket, o.Key, o.Version)
	r, err := c.Do(ctx, Request{As: Root, Method: "GET", Target: ObjectTarget(o.Bucket, o.Key, o.Version), CustomerKey: o.CustomerKey})
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	if r.Status != http.StatusOK {
		return fmt.Errorf("%s: status %d: %s", what, r.Status, r.Body)
	}
	if sum := sha256.Sum256(r.Body); len(r.Body) != o.Size || hex.EncodeToString(sum[:]) != o.SHA256 {
		return fmt.Errorf("%s: got %d bytes with SHA-256 %x, want %d bytes with %s", what, len(r.Body), sum, o.Size, o.SHA256)
	}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(o.Header)) {
		if got := r.Header.Get(name); got != o.Header[name] {
			errs = append(errs, fmt.Errorf("%s: header %s is %q, want %q", what, name, got, o.Header[name]))
		}
	}
	return errors.Join(errs...)
}

func (a *RecordedResponse) check(ctx context.Context, c *Client) error {
	what := fmt.Sprintf("%s %s %s as %s", a.Method, a.Target, a.Body, a.As)
	r, err := c.Do(ctx, a.Request)
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	got, err := r.Fields()
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	if r.Status != a.Status {
		return fmt.Errorf("%s: got status %d, want %d: %s", what, r.Status, a.Status, strings.Join(got, ", "))
	}
	var errs []error
	for _, want := range a.Fields { // The fields must appear in order, but new fields may come between them.
		i := slices.Index(got, want)
		if i < 0 {
			errs = append(errs, fmt.Errorf("%s: response field %s is missing or out of order", what, want))
			continue
		}
		got = got[i+1:]
	}
	return errors.Join(errs...)
}

// PutSSEC stores an SSE-C object with generated content, and returns its description. Like an SDK,
// it retries the request after status 503.
func (c *Client) PutSSEC(ctx context.Context, bucket, key string, length int) (*Object, error) {
	content := Content(length)
	put := Request{As: Root, Method: "PUT", Target: ObjectTarget(bucket, key, ""), Body: string(content), CustomerKey: true}
	var last *Response
	err := c.Await(ctx, put, func(r *Response) bool {
		last = r
		return r.Status != http.StatusServiceUnavailable
	})
	if err := responseError(last, err); err != nil {
		return nil, fmt.Errorf("PUT %s/%s: %w", bucket, key, err)
	}
	sum := sha256.Sum256(content)
	return &Object{
		Bucket: bucket, Key: key, CustomerKey: true, Size: length, SHA256: hex.EncodeToString(sum[:]),
		Header: map[string]string{"Etag": last.Header.Get("Etag")},
	}, nil
}

// Finish uploads the missing part and completes the upload. It returns a description of the object
// that should result.
func (u *Upload) Finish(ctx context.Context, c *Client) (*Object, error) {
	query := "uploadId=" + url.QueryEscape(u.ID)
	part := Request{
		As: Root, Method: "PUT", Target: ObjectTarget(u.Bucket, u.Key, "", fmt.Sprintf("partNumber=%d", u.Missing), query),
		Body: string(Content(u.Length)), CustomerKey: u.CustomerKey,
	}
	r, err := c.Do(ctx, part)
	if err := responseError(r, err); err != nil {
		return nil, fmt.Errorf("upload part %d of %s: %w", u.Missing, u.Key, err)
	}
	tags := maps.Clone(u.Parts)
	tags[u.Missing] = r.Header.Get("ETag")
	var b strings.Builder
	for _, n := range slices.Sorted(maps.Keys(tags)) {
		fmt.Fprintf(&b, "<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", n, tags[n])
	}
	r, err = c.Do(ctx, Request{
		As: Root, Method: "POST", Target: ObjectTarget(u.Bucket, u.Key, "", query), CustomerKey: u.CustomerKey,
		Body: "<CompleteMultipartUpload>" + b.String() + "</CompleteMultipartUpload>",
	})
	if err := responseError(r, err); err != nil {
		return nil, fmt.Errorf("complete upload of %s: %w", u.Key, err)
	}
	return &Object{Bucket: u.Bucket, Key: u.Key, CustomerKey: u.CustomerKey, Size: u.Size, SHA256: u.SHA256}, nil
}

// ProtocolLevel returns the active protocol level of the cluster.
func (c *Client) ProtocolLevel(ctx context.Context) (int, error) {
	var upgrade struct {
		Level int `json:"level"`
	}
	err := c.getAdmin(ctx, "upgrade", &upgrade)
	return upgrade.Level, err
}

// responseError returns err if it is not nil. Otherwise it returns an error if the response
// indicates a failure.
func responseError(r *Response, err error) error {
	// CompleteMultipartUpload can fail with status 200.
	if err == nil && (r.Status != http.StatusOK || strings.Contains(string(r.Body), "<Error>")) {
		err = fmt.Errorf("status %d: %s", r.Status, r.Body)
	}
	return err
}
