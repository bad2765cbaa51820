package sigv4

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"net/http"
	"sync"
)

// signingKey is the key derived from a secret key for one day, region and service.
type signingKey [sha256.Size]byte

// Format implements fmt.Formatter. It redacts the key for all verbs.
func (signingKey) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte("REDACTED")) }

// deriveKey computes the signing key with four HMACs, as described under "Calculate Signature" in
// the AWS documentation.
func deriveKey(secret, day, region, service string) signingKey {
	k := hmacSHA256([]byte("AWS4"+secret), day)
	k = hmacSHA256(k[:], region)
	k = hmacSHA256(k[:], service)
	return hmacSHA256(k[:], "aws4_request")
}

func hmacSHA256(key []byte, msg string) (out signingKey) {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(msg))
	h.Sum(out[:0])
	return out
}

// keyCacheKey identifies a signing key by its inputs. It includes the secret, so that changing the
// secret invalidates cached keys.
type keyCacheKey struct{ access, secret, day, region string }

// keyCache caches signing keys in two generations, each with up to keyCacheSize entries. When the
// young generation is full, the old generation is discarded. A key is added only after a request
// has been verified, so unauthenticated clients cannot cause evictions.
type keyCache struct {
	mu         sync.RWMutex
	young, old map[keyCacheKey]*signingKey
}

func (c *keyCache) get(id keyCacheKey) *signingKey {
	c.mu.RLock()
	k, young := c.young[id]
	if !young {
		k = c.old[id]
	}
	c.mu.RUnlock()
	if k != nil && !young {
		c.put(id, k)
	}
	return k
}

func (c *keyCache) put(id keyCacheKey, key *signingKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.young) >= keyCacheSize || c.young == nil {
		c.old = c.young
		c.young = make(map[keyCacheKey]*signingKey)
	}
	c.young[id] = key
}

// authenticate verifies the signature of the canonical request.
func (v *Verifier) authenticate(r *http.Request, a *auth, s *scratch, payloadHash string) (Identity, error) {
	return v.verifySignature(r.Context(), a, func(c *Chain) {
		s.buf = appendCanonical(s.buf[:0], r, a, s, payloadHash)
		s.buf = c.sign(s.buf)
	})
}

// verifySignature looks up the secret key, calls sign to compute the expected signature, and
// compares the result with the signature in the request. To avoid timing leaks, every failed
// verification does the same work: one lookup, one key derivation and one HMAC. This holds whether
// or not the key is known or cached.
func (v *Verifier) verifySignature(ctx context.Context, a *auth, sign func(*Chain)) (Identity, error) {
	creds, known, err := v.cfg.Lookup(ctx, a.accessKey)
	if err == nil && known && creds.Session != nil {
		creds, err = creds.Session(ctx, a.token)
	}
	if err != nil {
		return Identity{}, err
	}
	if known = known && creds.SecretKey != ""; !known { // anyone could sign with an empty secret
		creds = Credentials{SecretKey: "an access key that does not exist, as long as a real one"}
	}
	name := keyCacheKey{a.accessKey, creds.SecretKey, a.day, a.region}
	key := v.keys.get(name)
	cached := key != nil
	if !cached {
		k := deriveKey(creds.SecretKey, a.day, a.region, v.cfg.Service)
		key = &k
	}
	c := &Chain{key: key, date: a.dateText, scope: a.scope}
	sign(c)
	ok := subtle.ConstantTimeCompare(c.prev[:], a.signature[:]) == 1
	if !ok || !known {
		if cached {
			_ = deriveKey(creds.SecretKey, a.day, a.region, v.cfg.Service) // take as long as a cache miss
		}
		if !known {
			return Identity{}, unknownKey()
		}
		return Identity{}, signatureMismatch()
	}
	if subtle.ConstantTimeCompare([]byte(creds.SessionToken), []byte(a.token)) != 1 {
		return Identity{}, invalidToken()
	}
	now := v.cfg.Now()
	if !creds.Expires.IsZero() && !now.Before(creds.Expires) {
		return Identity{}, expiredToken()
	}
	if !cached {
		v.keys.put(name, key)
	}
	if w, ok := creds.Who.(AuthObserver); ok {
		w.Authenticated(a.service, a.region, now)
	}
	return Identity{
		AccessKey: a.accessKey, Version: VersionFour, Presigned: a.method == authQuery, Signed: a.date, Region: a.region,
		SignedHeaders: a.signedHeaders, Who: creds.Who, chain: c,
	}, nil
}

// sign computes the signature of a canonical request and stores it in c.prev as the first signature
// of the chain. It overwrites canonical with the "string to sign", and returns the buffer for
// reuse.
func (c *Chain) sign(canonical []byte) []byte {
	sum := sha256.Sum256(canonical)
	b := append(canonical[:0], algorithm...)
	b = append(b, '\n')
	b = append(b, c.date...)
	b = append(b, '\n')
	b = append(b, c.scope...)
	b = append(b, '\n')
	b = hex.AppendEncode(b, sum[:])
	h := hmac.New(sha256.New, c.key[:])
	h.Write(b)
	var raw [sha256.Size]byte
	hex.Encode(c.prev[:], h.Sum(raw[:0]))
	return b
}
