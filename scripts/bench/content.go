package main

import (
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net/http"
	"strconv"

	"holdfast/identity/sigv4"
)

// headLen is the length of the key hash at the start of each object.
const headLen = sha256.Size

// content generates object bodies of a fixed size. Each body consists of a hash of the key,
// followed by pseudorandom bytes that are the same for all objects.
type content struct {
	noise   []byte
	trailer bool // send as aws-chunked with a CRC32C trailer
}

func newContent(size int64, trailer bool) *content {
	c := &content{noise: make([]byte, size), trailer: trailer}
	_, _ = rand.NewChaCha8([32]byte{1}).Read(c.noise)
	return c
}

// body returns the encoded request body for key and its payload hash, and sets the matching headers
// in h.
func (c *content) body(key string, h http.Header) (pieces [][]byte, hash string) {
	head := sha256.Sum256([]byte(key))
	rest := c.noise[headLen:]
	if !c.trailer {
		return [][]byte{head[:], rest}, ""
	}
	size := strconv.Itoa(len(c.noise))
	table := crc32.MakeTable(crc32.Castagnoli)
	sum := crc32.Update(crc32.Checksum(head[:], table), table, rest)
	text := base64.StdEncoding.EncodeToString([]byte{byte(sum >> 24), byte(sum >> 16), byte(sum >> 8), byte(sum)})
	h["X-Amz-Decoded-Content-Length"] = []string{size}
	h["X-Amz-Trailer"] = []string{"x-amz-checksum-crc32c"}
	h["X-Amz-Sdk-Checksum-Algorithm"] = []string{"CRC32C"}
	h["Content-Encoding"] = []string{"aws-chunked"}
	open := append([]byte(strconv.FormatInt(int64(len(c.noise)), 16)+"\r\n"), head[:]...)
	return [][]byte{open, rest, []byte("\r\n0\r\nx-amz-checksum-crc32c:" + text + "\r\n\r\n")}, sigv4.StreamingUnsigned
}

// newVerifier returns a sink that compares a response body with the uploaded content. It compares
// only the key hash unless fullBody is set. The done function returns an error if the body was
// truncated.
func (c *content) newVerifier(key string, fullBody bool) (sink func([]byte) error, done func() error) {
	head := sha256.Sum256([]byte(key))
	at := 0
	sink = func(b []byte) error {
		if at < headLen {
			n := min(len(b), headLen-at)
			if !bytes.Equal(b[:n], head[at:at+n]) {
				return errors.New("body belongs to a different object")
			}
			b, at = b[n:], at+n
		}
		if at+len(b) > len(c.noise) {
			return fmt.Errorf("body is longer than the %d bytes uploaded", len(c.noise))
		}
		if fullBody && !bytes.Equal(b, c.noise[at:at+len(b)]) {
			return errors.New("body differs from the uploaded content")
		}
		at += len(b)
		return nil
	}
	return sink, func() error {
		if at != len(c.noise) {
			return fmt.Errorf("body is truncated: got %d of %d bytes", at, len(c.noise))
		}
		return nil
	}
}

// ssecHeaders returns the SSE-C request headers for key.
func ssecHeaders(key [32]byte) http.Header {
	sum := md5.Sum(key[:])
	return http.Header{
		"X-Amz-Server-Side-Encryption-Customer-Algorithm": {"AES256"},
		"X-Amz-Server-Side-Encryption-Customer-Key":       {base64.StdEncoding.EncodeToString(key[:])},
		"X-Amz-Server-Side-Encryption-Customer-Key-Md5":   {base64.StdEncoding.EncodeToString(sum[:])},
	}
}
