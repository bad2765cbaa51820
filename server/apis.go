package server

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"time"

	"holdfast/api/console"
	"holdfast/api/minioadmin"
	"holdfast/api/s3"
	"holdfast/cluster/operate"
	"holdfast/exchange/bootstrap"
	"holdfast/exchange/client"
	"holdfast/exchange/importer"
	"holdfast/identity/access"
	"holdfast/identity/oidc"
	"holdfast/identity/sigv4"
	"holdfast/object"
	"holdfast/seal/kms"
)

// newAccessStore creates the store of accounts, users, roles and identity providers.
func (s *server) newAccess() (*access.Store, error) {
	tokens, err := oidc.New(oidc.Config{CAFile: s.cfg.OIDCCAFile, Logger: s.cfg.Logger})
	if err != nil {
		return nil, fmt.Errorf("--oidc-ca: %w", err)
	}
	return access.New(access.Config{
		Metadata: s.core.meta, Secret: s.cfg.root, Sessions: s.cfg.keys.Sessions, Root: s.cfg.Root, Tokens: tokens, SignIn: s.cfg.SignIn, Logger: s.cfg.Logger,
	})
}

// newS3Server creates the S3 API server, including the supported subset of MinIO's admin API.
func (s *server) newS3(engine *object.Engine, who *access.Store, names kms.Names, operator *operate.Operator, receivers *replicas) (*s3.Server, error) {
	minio, err := minioadmin.New(minioadmin.Config{
		Credentials: who.Lookup, Operates: s.operates, Users: who, Buckets: engine, Cluster: operator, Stores: receivers, Scanner: receivers, Rand: rand.Reader, Now: time.Now, Audit: s.audit, Logger: s.cfg.Logger,
	})
	if err != nil {
		return nil, err
	}
	return s3.New(s3.Config{
		Engine: engine, Credentials: who.Lookup, Region: s.cfg.Region, KMSNames: names, Domains: s.cfg.Domains, TrustedProxies: s.cfg.TrustedProxies, SecretsOverHTTP: s.cfg.SecretsOverHTTP,
		PostSignatureV2: s.cfg.PostSignatureV2, PresignSignatureV2: s.cfg.PresignSignatureV2, BlockSSEC: s.cfg.BlockSSEC, MinIO: minio, Targets: receivers, Replicas: receivers,
		Directory: who, Sources: who, DefaultOwnership: s.cfg.DefaultOwnership, Console: s.cfg.Console, Logger: s.cfg.Logger, Metrics: s.metrics, Audit: s.audit, AccessLogs: s.logs,
	})
}

// newConsole returns the web console handler, or nil if the console is disabled.
func (s *server) newConsole() http.Handler {
	if !s.cfg.Console {
		return nil
	}
	page, err := console.New(console.Config{Region: s.cfg.Region, Version: s.cfg.Version, Provider: s.cfg.SignIn.Origin()})
	if err != nil { // not fatal: the APIs work without the console
		s.cfg.Logger.Error("cannot serve the web console", "error", err)
		return nil
	}
	return page
}

// newImporter creates the importer, which copies buckets from other stores. Imports run on the
// leader of the system group.
func (s *server) newImporter(engine *object.Engine, api *s3.Server, who *access.Store) (*importer.Importer, error) {
	return importer.New(importer.Config{
		Engine: engine, Metadata: s.core.meta, Groups: s.core.storage.host, S3: api, Users: who, Region: s.cfg.Region, Secret: s.cfg.root, Logger: s.cfg.Logger,
		Root: s.root(),
	})
}

// newBootstrap creates the applier for the --bootstrap file.
func (s *server) newBootstrap(engine *object.Engine, api *s3.Server, who *access.Store) *bootstrap.Applier {
	a := &bootstrap.Applier{Source: s.cfg.Bootstrap, S3: client.Local(api, s.root(), s.cfg.Region), Users: who, Quotas: engine, Explain: ExplainPermission, Logger: s.cfg.Logger}
	s.bootstrap.Store(a)
	return a
}

// rootCredentials returns the credentials with which the server signs its internal requests.
func (s *server) root() sigv4.Credentials {
	return sigv4.Credentials{AccessKey: s.cfg.Root.User, SecretKey: s.cfg.Root.Password()}
}

// isOperator reports whether accessKey is the root key of the first account, which is the only
// identity allowed to administer the cluster.
func (s *server) operates(accessKey string) bool { return accessKey == s.cfg.Root.User }
