package iam

import (
	"slices"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// Credentials must not create credentials with more permissions or a longer life. The checks in
// this file enforce that, whatever the caller's policies allow:
//
//   - A session of a user or of a root cannot call IAM. AWS requires MFA for that, which Holdfast
//     does not have.
//   - A key or session that has its own policy cannot assume a role or change IAM data, because
//     the policy would not apply to the keys, roles and identity providers that result.
//   - Credentials pass their expiry on to the sessions and keys that they create.
//
// As on AWS, a role session without a session policy can administer IAM if the role allows it. The
// keys that it creates expire with the credentials that assumed the role, not with the session.
// Otherwise an administrator who signs in with OpenID Connect could not give a user a lasting key.

// checkIAMCaller returns an error if op is not allowed with the type of credentials that signed the
// request.
func (c *call) checkIAMCaller(op *operation) error {
	switch {
	case isOwnSession(c.caller):
		return apiError(codeAccessDenied, "Session credentials of a user or root cannot call IAM. Sign with an access key, or assume a role.")
	case len(c.caller.Session) > 0 && op.mutates && !c.revokesKey():
		return c.restrictedCredentialsError()
	case !c.caller.Ends.IsZero() && slices.Contains(issuerTrustActions, c.action):
		return apiError(codeAccessDenied, "Credentials that expire cannot call %s, because the provider's tokens would outlive them. "+
			"Sign with an access key that does not expire.", c.action)
	}
	return nil
}

// issuerTrustActions lists the operations that make an account trust additional OpenID Connect
// tokens.
var issuerTrustActions = []string{"CreateOpenIDConnectProvider", "AddClientIDToOpenIDConnectProvider", "UpdateOpenIDConnectProviderThumbprint"}

// isOwnSession reports whether caller is a session that an IAM user or root user created for
// itself, without assuming a role.
func isOwnSession(caller *access.Identity) bool {
	return caller.Temporary && (caller.Type == policy.User || caller.IsRoot())
}

// revokesKey reports whether the request deletes or disables an access key.
func (c *call) revokesKey() bool {
	return c.action == "DeleteAccessKey" || c.action == "UpdateAccessKey" && c.param("Status") == "Inactive"
}

func (c *call) restrictedCredentialsError() error {
	return apiError(codeAccessDenied, "An access key or session that has its own policy cannot call %s, because the result would not "+
		"be limited by that policy. Use a user or role with the required permissions instead.", c.action)
}

// maxKeyExpiry returns the latest expiry time allowed for access keys that the caller creates,
// directly or through a role. It returns the zero time if there is no limit.
func (c *call) maxKeyExpiry() time.Time {
	if who := c.caller; isOwnSession(who) && (who.Ends.IsZero() || who.Expires.Before(who.Ends)) {
		return who.Expires
	}
	return c.caller.Ends
}

// checkCanEnableKey returns an error if the given access key would outlive the caller's
// credentials.
func (c *call) checkCanEnableKey(user, accessKey string) error {
	deadline := c.maxKeyExpiry()
	if deadline.IsZero() {
		return nil
	}
	keys, err := c.s.cfg.Store.Keys(c.ctx, c.account, user)
	if err != nil {
		return err
	}
	for _, k := range keys {
		if k.AccessKey == accessKey && !k.Expires.IsZero() && !k.Expires.After(deadline) {
			return nil
		}
	}
	return apiError(codeAccessDenied, "These credentials expire at %s, and can enable only access keys that expire by then.",
		deadline.UTC().Format(time.RFC3339))
}
