package s3

import (
	"holdfast/api/s3/authz"
	"holdfast/api/s3/params"
	"holdfast/internal/kind"
	"holdfast/seal"
)

// encryptionKeys holds the values of the encryption condition keys for a request that continues a
// multipart upload. They replace the request's headers, which cannot change the upload's encryption.
type encryptionKeys struct {
	method, keyID, customerAlgorithm string

	used bool // a policy refers to one of the keys
}

// lookup returns the values that replace a request header, and reports whether k replaces it.
func (k *encryptionKeys) lookup(header string) ([]string, bool) {
	var value string
	switch header {
	case params.HeaderSSE:
		value = k.method
	case params.HeaderSSE + "-Aws-Kms-Key-Id":
		value = k.keyID
	case params.HeaderCustomerAlgorithm:
		value = k.customerAlgorithm
	default:
		return nil, false
	}
	k.used = true
	return sliceIfNotEmpty(value), true
}

// decideOperation authorizes the request's operation. A caller may continue a multipart upload if the
// policies allow one of the ways to request its encryption. The upload is looked up only if a policy
// has a condition on encryption.
func (c *call) decideOperation() authz.Decision {
	if op := c.route.op; op != "UploadPart" && op != "UploadPartCopy" && op != "CompleteMultipartUpload" {
		return c.s.authorizer.Authorize(c.ctx, c.authzRequest())
	}
	decide := func(keys encryptionKeys) authz.Decision {
		c.uploadKeys = &keys
		return c.s.authorizer.Authorize(c.ctx, c.authzRequest())
	}
	result := decide(encryptionKeys{})
	if !c.uploadKeys.used {
		return result
	}
	candidates, err := c.uploadEncryptionKeys()
	if kind.Is(err, kind.NoSuchUpload) { // reported only to callers who may write with some encryption
		candidates = []encryptionKeys{{}, {method: seal.SSES3.Header()}, {method: seal.SSEKMS.Header()}, {customerAlgorithm: seal.Algorithm}}
	} else if err != nil {
		return authz.Decision{Err: err}
	}
	for _, keys := range candidates {
		d := decide(keys)
		if d.Err == nil {
			d.Err = err
			return d
		}
		// Keep the first denial, so that its reason does not reveal whether the upload exists.
		if result.Err == nil {
			result = d
		}
	}
	return result
}

// uploadEncryptionKeys returns the condition keys of every CreateMultipartUpload request that results
// in the encryption of the request's upload. There can be several, because an upload records neither
// the spelling of its key ID nor whether its settings were defaults.
func (c *call) uploadEncryptionKeys() ([]encryptionKeys, error) {
	sse, isSSEC, err := c.s.cfg.Engine.UploadEncryption(c.ctx, c.bucket, c.key, c.query.Get("uploadId"))
	switch {
	case err != nil:
		return nil, err
	case isSSEC:
		return []encryptionKeys{{customerAlgorithm: seal.Algorithm}}, nil
	case sse.Method == 0:
		return []encryptionKeys{{}}, nil
	}
	keyIDs := []string{""}
	if sse.Method == seal.SSEKMS {
		keyIDs = c.s.cfg.KMSNames.KeyIDs(sse.KeyID)
	}
	var all []encryptionKeys
	for _, keyID := range keyIDs {
		all = append(all, encryptionKeys{method: sse.Method.Header(), keyID: keyID})
	}
	b, err := c.bucketInfo()
	if err != nil {
		return nil, err
	}
	byDefault, err := c.s.buckets.DefaultSSE(b)
	if err == nil && c.s.buckets.ResolveKeyID(&byDefault) == nil && byDefault.Method == sse.Method && byDefault.KeyID == sse.KeyID {
		all = append(all, encryptionKeys{})
	}
	return all, nil
}
