package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"holdfast/identity/sigv4"
)

const (
	callTimeout = 60 * time.Second // per request
	bodyBuffer  = 256 << 10        // bytes per read of a response body
	wireBuffer  = 128 << 10        // bytes per system call
	maxError    = 4 << 10          // maximum bytes retained from an error response
)

// dialer opens connections to one endpoint.
type dialer struct {
	host, address string
	config        *tls.Config
}

// bufferedConn is a TCP connection that buffers reads, and also buffers writes while its buffering
// field is true. Without a buffer, crypto/tls makes one system call per 16 KiB record.
type bufferedConn struct {
	net.Conn
	in        *bufio.Reader
	out       []byte
	buffering bool
}

func (c *bufferedConn) Read(p []byte) (int, error) { return c.in.Read(p) }

func (c *bufferedConn) Write(p []byte) (int, error) {
	if !c.buffering {
		return c.Conn.Write(p)
	}
	c.out = append(c.out, p...)
	if len(c.out) < wireBuffer {
		return len(p), nil
	}
	return len(p), c.flush()
}

func (c *bufferedConn) flush() error {
	_, err := c.Conn.Write(c.out)
	c.out = c.out[:0]
	return err
}

// conn is an HTTP/1.1 connection that sends one request at a time.
type conn struct {
	t    *target
	wire *bufferedConn
	tls  *tls.Conn
	in   *bufio.Reader
	req  http.Request // input for the signer
	url  url.URL
	head []byte
	buf  []byte
}

// request describes one request. The body is a list of slices, so that large bodies need not be
// copied.
type request struct {
	method, path, query string
	headers             http.Header // included in the signature
	body                [][]byte
	hash                string // x-amz-content-sha256; "" means UNSIGNED-PAYLOAD
	wantStatus          int    // 0 means 200
}

// statusError reports a response with an unexpected status code.
type statusError struct {
	status int
	body   string
}

func (e *statusError) Error() string {
	return fmt.Sprintf("unexpected status %d: %s", e.status, e.body)
}

// dial opens a connection to the next endpoint in round-robin order.
func (t *target) dial() (*conn, error) {
	turn := t.nextDialer.Add(1) - 1
	return t.dialTo(t.dialers[turn%uint64(len(t.dialers))])
}

func (t *target) dialTo(endpoint *dialer) (*conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	var d net.Dialer
	connect := d.DialContext
	if t.dialContext != nil {
		connect = t.dialContext
	}
	raw, err := connect(ctx, "tcp", endpoint.address)
	if err != nil {
		return nil, err
	}
	w := &bufferedConn{Conn: raw, in: bufio.NewReaderSize(raw, wireBuffer)}
	c := &conn{t: t, wire: w, tls: tls.Client(w, endpoint.config), buf: make([]byte, bodyBuffer)}
	if err := c.tls.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err
	}
	c.in = bufio.NewReaderSize(c.tls, 4<<10)
	c.req = http.Request{URL: &c.url, Host: endpoint.host, Header: make(http.Header, 16)}
	return c, nil
}

func (c *conn) close() { c.tls.Close() }

// roundTrip sends a request and streams the response body to sink, which may be nil. It returns the
// Content-Length, or -1 for a chunked body.
func (c *conn) roundTrip(req *request, sink func([]byte) error) (int64, error) {
	if err := c.wire.SetDeadline(time.Now().Add(callTimeout)); err != nil {
		return 0, err
	}
	if err := c.send(req); err != nil {
		if _, answer := c.receive(req, nil); errors.As(answer, new(*statusError)) {
			return 0, answer // The server sent an error response before it closed the connection.
		}
		return 0, err
	}
	return c.receive(req, sink)
}

