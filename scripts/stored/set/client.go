package set

import (
	"bytes"
	"context"
	"crypto/md5" //nolint:gosec // S3 requires MD5
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"holdfast/identity/sigv4"
)

// Request describes a request that a Client signs and sends.
type Request struct {
	As      string            `json:"as"`                // name of the signing identity
	Service string            `json:"service,omitempty"` // defaults to s3
	Method  string            `json:"method"`
	Target  string            `json:"target"` // escaped path and query
	Header  map[string]string `json:"header,omitempty"`
	// CustomerKey adds SSE-C headers to the request. The key comes from the CustomerKey function.
	CustomerKey bool `json:"customer_key,omitempty"`
	// RetiredKey adds the SSE-C key that rotated versions used to have. Together with CustomerKey,
	// it is sent as the source key of a rotation.
	RetiredKey bool   `json:"retired_key,omitempty"`
	Body       string `json:"body,omitempty"`
}

// Response is an HTTP response with its complete body.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// Client sends requests to a server.
type Client struct {
	address    string
	http       *http.Client
	identities map[string]Identity
}

// Client returns a TLS client for address (host:port). It uses the set's identities and trusts only
// the set's CA.
func (s *Set) Client(address string) *Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.CA))
	return &Client{address, &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}, s.Identities}
}

// URL returns the server's endpoint.
func (c *Client) URL() string { return "https://" + c.address }

// Close closes the client's idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// maxReadAttempts is the maximum number of attempts for a read that fails with status 503. Such
// failures can occur during a leader election.
const maxReadAttempts = 5

// Do signs and sends a request.
func (c *Client) Do(ctx context.Context, r Request) (*Response, error) {
	for try := 1; ; try++ {
		resp, err := c.send(ctx, r)
		if err != nil || resp.Status != http.StatusServiceUnavailable || r.Method != http.MethodGet && r.Method != http.MethodHead || try == maxReadAttempts {
			return resp, err
		}
	}
}

func (c *Client) send(ctx context.Context, r Request) (*Response, error) {
	q, err := http.NewRequestWithContext(ctx, r.Method, c.URL()+r.Target, strings.NewReader(r.Body))
	if err != nil {
		return nil, err
	}
	for name, value := range r.Header {
		q.Header.Set(name, value)
	}
	prefix := "X-Amz-"
	if r.CustomerKey {
		setKeyHeaders(q.Header, prefix, CustomerKey())
		prefix = "X-Amz-Copy-Source-"
	}
	if r.RetiredKey {
		setKeyHeaders(q.Header, prefix, bytes.Repeat([]byte("old key."), 4))
	}
	identity, ok := c.identities[r.As]
	if !ok && r.As != Anonymous {
		return nil, fmt.Errorf("unknown identity %q", r.As)
	}
	service := r.Service
	if service == "" {
		service = "s3"
	}
	if ok {
		sum := sha256.Sum256([]byte(r.Body))
		credentials := sigv4.Credentials{AccessKey: identity.AccessKey, SecretKey: identity.SecretKey, SessionToken: identity.Token}
		sigv4.Sign(q, credentials, "us-east-1", service, time.Now(), hex.EncodeToString(sum[:]))
	}
	return c.roundTrip(q)
}

func (c *Client) roundTrip(q *http.Request) (*Response, error) {
	resp, err := c.http.Do(q)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return &Response{resp.StatusCode, resp.Header, body}, err
}

func setKeyHeaders(h http.Header, prefix string, key []byte) {
	sum := md5.Sum(key) //nolint:gosec // S3 requires MD5
	prefix += "Server-Side-Encryption-Customer-"
	h.Set(prefix+"Algorithm", "AES256")
	h.Set(prefix+"Key", base64.StdEncoding.EncodeToString(key))
	h.Set(prefix+"Key-Md5", base64.StdEncoding.EncodeToString(sum[:]))
}

// Fields flattens an XML or JSON response into path=value strings, such as "Contents/Key=a".
// Request IDs are omitted.
func (r *Response) Fields() ([]string, error) {
	switch kind := r.Header.Get("Content-Type"); {
	case len(r.Body) == 0:
		return nil, nil
	case strings.HasPrefix(kind, "application/json"):
		var v any
		d := json.NewDecoder(bytes.NewReader(r.Body))
		d.UseNumber()
		err := d.Decode(&v)
		return appendJSONFields(nil, "", v), err
	case strings.Contains(kind, "xml"):
		return xmlFields(r.Body)
	}
	return []string{"=" + string(r.Body)}, nil
}

func appendJSONFields(fields []string, path string, v any) []string {
	switch v := v.(type) {
	case map[string]any:
		names := make([]string, 0, len(v))
		for name := range v {
			names = append(names, name)
		}
		slices.Sort(names)
		for _, name := range names {
			fields = appendJSONFields(fields, path+"/"+name, v[name])
		}
		return fields
	case []any:
		for _, e := range v {
			fields = appendJSONFields(fields, path, e)
		}
		return fields
	}
	return append(fields, fmt.Sprintf("%s=%v", strings.TrimPrefix(path, "/"), v))
}

func xmlFields(text []byte) (fields []string, err error) {
	var path []string
	var value strings.Builder
	leaf := false
	for d := xml.NewDecoder(bytes.NewReader(text)); ; {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			return fields, nil
		}
		if err != nil {
			return nil, err
		}
		switch token := token.(type) {
		case xml.StartElement:
			path, leaf = append(path, token.Name.Local), true
			value.Reset()
		case xml.CharData:
			value.Write(token)
		case xml.EndElement:
			if name := path[len(path)-1]; leaf && name != "RequestId" && name != "HostId" {
				fields = append(fields, strings.Join(path, "/")+"="+value.String())
			}
			path, leaf = path[:len(path)-1], false
		}
	}
}
