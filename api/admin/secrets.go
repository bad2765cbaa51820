package admin

import (
	"context"

	"holdfast/cluster/operations"
	"holdfast/identity/policy"
	"holdfast/internal/secret"
)

// Secrets rotates the cluster secret. It is implemented by *operations.Operator.
type Secrets interface {
	SecretStatus(ctx context.Context) (operations.SecretStatus, error)
	RotateSecret(ctx context.Context, newSecret secret.Cluster) (operations.SecretStatus, error)
	FinishSecretRotation(ctx context.Context, force, endSessions bool) (operations.SecretStatus, error)
	CancelSecretRotation(ctx context.Context, force bool) (operations.SecretStatus, error)
}

// NewSecret is the request of RotateSecret.
type NewSecret struct {
	Text   string // the content of a secret file; set only by the client
	parsed secret.Cluster
}

func (s *NewSecret) formatBody() ([]byte, error) { return []byte(s.Text), nil }

func (s *NewSecret) parseBody(text []byte) (err error) {
	s.parsed, err = secret.Parse(string(text))
	return err
}

// RotationFinish is the request of FinishSecretRotation.
type RotationFinish struct {
	Force       bool `query:"force"`
	EndSessions bool `query:"end_sessions"`
}

// RotationCancel is the request of CancelSecretRotation.
type RotationCancel struct {
	Force bool `query:"force"`
}

func secretRoutes() []*route {
	return []*route{GetSecretStatus.route, RotateSecret.route, FinishSecretRotation.route, CancelSecretRotation.route}
}

// GetSecretStatus returns the fingerprint of the secret that each node has.
var GetSecretStatus = declare("GET secret", policy.AdminRotateSecret, func(ctx context.Context, c *call, _ None) (operations.SecretStatus, error) {
	return c.cfg.Secrets.SecretStatus(ctx)
})

// RotateSecret makes the cluster accept the secret in the body, in addition to the current one.
var RotateSecret = declare("POST secret/rotate", policy.AdminRotateSecret, func(ctx context.Context, c *call, r NewSecret) (operations.SecretStatus, error) {
	return c.cfg.Secrets.RotateSecret(ctx, r.parsed)
})

// FinishSecretRotation makes the cluster reject the old secret.
var FinishSecretRotation = declare("POST secret/finish", policy.AdminRotateSecret,
	func(ctx context.Context, c *call, r RotationFinish) (operations.SecretStatus, error) {
		return c.cfg.Secrets.FinishSecretRotation(ctx, r.Force, r.EndSessions)
	})

// CancelSecretRotation makes the cluster reject the new secret.
var CancelSecretRotation = declare("POST secret/cancel", policy.AdminRotateSecret,
	func(ctx context.Context, c *call, r RotationCancel) (operations.SecretStatus, error) {
		return c.cfg.Secrets.CancelSecretRotation(ctx, r.Force)
	})
