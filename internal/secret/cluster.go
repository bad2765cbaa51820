package secret

import (
	"bytes"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"holdfast/internal/keyfile"
)

// Size is the length of a cluster secret in bytes.
const Size = 32

// minDistinct is the minimum number of distinct byte values in a secret. It rules out hand-written
// secrets such as "AAAA…". The chance that 32 random bytes fail this check is 1 in 10^30.
const minDistinct = 8

// ErrInvalid is returned for text that is not a cluster secret.
var ErrInvalid = errors.New("secret: invalid cluster secret: must be 32 random bytes in base64 (44 characters); run \"holdfast secret new\" to generate a secret")

// Cluster is the secret that all nodes of a cluster share.
type Cluster struct{ redactedBytes }

// Parse decodes a secret from base64. It tolerates surrounding quotes, the URL-safe alphabet and
// missing padding. Errors never include the text.
func Parse(text string) (Cluster, error) {
	text = strings.Trim(strings.TrimSpace(text), `"'`)
	if raw, err := hex.DecodeString(text); err == nil && len(raw) == Size {
		return Cluster{}, fmt.Errorf("%w (got hexadecimal instead of base64)", ErrInvalid)
	}
	text = strings.NewReplacer("-", "+", "_", "/").Replace(text)
	if len(text) == base64.RawStdEncoding.EncodedLen(Size) {
		text += "="
	}
	if len(text) != base64.StdEncoding.EncodedLen(Size) {
		return Cluster{}, ErrInvalid
	}
	b, err := base64.StdEncoding.Strict().DecodeString(text)
	if err != nil || len(b) != Size {
		return Cluster{}, ErrInvalid
	}
	seen := map[byte]bool{}
	for _, x := range b {
		seen[x] = true
	}
	if len(seen) < minDistinct {
		return Cluster{}, fmt.Errorf("%w (got too few distinct byte values)", ErrInvalid)
	}
	return Cluster{newRedactedBytes(b)}, nil
}

// Load reads a cluster secret from a file.
func Load(path string) (Cluster, error) {
	b, err := keyfile.Read(path)
	if err != nil {
		return Cluster{}, fmt.Errorf("secret: read cluster secret: %w", err)
	}
	defer clear(b)
	c, err := Parse(string(bytes.TrimSpace(b)))
	if err != nil {
		return Cluster{}, fmt.Errorf("%w (in %s)", err, path)
	}
	return c, nil
}

// LoadOrCreate reads the cluster secret from path. If the file does not exist, it generates a
// secret from rand and saves it. The created result reports whether this call created the file.
func LoadOrCreate(path string, rand io.Reader) (c Cluster, created bool, err error) {
	c, err = Load(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return c, false, err
	}
	raw := make([]byte, Size)
	defer clear(raw)
	if _, err := io.ReadFull(rand, raw); err != nil {
		return Cluster{}, false, fmt.Errorf("secret: read random bytes: %w", err)
	}
	text := base64.StdEncoding.EncodeToString(raw)
	if _, err := Parse(text); err != nil {
		return Cluster{}, false, fmt.Errorf("secret: random source is unusable: %w", err)
	}
	err = keyfile.Create(path, []byte(text+"\n"), keyfile.Private)
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return Cluster{}, false, fmt.Errorf("secret: write cluster secret: %w", err)
	}
	created = err == nil // If the file exists, another process created it first, and its secret is used.
	c, err = Load(path)
	return c, created && err == nil, err
}

// Reveal returns the secret in the form that Parse accepts. Use it only to write the secret to a
// file that the operator will store securely.
func (c Cluster) Reveal() string { return base64.StdEncoding.EncodeToString(c.bytes()) }

// IsZero reports whether the secret is unset.
func (c Cluster) IsZero() bool { return len(c.bytes()) == 0 }

// Derive returns an n-byte key for the given purpose, such as "gossip". It uses HKDF-SHA256. The
// info string consists of a fixed prefix and the purpose, so different purposes never share a key.
func (c Cluster) Derive(purpose string, n int) ([]byte, error) {
	if c.IsZero() {
		return nil, errors.New("secret: no cluster secret")
	}
	out, err := hkdf.Key(sha256.New, c.bytes(), nil, "holdfast/cluster/v1/"+purpose, n)
	if err != nil {
		return nil, fmt.Errorf("secret: derive %s: %w", purpose, err)
	}
	return out, nil
}
