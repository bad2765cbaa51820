package bootstrap

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// The users and groups in the bootstrap file may already exist, and any IAM administrator can
// modify them until they are promoted to administrators. A promotion is therefore applied only if
// the file lists all credentials that would gain administrative permissions.

func isAdministrative(arn string) bool {
	c, _ := policy.FindCanned(arn)
	return c.IsAdministrative()
}

func unlistedError(format string, args ...any) error {
	return &access.Error{Code: access.CodeInvalidInput, Message: fmt.Sprintf(format, args...)}
}

// listedUser returns the bootstrap file's entry for a user, or the zero value if there is none.
// Names are case-insensitive, and entries whose names differ only in case are merged.
func (a *Applier) listedUser(name string) (all User) {
	for listed, u := range a.file.Users {
		if strings.EqualFold(listed, name) {
			all.Groups, all.AccessKeys = append(all.Groups, u.Groups...), append(all.AccessKeys, u.AccessKeys...)
		}
	}
	return all
}

// checkPromotion returns an error if e cannot safely be made an administrator. For a user, the file
// must list all of the user's keys. For a group, it must list all members and their keys.
func (a *Applier) checkPromotion(ctx context.Context, e *access.Entity) error {
	if e.Kind == access.User {
		return a.checkKeysListed(ctx, e.Account, e.Name)
	}
	members, err := a.Users.Members(ctx, e)
	if err != nil {
		return err
	}
	for _, m := range members {
		if !slices.ContainsFunc(a.listedUser(m.Name).Groups, func(g string) bool { return strings.EqualFold(g, e.Name) }) {
			return unlistedError("The file does not list member %s, who would become an administrator. Remove the member, or list it.", m.Name)
		}
		if err := a.checkKeysListed(ctx, e.Account, m.Name); err != nil {
			return err
		}
	}
	return nil
}

// checkNewMember returns an error if the group has an administrative policy and the file does not
// list all keys of the user.
func (a *Applier) checkNewMember(ctx context.Context, account, group, user string) error {
	g, err := a.Users.Get(ctx, account, access.Group, group)
	if err != nil || !slices.ContainsFunc(g.Attached, func(p access.Attachment) bool { return isAdministrative(p.ARN) }) {
		return err
	}
	return a.checkKeysListed(ctx, account, user)
}

// checkKeysListed returns an error unless the file lists every key of the user with its secret.
func (a *Applier) checkKeysListed(ctx context.Context, account, user string) error {
	keys, err := a.Users.Keys(ctx, account, user)
	if err != nil {
		return err
	}
	listed := a.listedUser(user).AccessKeys
	for _, k := range keys {
		i := slices.IndexFunc(listed, func(l AccessKey) bool { return l.AccessKey == k.AccessKey })
		if i < 0 {
			return unlistedError("The file does not list access key %s of %s, who would become an administrator. Delete the key, or list it.", k.AccessKey, user)
		}
		same, err := a.Users.HasSecret(ctx, k.AccessKey, listed[i].secret)
		if err != nil {
			return err
		}
		if !same {
			return unlistedError("The secret of access key %s differs from the file. If this persists, restart the server to reset it.", k.AccessKey)
		}
	}
	return nil
}
