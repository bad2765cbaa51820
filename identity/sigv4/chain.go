package sigv4

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"hash"
)

// Chain holds the state of a signature chain, in which each signature covers the previous one. The
// state consists of the signing key, the scope and the latest signature.
type Chain struct {
	key         *signingKey
	date, scope string
	prev        [64]byte // hex
}

// String returns only the scope, to avoid revealing the key.
func (c *Chain) String() string { return "signatures for " + c.scope }

// chainSigner computes the successive signatures of a Chain.
type chainSigner struct {
	Chain
	mac          hash.Hash // keyed with the signing key, and reset for each signature
	stringToSign []byte    // reused buffer
}

func newChainSigner(c *Chain) *chainSigner {
	return &chainSigner{Chain: *c, mac: hmac.New(sha256.New, c.key[:]), stringToSign: make([]byte, 0, 512)}
}

// signChunk computes the next signature in the chain for a chunk with the given hash.
func (c *chainSigner) signChunk(sum *[sha256.Size]byte) {
	c.signNext("AWS4-HMAC-SHA256-PAYLOAD", EmptySHA256, sum)
}

// signTrailer computes the next signature in the chain for trailers with the given hash.
func (c *chainSigner) signTrailer(sum *[sha256.Size]byte) {
	c.signNext("AWS4-HMAC-SHA256-TRAILER", "", sum)
}

func (c *chainSigner) signNext(algorithmName, emptyHash string, sum *[sha256.Size]byte) {
	b := append(c.stringToSign[:0], algorithmName...)
	b = append(b, '\n')
	b = append(b, c.date...)
	b = append(b, '\n')
	b = append(b, c.scope...)
	b = append(b, '\n')
	b = append(b, c.prev[:]...)
	b = append(b, '\n')
	if emptyHash != "" {
		b = append(b, emptyHash...)
		b = append(b, '\n')
	}
	b = hex.AppendEncode(b, sum[:])
	c.stringToSign = b
	c.mac.Reset()
	c.mac.Write(b)
	var raw [sha256.Size]byte
	hex.Encode(c.prev[:], c.mac.Sum(raw[:0]))
}
