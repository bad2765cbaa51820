package bucketconfig

import (
	"context"

	"holdfast/api/s3/s3err"
	"holdfast/bucket/encryption"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
	"holdfast/seal"
)

// defaultEncryption returns the encryption configuration of b, or nil if it has none.
func defaultEncryption(b *object.BucketInfo) (*encryption.Config, error) {
	doc := b.Documents[settingEncryption]
	if len(doc) == 0 {
		return nil, nil
	}
	conf, err := encryption.Parse(string(doc))
	if err != nil { // fail rather than store the object unencrypted
		return nil, kind.Wrap(kind.Corrupt, err, "cannot parse the encryption settings of bucket %q", b.Name)
	}
	return conf, nil
}

// storedEncryption is like defaultEncryption, but for a request that replaces the configuration.
func storedEncryption(b *object.BucketInfo) (*encryption.Config, error) {
	former, err := defaultEncryption(b)
	if err != nil {
		return nil, s3err.BadRequest("The bucket's encryption settings cannot be read. Set them again, and specify in BlockedEncryptionTypes whether SSE-C is blocked.")
	}
	return former, nil
}

// preserveSSECBlock keeps SSE-C blocked if the bucket already blocks it and the new encryption
// settings do not mention it. AWS does the same. Most tools are unaware of this setting and would
// otherwise clear it whenever they change the default encryption.
func (s *Service) preserveSSECBlock(_ context.Context, r *Request, value xmlio.Writable, change *object.BucketChange) error {
	conf := value.(*encryption.Config)
	if conf.Blocked != encryption.BlockUnset {
		return nil
	}
	former, err := storedEncryption(r.Bucket)
	if err != nil {
		return err
	}
	conf.InheritBlocking(former)
	change.Documents[settingEncryption] = marshal(conf)
	return nil
}

// DefaultSSE returns the default encryption of b. If b has none, it returns SSE-S3 with
// Config.AutoEncryption, and the zero SSE otherwise.
func (s *Service) DefaultSSE(b *object.BucketInfo) (sse seal.SSE, err error) {
	if s.cfg.AutoEncryption {
		sse.Method = seal.SSES3
	}
	conf, err := defaultEncryption(b)
	if conf == nil {
		return sse, err
	}
	sse.KeyID, sse.BucketKey = conf.KeyID, conf.BucketKey
	switch conf.Algorithm {
	case encryption.SSES3:
		sse.Method = seal.SSES3
	case encryption.SSEKMS:
		sse.Method = seal.SSEKMS
	}
	return sse, nil
}

// ResolveKeyID replaces the key ID of SSE-KMS, which may be an alias or an ARN, with the name of the
// master key.
func (s *Service) ResolveKeyID(sse *seal.SSE) (err error) {
	if sse.Method == seal.SSEKMS {
		sse.KeyID, err = s.cfg.KMSNames.ParseKeyID(sse.KeyID)
	}
	return err
}

// CheckSSECAllowed returns an error if b blocks uploads with SSE-C.
func (s *Service) CheckSSECAllowed(b *object.BucketInfo) error {
	conf, err := defaultEncryption(b)
	if err == nil && conf.BlocksSSEC(s.cfg.BlockSSEC) {
		return s3err.Standard(kind.SSECBlocked)
	}
	return err
}

// ApplySSECBlock marks sealed as blocked if b blocks SSE-C, so that no new version is created from
// it.
func (s *Service) ApplySSECBlock(b *object.BucketInfo, sealed *object.SealedData) error {
	err := s.CheckSSECAllowed(b)
	if kind.Is(err, kind.SSECBlocked) {
		sealed.Blocked = kind.New(kind.InvalidRequest, "The destination bucket blocks SSE-C")
		return nil
	}
	return err
}
