package bootstrap

import (
	"context"
	"slices"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

func (a *Applier) userSteps() (steps []step) {
	account := a.Users.FirstAccount().ID
	for _, name := range sortedKeys(a.file.Policies) {
		steps = append(steps, step{"policy " + name, func(ctx context.Context) (bool, error) { return a.ensurePolicy(ctx, account, name) }})
	}
	for _, name := range sortedKeys(a.file.Groups) {
		steps = append(steps, a.entitySteps(account, access.Group, name, a.file.Groups[name].Policies)...)
	}
	for _, name := range sortedKeys(a.file.Users) {
		u := a.file.Users[name]
		steps = append(steps, a.entitySteps(account, access.User, name, u.Policies)...)
		for _, group := range u.Groups {
			steps = append(steps, step{"user " + name + " in group " + group, func(ctx context.Context) (bool, error) { return a.ensureMembership(ctx, account, group, name) }})
		}
		for _, k := range u.AccessKeys {
			steps = append(steps, step{"access key " + k.AccessKey, func(ctx context.Context) (bool, error) { return a.ensureAccessKey(ctx, account, name, &k) }})
		}
	}
	return steps
}

func (a *Applier) ensurePolicy(ctx context.Context, account, name string) (bool, error) {
	doc := a.file.Policies[name]
	m, err := a.Users.PolicyByName(ctx, account, name)
	if access.IsNotFound(err) {
		_, err = a.Users.CreatePolicy(ctx, access.ManagedPolicy{Account: account, Name: name}, doc)
		return err == nil, err
	}
	if err != nil {
		return false, err
	}
	if v, ok := m.Version(m.Default); ok && string(policy.Compact([]byte(v.Document))) == string(policy.Compact([]byte(doc))) {
		return false, nil
	}
	return true, a.Users.ReplacePolicy(ctx, account, m.ARN(), doc)
}

// entitySteps returns the steps that create a user or group and attach its policies.
func (a *Applier) entitySteps(account string, k access.Kind, name string, policies []string) []step {
	what := k.String() + " " + name
	steps := []step{{what, func(ctx context.Context) (bool, error) {
		if _, err := a.Users.Get(ctx, account, k, name); !access.IsNotFound(err) {
			return false, err
		}
		_, err := a.Users.Create(ctx, access.Entity{Kind: k, Account: account, Name: name})
		return err == nil, err
	}}}
	for _, p := range policies {
		steps = append(steps, step{what + ": policy " + p, func(ctx context.Context) (bool, error) {
			m, err := a.Users.PolicyByName(ctx, account, p)
			if err != nil {
				return false, err
			}
			// A file from an earlier release may define a policy whose name is now reserved.
			if isAdministrative(m.ARN()) && a.file.Policies[p] != "" {
				return false, &access.Error{Code: access.CodeInvalidInput, Message: "The name " + p + " is reserved for a built-in policy. Rename the policy in the file."}
			}
			e, err := a.Users.Get(ctx, account, k, name)
			if err != nil || slices.Contains(e.Attached, access.Attachment{ARN: m.ARN(), ID: m.ID}) {
				return false, err
			}
			checked := access.WithPrecondition(ctx, func() error {
				if !isAdministrative(m.ARN()) {
					return nil
				}
				current, err := a.Users.Get(ctx, account, k, name) // it may have been replaced
				if err != nil {
					return err
				}
				return a.checkPromotion(ctx, current)
			})
			return true, a.Users.Attach(checked, account, k, name, m.ARN())
		}})
	}
	return steps
}

func (a *Applier) ensureMembership(ctx context.Context, account, group, user string) (bool, error) {
	u, err := a.Users.Get(ctx, account, access.User, user)
	if err != nil {
		return false, err
	}
	groups, err := a.Users.UserGroups(ctx, u)
	if err != nil || slices.ContainsFunc(groups, func(g *access.Entity) bool { return g.Name == group }) {
		return false, err
	}
	checked := access.WithPrecondition(ctx, func() error { return a.checkNewMember(ctx, account, group, user) })
	return true, a.Users.AddUserToGroup(checked, account, group, user)
}

// ensureAccessKey ensures that the access key exists, belongs to the given user and has the secret
// specified by the bootstrap file. A key that belongs to another user is reassigned.
func (a *Applier) ensureAccessKey(ctx context.Context, account, user string, k *AccessKey) (bool, error) {
	moved, err := a.deleteKeyOfOtherUser(ctx, account, user, k.AccessKey)
	if err != nil {
		return moved, err
	}
	own, err := a.Users.Key(ctx, k.AccessKey)
	if err == nil && own.Account == account {
		same, err := a.Users.HasSecret(ctx, k.AccessKey, k.secret)
		if err != nil || same {
			return moved, err
		}
		// Change only the secret. The key keeps its status, expiration and policy.
		err = a.Users.ChangeKey(ctx, account, user, k.AccessKey, access.KeyChange{SecretKey: k.secret})
		return moved || err == nil, err
	}
	if err != nil && !access.IsNotFound(err) {
		return moved, err
	}
	err = a.Users.PutKey(ctx, account, user, access.KeySpec{AccessKey: k.AccessKey, SecretKey: k.secret})
	return moved || err == nil, err
}

// deleteKeyOfOtherUser deletes the access key if it belongs to a different user in the account.
func (a *Applier) deleteKeyOfOtherUser(ctx context.Context, account, user, accessKey string) (deleted bool, err error) {
	k, err := a.Users.Key(ctx, accessKey)
	if access.IsNotFound(err) {
		return false, nil
	}
	if err != nil || k.Account != account || k.User == "" { // PutKey rejects root keys and keys of other accounts
		return false, err
	}
	owner, exists, err := a.Users.FindByID(ctx, k.User)
	if err != nil || !exists || owner.Name == user {
		return false, err
	}
	err = a.Users.DeleteKey(ctx, account, owner.Name, accessKey)
	return err == nil, err
}
