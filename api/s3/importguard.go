package s3

import (
	"net/http"

	"holdfast/exchange/importer"
)

// rejectIfImporting rejects object writes while the bucket is being imported. Until the switch,
// clients must write to the source store.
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
