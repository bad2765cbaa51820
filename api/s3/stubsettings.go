package s3

import (
	"holdfast/api/s3/s3xml"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

// getEmptySetting returns a GET handler for an unimplemented setting. It responds with an empty
// document, as AWS does if the setting is unused. Tools that manage buckets read every setting and
// would fail on an error.
func getEmptySetting(root string) func(*call) error {
	return func(c *call) error {
		if _, err := c.bucketInfo(); err != nil {
			return err
		}
		c.sendDocument([]byte(xmlio.Marshal(s3xml.Empty(root))))
		return nil
	}
}

// getBucketWebsite returns NoSuchWebsiteConfiguration. Unlike other unused settings, AWS reports
// this one as an error.
func (c *call) getBucketWebsite() error {
	if _, err := c.bucketInfo(); err != nil {
		return err
	}
	return standardError(kind.NoWebsite)
}
