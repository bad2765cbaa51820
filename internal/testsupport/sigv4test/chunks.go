// Package sigv4test encodes aws-chunked bodies for tests. It shares no code with the decoder in
// package sigv4.
package sigv4test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// Chain computes chunk signatures, each of which covers the previous one.
type Chain struct {
	key               []byte
	date, scope, last string
}

// NewChain returns a Chain that is seeded with the signature in the request's Authorization header.
func NewChain(r *http.Request, secretKey string) *Chain {
	words := strings.FieldsFunc(r.Header.Get("Authorization"), func(r rune) bool { return r == '=' || r == ',' || r == ' ' })
	_, scope, _ := strings.Cut(words[2], "/")
	c := &Chain{key: []byte("AWS4" + secretKey), date: r.Header.Get("X-Amz-Date"), scope: scope, last: words[len(words)-1]}
	for part := range strings.SplitSeq(scope, "/") {
		c.key = mac(c.key, part)
	}
	return c
}

func mac(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

func hash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

func (c *Chain) sign(kind string, hashes ...string) string {
	text := append([]string{"AWS4-HMAC-SHA256-" + kind, c.date, c.scope, c.last}, hashes...)
	c.last = hex.EncodeToString(mac(c.key, strings.Join(text, "\n")))
	return c.last
}

// EncodeChunks encodes body in chunks of the given size. If chain is nil, the chunks are unsigned.
// For a payload kind without trailers, trailers must be nil.
func EncodeChunks(body string, chain *Chain, size int, trailers map[string]string) string {
	var b strings.Builder
	for more := true; more; {
		data := body[:min(size, len(body))]
		body, more = body[len(data):], data != ""
		fmt.Fprintf(&b, "%x", len(data))
		if chain != nil {
			io.WriteString(&b, ";chunk-signature="+chain.sign("PAYLOAD", hash(""), hash(data)))
		}
		io.WriteString(&b, "\r\n")
		if more {
			io.WriteString(&b, data+"\r\n")
		}
	}
	var signed string
	for _, name := range slices.Sorted(maps.Keys(trailers)) {
		fmt.Fprintf(&b, "%s:%s\r\n", name, trailers[name])
		signed += name + ":" + trailers[name] + "\n"
	}
	if chain != nil && trailers != nil {
		fmt.Fprintf(&b, "x-amz-trailer-signature:%s\r\n", chain.sign("TRAILER", hash(signed)))
	}
	return b.String() + "\r\n"
}
