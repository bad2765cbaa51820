package s3

import (
	"net/http"

	"holdfast/exchange/importer"
)

// rejectIfImporting rejects object writes while the bucket is being imported. Clients must write to
// the source store until the operator switches over to this bucket.
func (c *call) rejectIfImporting() error {
	if c.r.Method == http.MethodGet || c.r.Method == http.MethodHead || c.level != levelObject && c.route.op != "DeleteObjects" {
		return nil
	}
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	if source, importing := b.Documents[importer.Setting]; importing {
		return importer.WriteBlockedError(string(source))
	}
	return nil
}
