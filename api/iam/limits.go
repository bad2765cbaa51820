package iam

import (
	"slices"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// Credentials must not create credentials that have more permissions or a longer lifetime than
// their own. The checks in this file enforce the following rules, regardless of the caller's
// policies:
//
//   - A session that a user or root user created for itself cannot call IAM. AWS allows this only
//     with MFA, which Holdfast does not support.
//   - A key or session that has its own policy cannot assume a role or change IAM data. That policy
//     would not apply to the resulting keys, roles and identity providers.
//   - New sessions and keys expire no later than the credentials that created them.
//
// As on AWS, a role session without a session policy can administer IAM if the role allows it. Keys
// created by such a session expire with the credentials that assumed the role, not with the
// session. Otherwise an administrator who signs in with OpenID Connect could not give a user a
// long-lived key. The same applies to the session that a directory user obtains with a password.

// checkIAMCaller returns an error if op is not allowed with the type of credentials that signed the
// request.
func (c *call) checkIAMCaller(op *operation) error {
	switch {
	case isOwnSession(c.caller):
		return newAPIError(codeAccessDenied, "Session credentials of a user or root cannot call IAM. Sign with an access key, or assume a role.")
	case len(c.caller.Session) > 0 && op.mutates && !c.revokesKey():
		return c.restrictedCredentialsError()
	case !c.caller.Ends.IsZero() && slices.Contains(issuerTrustActions, c.action):
		return newAPIError(codeAccessDenied, "Credentials that expire cannot call %s, because the provider's tokens would outlive them. "+
			"Sign with an access key that does not expire.", c.action)
	}
	return nil
}

// issuerTrustActions lists the operations that make an account trust additional OpenID Connect
// tokens.
var issuerTrustActions = []string{"CreateOpenIDConnectProvider", "AddClientIDToOpenIDConnectProvider", "UpdateOpenIDConnectProviderThumbprint"}

// isOwnSession reports whether caller is a session that an IAM user or root user created for
// itself with an access key, without assuming a role.
func isOwnSession(caller *access.Identity) bool {
	return caller.Temporary && (caller.Type == policy.User || caller.IsRoot()) && !caller.IsDirectorySignIn()
}

// revokesKey reports whether the request deletes or disables an access key.
func (c *call) revokesKey() bool {
	return c.action == "DeleteAccessKey" || c.action == "UpdateAccessKey" && c.param("Status") == "Inactive"
}

func (c *call) restrictedCredentialsError() error {
	return newAPIError(codeAccessDenied, "An access key or session that has its own policy cannot call %s, because the result would not "+
		"be limited by that policy. Use a user or role with the required permissions instead.", c.action)
}

// maxKeyExpiry returns the latest expiry time that the caller may give to a new access key, whether
// it creates the key directly or through a role. It returns the zero time if there is no limit.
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
	return newAPIError(codeAccessDenied, "These credentials expire at %s, and can enable only access keys that expire by then.",
		deadline.UTC().Format(time.RFC3339))
}