func (c *conn) send(req *request) error {
	c.req.Method, c.url.Path, c.url.RawQuery = req.method, req.path, req.query
	clear(c.req.Header)
	for name, values := range req.headers {
		c.req.Header[name] = values
	}
	hash := req.hash
	if hash == "" {
		hash = sigv4.UnsignedPayload
	}
	sigv4.Sign(&c.req, c.t.creds, c.t.region, "s3", time.Now(), hash)
	b := append(c.head[:0], req.method...)
	b = append(b, ' ')
	b = append(b, req.path...)
	if req.query != "" {
		b = append(append(b, '?'), req.query...)
	}
	b = append(b, " HTTP/1.1\r\nHost: "...)
	b = append(b, c.req.Host...)
	for name, values := range c.req.Header {
		for _, v := range values {
			b = append(append(append(append(b, "\r\n"...), name...), ": "...), v...)
		}
	}
	length := 0
	for _, piece := range req.body {
		length += len(piece)
	}
	b = append(b, "\r\nContent-Length: "...)
	b = strconv.AppendInt(b, int64(length), 10)
	b = append(b, "\r\n\r\n"...)
	c.head = b
	if length <= 8<<10 { // Send small requests in one TLS record and one system call.
		for _, piece := range req.body {
			b = append(b, piece...)
		}
		c.head = b
		_, err := c.tls.Write(b)
		return err
	}
	c.wire.buffering = true
	defer func() { c.wire.buffering = false }()
	if _, err := c.tls.Write(b); err != nil {
		return err
	}
	for _, piece := range req.body {
		if _, err := c.tls.Write(piece); err != nil {
			return err
		}
	}
	return c.wire.flush()
}

// receive reads the response to a request and checks its status.
func (c *conn) receive(req *request, sink func([]byte) error) (int64, error) {
	status, length, err := c.readHead()
	if err != nil {
		return 0, err
	}
	want := req.wantStatus
	if want == 0 {
		want = http.StatusOK
	}
	if req.method == http.MethodHead || status == http.StatusNoContent {
		if status != want {
			return 0, &statusError{status, "no body"}
		}
		return length, nil
	}
	if status != want {
		e := &statusError{status: status}
		_ = c.readBody(length, func(b []byte) error {
			e.body += string(b[:min(len(b), maxError-len(e.body))])
			return nil
		})
		return 0, e
	}
	return length, c.readBody(length, sink)
}

// readHead reads the status line and headers. It returns the status and the body length, which is
// -1 for a chunked body.
func (c *conn) readHead() (status int, length int64, err error) {
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return 0, 0, err
	}
	if len(line) < 12 || !bytes.HasPrefix(line, []byte("HTTP/1.1 ")) {
		return 0, 0, fmt.Errorf("malformed HTTP/1.1 status line: %q", line)
	}
	if status, err = strconv.Atoi(string(line[9:12])); err != nil {
		return 0, 0, err
	}
	for {
		if line, err = c.in.ReadSlice('\n'); err != nil {
			return 0, 0, err
		}
		line = bytes.TrimSpace(line)
		if len(line) == 0 {
			return status, length, nil
		}
		name, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimSpace(value)
		switch len(name) {
		case len("content-length"):
			if strings.EqualFold(string(name), "content-length") {
				if length, err = strconv.ParseInt(string(value), 10, 64); err != nil {
					return 0, 0, err
				}
			}
		case len("transfer-encoding"):
			if strings.EqualFold(string(name), "transfer-encoding") {
				length = -1
			}
		}
	}
}

// readBody streams a body of the given length to sink. A length of -1 means chunked encoding.
func (c *conn) readBody(length int64, sink func([]byte) error) error {
	if length >= 0 {
		return c.readFixedLength(length, sink)
	}
	for {
		line, err := c.in.ReadSlice('\n')
		if err != nil {
			return err
		}
		size, _, _ := strings.Cut(strings.TrimSpace(string(line)), ";")
		n, err := strconv.ParseInt(size, 16, 64)
		if err != nil {
			return err
		}
		if err := c.readFixedLength(n, sink); err != nil {
			return err
		}
		if line, err = c.in.ReadSlice('\n'); err != nil {
			return err
		}
		if len(bytes.TrimSpace(line)) > 0 {
			return fmt.Errorf("unexpected data after response chunk: %q", line)
		}
		if n == 0 {
			return nil
		}
	}
}

func (c *conn) readFixedLength(length int64, sink func([]byte) error) error {
	for length > 0 {
		n, err := c.in.Read(c.buf[:min(int64(len(c.buf)), length)])
		length -= int64(n)
		if n > 0 && sink != nil {
			if e := sink(c.buf[:n]); e != nil {
				return e
			}
		}
		if err != nil && length > 0 {
			return fmt.Errorf("response body is missing %d bytes: %w", length, err)
		}
	}
	return nil
}
