package s3

import (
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
		c.sendDocument([]byte(xmlio.Marshal(emptyDocument(root))))
		return nil
	}
}

// emptyDocument is an XML document that consists of only the named root element.
type emptyDocument string

// WriteXML writes the document to x.
func (e emptyDocument) WriteXML(x *xmlio.Writer) {
	x.Root(string(e))
	x.Close(string(e))
}

// getBucketWebsite returns NoSuchWebsiteConfiguration. Unlike other unused settings, AWS reports
// this one as an error.
func (c *call) getBucketWebsite() error {
	if _, err := c.bucketInfo(); err != nil {
		return err
	}
	return standardError(kind.NoWebsite)
}
