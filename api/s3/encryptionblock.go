package s3

import (
	"net/http"

	"holdfast/bucket/encryption"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// storedEncryption returns the bucket's current encryption settings, or nil if it has none.
func storedEncryption(b *object.BucketInfo) (*encryption.Config, error) {
	doc := b.Documents[settingEncryption]
	if len(doc) == 0 {
		return nil, nil
	}
	former, err := encryption.Parse(string(doc))
	if err != nil {
		return nil, badRequest("The bucket's encryption settings cannot be read. Set them again, and specify in BlockedEncryptionTypes whether SSE-C is blocked.")
	}
	return former, nil
}

// preserveSSECBlock keeps SSE-C blocked if the bucket already blocks it and the new encryption
// settings do not mention it. AWS does the same. Most tools are unaware of this setting and would
// otherwise clear it whenever they change the default encryption.
func preserveSSECBlock(_ *call, b *object.BucketInfo, setting xmlio.Writable, change *object.BucketChange) error {
	c := setting.(*encryption.Config)
	if c.Blocked != encryption.BlockUnset {
		return nil
	}
	former, err := storedEncryption(b)
	if err != nil {
		return err
	}
	c.InheritBlocking(former)
	change.Documents[settingEncryption] = []byte(xmlio.Marshal(c))
	return nil
}

// deleteBucketEncryption resets the default encryption. If the bucket blocks SSE-C, it stays
// blocked.
func (c *call) deleteBucketEncryption() error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	former, err := storedEncryption(b)
	if err != nil {
		return err
	}
	documents := map[string][]byte{settingEncryption: nil}
	if left := former.AfterDelete(); left != nil {
		documents[settingEncryption] = []byte(xmlio.Marshal(left))
	}
	if _, err := c.s.cfg.Engine.UpdateBucket(c.ctx, c.bucket, object.BucketChange{Documents: documents}); err != nil {
		return err
	}
	c.sendEmpty(http.StatusNoContent)
	return nil
}
