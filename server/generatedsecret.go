package server

import (
	"crypto/rand"
	"errors"
	"path/filepath"

	"holdfast/cluster/keyring"
	"holdfast/internal/secret"
	"holdfast/internal/vfs"
)

var errSecretMissing = errors.New("the cluster secret is required to open existing drives; " +
	"set --cluster-secret-file or HOLDFAST_CLUSTER_SECRET")

// loadOrGenerateSecret sets c.Secret if the operator did not supply one, and reports whether the
// secret was newly generated. A new secret is not persisted until openStorage has confirmed that
// all drives are empty.
func (c *config) loadOrGenerateSecret() (isNew bool, err error) {
	if !c.Secret.IsZero() {
		return false, nil
	}
	c.secretIsGenerated = true
	if c.Secret = keyring.LoadGeneratedSecret(vfs.OS{}, c.responsiveDirs()); !c.Secret.IsZero() {
		return false, nil
	}
	c.Secret, err = secret.Generate(rand.Reader)
	return true, err
}

// warnAboutGeneratedSecret logs the risks of a cluster secret that is stored on the drives.
func (s *storage) warnAboutGeneratedSecret() {
	log := s.cfg.Logger
	for _, d := range s.drives {
		path := filepath.Join(d.Status().Path, keyring.SecretFileName)
		if !pathExists(path) {
			continue
		}
		if !s.cfg.secretIsGenerated {
			log.Warn("the generated cluster secret is still stored on a drive; back up the file before deleting it", "path", path)
			continue
		}
		log.Warn("the generated cluster secret is stored only on the drives; back it up to a separate location", "path", path)
		log.Warn("SSE-S3 does not protect stolen drives that contain the cluster secret; move the secret off the drives and set --cluster-secret-file")
		return
	}
}
