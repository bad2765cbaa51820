package miniodisk

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/crypto/chacha20"

	"holdfast/internal/secret"
	"holdfast/seal"
)

const (
	sealAlgorithm = "DAREv2-HMAC-SHA256"
	etagDigits    = 32
	// The lengths of the fields of a wrapped data key.
	wrappedKeySize, wrappedIVSize, wrappedNonceSize = 48, 16, 12
)

// MasterKey is the value of MINIO_KMS_SECRET_KEY. It prints as REDACTED.
type MasterKey struct {
	name string
	key  secret.Text
}

// ParseMasterKey parses a master key of the form NAME:BASE64.
func ParseMasterKey(text string) (*MasterKey, error) {
	name, encoded, _ := strings.Cut(strings.TrimSpace(text), ":")
	key, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(key) != seal.KeySize {
		return nil, errors.New("miniodisk: the master key must have the form NAME:BASE64, with a key of 32 bytes")
	}
	return &MasterKey{name: name, key: secret.NewText(string(key))}, nil
}

// Name returns the ID by which SSE-KMS requests select the key.
func (m *MasterKey) Name() string { return m.name }

// Format prints REDACTED for every verb.
func (MasterKey) Format(s fmt.State, _ rune) { _, _ = io.WriteString(s, secret.Redacted) }

func deriveKey(key []byte, message string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(message))
	return mac.Sum(nil)
}

// unwrap decrypts a data key. The receiver may be nil.
func (m *MasterKey) unwrap(keyID string, wrapped []byte, context map[string]string) ([]byte, error) {
	fail := func(reason string) ([]byte, error) {
		return nil, fmt.Errorf("%w: encrypted with the master key %.80q, but %s (keys in KES or another key service are not supported)",
			ErrUnsupported, keyID, reason)
	}
	if m == nil {
		return fail("MINIO_KMS_SECRET_KEY is not set")
	}
	var w struct {
		AEAD             string
		Bytes, IV, Nonce []byte
	}
	if len(wrapped) == wrappedKeySize+wrappedIVSize+wrappedNonceSize {
		w.Bytes, w.IV, w.Nonce = wrapped[:wrappedKeySize], wrapped[wrappedKeySize:][:wrappedIVSize], wrapped[wrappedKeySize+wrappedIVSize:]
	} else if json.Unmarshal(wrapped, &w) != nil || len(w.Bytes) != wrappedKeySize || len(w.IV) != wrappedIVSize || len(w.Nonce) != wrappedNonceSize {
		return fail("the data key has an unknown format")
	}
	key, cipherID := []byte(m.key.Reveal()), byte(cipherAES)
	switch w.AEAD {
	case "", "AES-256-GCM-HMAC-SHA-256":
		key = deriveKey(key, string(w.IV))
	case "ChaCha20Poly1305":
		key, _ = chacha20.HChaCha20(key, w.IV) // both lengths have been checked
		cipherID = cipherChaCha
	default:
		return fail(fmt.Sprintf("the data key has the unknown cipher %.40q", w.AEAD))
	}
	aead, err := newAEAD(cipherID, key)
	if err != nil {
		return nil, err
	}
	dataKey, err := aead.Open(nil, w.Nonce, w.Bytes, marshalContext(context))
	if err != nil {
		return fail("MINIO_KMS_SECRET_KEY does not decrypt it")
	}
	return dataKey, nil
}

