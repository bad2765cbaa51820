package admin

import (
	"context"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// DirectoryUser is the request of CheckLDAP.
type DirectoryUser struct {
	User string `query:"user,required"` // a user name or DN
}

// CheckLDAP looks up a user in the LDAP directory as a sign-in would, and returns the result of each
// step.
var CheckLDAP = declare("GET ldap/check", policy.AdminGetUser, checkLDAP, slow)

func checkLDAP(ctx context.Context, c *call, r DirectoryUser) (*access.DirectoryCheck, error) {
	return c.cfg.Tokens.CheckDirectoryUser(ctx, r.User)
}
