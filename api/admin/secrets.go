package admin

import (
	"context"
	"net/url"

	"holdfast/cluster/operations"
	"holdfast/internal/secret"
)

// Secrets rotates the cluster secret. It is implemented by *operations.Operator.
type Secrets interface {
	SecretStatus(ctx context.Context) (operations.SecretStatus, error)
	RotateSecret(ctx context.Context, newSecret secret.Cluster) (operations.SecretStatus, error)
	FinishSecretRotation(ctx context.Context, force, endSessions bool) (operations.SecretStatus, error)
	CancelSecretRotation(ctx context.Context, force bool) (operations.SecretStatus, error)
}

var _ Secrets = (*operations.Operator)(nil)

func secretCalls(s Secrets) map[string]call {
	rotate := mutatingCall(nil, func(ctx context.Context, _ url.Values) (any, error) {
		next, _ := ctx.Value(bodyKey{}).(secret.Cluster) // set by readSecretBody
		return s.RotateSecret(ctx, next)
	})
	rotate.parseBody = func(text []byte) (any, error) { return secret.Parse(string(text)) }
	return map[string]call{
		"GET secret":         {handle: func(ctx context.Context, _ url.Values) (any, error) { return s.SecretStatus(ctx) }},
		"POST secret/rotate": rotate,
		"POST secret/finish": mutatingCall([]string{"force", "end_sessions"}, func(ctx context.Context, q url.Values) (any, error) {
			force, err := boolParam(q, "force")
			if err != nil {
				return nil, err
			}
			end, err := boolParam(q, "end_sessions")
			if err != nil {
				return nil, err
			}
			return s.FinishSecretRotation(ctx, force, end)
		}),
		"POST secret/cancel": mutatingCall([]string{"force"}, func(ctx context.Context, q url.Values) (any, error) {
			force, err := boolParam(q, "force")
			if err != nil {
				return nil, err
			}
			return s.CancelSecretRotation(ctx, force)
		}),
	}
}