// marshalContext encodes a key's context like package json, except for backspace and form feed.
func marshalContext(context map[string]string) []byte {
	text, _ := json.Marshal(context) // cannot fail for strings
	if !strings.Contains(string(text), `\`) {
		return text
	}
	return []byte(strings.NewReplacer(`\\`, `\\`, `\b`, `\u0008`, `\f`, `\u000c`).Replace(string(text)))
}

var sealedKeyEntries = []struct {
	name, label string
	encryption  Encryption
}{{ssePrefix + "sealed-key", "SSE-C", SSEC}, {ssePrefix + "s3-sealed-key", "SSE-S3", SSES3}, {ssePrefix + "kms-sealed-key", "SSE-KMS", SSEKMS}}

// setEncryption sets the method and the keys, and also the ETag and the checksum, which they
// encrypt.
func (v *Version) setEncryption(meta metadata, master *MasterKey) error {
	var label string
	for _, e := range sealedKeyEntries {
		if meta.has(e.name) {
			v.Encryption, v.SealedKey, label = e.encryption, meta.binary(e.name), e.label
			break
		}
	}
	checksum := []byte(meta[internalPrefix+"crc"])
	if v.Encryption == Plain && !meta.has(ssePrefix+"iv") {
		v.setChecksum(checksum)
		return nil
	}
	v.IV, v.PartKeys = meta.binary(ssePrefix+"iv"), meta.has(internalPrefix+"encrypted-multipart")
	sealedETag, err := hex.DecodeString(v.ETag)
	if err == nil && len(v.ETag) > etagDigits {
		v.ETag = v.ETag[len(v.ETag)-etagDigits:]
	}
	switch algorithm := meta[ssePrefix+"seal-algorithm"]; {
	case algorithm != sealAlgorithm:
		return fmt.Errorf("%w: the seal algorithm %.40q", ErrUnsupported, algorithm)
	case len(v.IV) != seal.KeySize || len(v.SealedKey) != seal.KeySize+dareOverhead:
		return fmt.Errorf("%w: the sealed key is missing or malformed", ErrCorrupt)
	case v.Encryption == SSEC:
		return nil
	}
	key, err := v.unsealManagedKey(meta, master, label)
	if err != nil {
		return err
	}
	v.managedKey = secret.NewText(string(key))
	if len(checksum) > 0 {
		v.setChecksum(decryptDARE(deriveKey(key, "object-checksum"), checksum))
	}
	if v.Encryption == SSES3 {
		if etag := decryptDARE(deriveKey(key, "SSE-etag"), sealedETag); len(etag) > 0 {
			v.ETag = hex.EncodeToString(etag)
		}
	}
	return nil
}

func (v *Version) unsealManagedKey(meta metadata, master *MasterKey, label string) ([]byte, error) {
	path := v.bucket + "/" + strings.TrimSuffix(v.name, "/")
	context := map[string]string{v.bucket: path}
	if pairs := meta.binary(ssePrefix + "context"); v.Encryption == SSEKMS && len(pairs) > 0 && json.Unmarshal(pairs, &context) != nil {
		return nil, fmt.Errorf("%w: invalid encryption context", ErrCorrupt)
	}
	dataKey, err := master.unwrap(meta[ssePrefix+"s3-kms-key-id"], meta.binary(ssePrefix+"s3-kms-sealed-key"), context)
	if err != nil {
		return nil, err
	}
	key := decryptDARE(deriveKey(dataKey, string(v.IV)+label+sealAlgorithm+path), v.SealedKey)
	if key == nil {
		return nil, fmt.Errorf("%w: the data key does not decrypt the object key", ErrCorrupt)
	}
	return key, nil
}

// CheckKey returns seal.ErrWrongKey if the version uses SSE-C with a different key.
func (v *Version) CheckKey(customer *seal.CustomerKey) error {
	key, err := v.partKey(1, customer)
	clear(key)
	return err
}

// partKey returns the key of a part's DARE stream.
func (v *Version) partKey(number int, customer *seal.CustomerKey) ([]byte, error) {
	key := []byte(v.managedKey.Reveal())
	if v.Encryption == SSEC {
		if customer == nil {
			return nil, seal.ErrWrongKey()
		}
		unsealed, err := seal.UnsealMinIOKey(customer, v.IV, v.SealedKey, v.bucket, v.name)
		if err != nil {
			return nil, err
		}
		key = unsealed[:]
	}
	if !v.PartKeys {
		return key, nil
	}
	defer clear(key)
	return deriveKey(key, string(binary.LittleEndian.AppendUint32(nil, uint32(number)))), nil
}
