package miniodisk

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
)

// With a master key, MinIO encrypts its users and settings:
//
//	version 1 | header length u32 | JSON header | fragments of 16 KiB, each with a tag
//
// A fragment's nonce is the header's nonce followed by the fragment's number, from 1. Its
// additional data is a flag byte and the tag of an empty message that is sealed with the number 0.
const (
	configVersion     = 1
	configPrefixLen   = 5
	configNonceLen    = 8
	configFragmentLen = 16 << 10
	configLastFlag    = 0x80
)

// ErrMasterKey means that MinIO's users or settings cannot be decrypted, because the master key is
// missing or wrong.
var ErrMasterKey = errors.New("set MINIO_KMS_SECRET_KEY to the value that MinIO used (keys in KES or another key service are not supported)")

// readJSON decodes an object of the system bucket, which may be encrypted.
func (v *Volume) readJSON(ctx context.Context, key string, to any) error {
	stored, err := v.ReadSystemObject(ctx, key)
	if err != nil {
		return err
	}
	return decodeConfigFile(key, stored, v.masterKey, to)
}

// decodeConfigFile is like readJSON for an object that has already been read.
func decodeConfigFile(key string, stored []byte, master *MasterKey, to any) (err error) {
	if !json.Valid(stored) {
		stored, err = decryptConfigFile(key, stored, master)
	}
	if err == nil && json.Unmarshal(stored, to) != nil { // the JSON error could quote a secret
		err = fmt.Errorf("%w: unknown structure", ErrUnsupported)
	}
	if err != nil {
		return fmt.Errorf("miniodisk: read %s/%s: %w", SystemBucket, key, err)
	}
	return nil
}

func decryptConfigFile(key string, stored []byte, master *MasterKey) ([]byte, error) {
	var header struct {
		KeyID, Algorithm string
		KMSKey, Nonce    []byte
	}
	var end int64
	if len(stored) >= configPrefixLen && stored[0] == configVersion {
		end = configPrefixLen + int64(binary.LittleEndian.Uint32(stored[1:]))
	}
	if end == 0 || end > int64(len(stored)) || json.Unmarshal(stored[configPrefixLen:end], &header) != nil || len(header.Nonce) != configNonceLen {
		return nil, fmt.Errorf("%w: unknown format, such as the encryption with the root credentials that releases before 2021 used", ErrUnsupported)
	}
	if master == nil {
		return nil, fmt.Errorf("%w: the master key %q is missing; %w", ErrUnsupported, header.KeyID, ErrMasterKey)
	}
	dataKey, err := master.unwrap(header.KeyID, header.KMSKey, map[string]string{SystemBucket: SystemBucket + "/" + key})
	if err != nil {
		return nil, fmt.Errorf("%w: the master key differs from MinIO's key %q; %w", ErrUnsupported, header.KeyID, ErrMasterKey)
	}
	defer clear(dataKey)
	cipherID, ok := map[string]byte{"AES-256-GCM": cipherAES, "ChaCha20-Poly1305": cipherChaCha}[header.Algorithm]
	if !ok {
		return nil, fmt.Errorf("%w: algorithm %.40q", ErrUnsupported, header.Algorithm)
	}
	aead, err := newAEAD(cipherID, dataKey)
	if err != nil {
		return nil, err
	}
	nonce := binary.LittleEndian.AppendUint32(header.Nonce, 0)
	additional := aead.Seal([]byte{0}, nonce, nil, nil)
	plain, rest := make([]byte, 0, len(stored)), stored[end:]
	for number := uint32(1); additional[0] != configLastFlag; number++ {
		n := min(len(rest), configFragmentLen+aead.Overhead())
		if n == len(rest) {
			additional[0] = configLastFlag
		}
		binary.LittleEndian.PutUint32(nonce[configNonceLen:], number)
		if plain, err = aead.Open(plain, nonce, rest[:n], additional); err != nil {
			return nil, fmt.Errorf("%w: cannot authenticate fragment %d", ErrCorrupt, number)
		}
		rest = rest[n:]
	}
	return plain, nil
}
