package s3

import (
	"holdfast/api/s3/s3xml"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

// getEmptySetting returns a GET handler for an unimplemented setting. The handler responds with an
// empty document, as AWS does if the setting is not configured. Returning an error would break
// bucket management tools, which read every setting.
func getEmptySetting(rootElement string) func(*call) error {
	return func(c *call) error {
		if _, err := c.bucketInfo(); err != nil {
			return err
		}
		c.sendDocument([]byte(xmlio.Marshal(s3xml.Empty(rootElement))))
		return nil
	}
}

// getBucketWebsite returns NoSuchWebsiteConfiguration. AWS reports a missing website configuration
// as an error, not as an empty document.
func (c *call) getBucketWebsite() error {
	if _, err := c.bucketInfo(); err != nil {
		return err
	}
	return standardError(kind.NoWebsite)
}
