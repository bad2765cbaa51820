package importer

import (
	"context"
	"encoding/xml"
	"fmt"
	"strings"

	"holdfast/bucket/encryption"
	"holdfast/bucket/versioning"
	"holdfast/internal/xmlio"
)

// convertVersioning drops the versioning options that this cluster does not support, so that
// versioning itself is still imported.
func convertVersioning(_ context.Context, _ *remote, doc []byte) (convertedSetting, error) {
	if _, err := versioning.Parse(string(doc)); err == nil {
		return convertedSetting{text: doc}, nil
	}
	var c struct {
		Status         versioning.State
		MfaDelete      string
		Excluded       []string `xml:"ExcludedPrefixes>Prefix"`
		ExcludeFolders bool
	}
	if err := xml.Unmarshal(doc, &c); err != nil {
		return convertedSetting{}, fmt.Errorf("parsing the versioning configuration: %w", err)
	}
	f := convertedSetting{text: []byte(xmlio.Marshal(versioning.Config{State: c.Status}))}
	if c.ExcludeFolders {
		c.Excluded = append(c.Excluded, "folder objects")
	}
	if len(c.Excluded) > 0 {
		f.notes = append(f.notes, fmt.Sprintf("the source excludes %s, but all keys are versioned here: add a lifecycle rule that expires their noncurrent versions", strings.Join(c.Excluded, ", ")))
	}
	if c.MfaDelete == "Enabled" {
		f.lost = append(f.lost, "MFA delete is not supported")
	}
	return f, nil
}

// convertEncryption changes a MinIO bucket's default encryption from SSE-KMS to SSE-S3, which the
// imported objects also use. Creating a master key with the same name would not be enough, because
// MinIO lets every user use its keys, whereas this cluster requires kms: permissions.
func convertEncryption(ctx context.Context, src *remote, doc []byte) (convertedSetting, error) {
	c, err := encryption.Parse(string(doc))
	if err != nil || c.Algorithm != encryption.SSEKMS {
		return convertedSetting{text: doc}, nil //nolint:nilerr // validation reports the error later
	}
	if is, err := src.isMinIO(ctx); err != nil || !is {
		return convertedSetting{text: doc}, err
	}
	return convertedSetting{
		text:  []byte(xmlio.Marshal(&encryption.Config{Algorithm: encryption.SSES3})),
		notes: []string{fmt.Sprintf("the default is SSE-S3 here instead of SSE-KMS with the key %q: clients that request this key by name need a master key with that name, and kms: permissions", c.KeyID)},
	}, nil
}

// checkMasterKey returns an error if the default encryption in doc needs a master key that is
// unusable in this cluster.
func (i *Importer) checkMasterKey(ctx context.Context, doc []byte) error {
	c, err := encryption.Parse(string(doc))
	if err != nil || c.Algorithm != encryption.SSEKMS || i.cfg.CheckMasterKey == nil {
		return err
	}
	if err := i.cfg.CheckMasterKey(ctx, c.KeyID); err != nil {
		return fmt.Errorf("cannot use master key %q (create it with \"holdfast admin master-key create\"): %w", c.KeyID, err)
	}
	return nil
}
