package importer

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"holdfast/exchange/client"
	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// adminAPI and accountsPath form the path of the accounts endpoint in Holdfast's admin API. They
// are passed to the S3 client as if they were a bucket name and an object key.
const adminAPI, accountsPath = "-", "admin/v1/accounts"

// clusterInfo records whether a source is a Holdfast cluster.
type clusterInfo struct {
	isHoldfast   bool
	firstAccount access.Account // set only if the source is accessed with its root user's credentials
}

// detectCluster determines whether the source is a Holdfast cluster and caches the result. It
// checks both the Server header and the admin API, because a proxy may strip the header or return
// an arbitrary response for an unknown path.
func (r *s3Source) detectCluster(ctx context.Context) (*clusterInfo, error) {
	if r.cluster != nil {
		return r.cluster, nil
	}
	header, err := r.DoHeader(ctx, http.MethodGet, "", "", nil, nil, nil)
	if err != nil {
		return nil, err
	}
	found := &clusterInfo{isHoldfast: header.Get("Server") == "Holdfast"}
	text, err := r.DoDocument(ctx, http.MethodGet, adminAPI, accountsPath, url.Values{}, nil)
	if found.isHoldfast && errors.Is(err, client.ErrUnavailable) || ctx.Err() != nil {
		return nil, errors.Join(err, ctx.Err())
	}
	var list struct {
		Accounts []struct {
			ID        string `json:"id"`
			Canonical string `json:"canonical_id"`
		} `json:"accounts"`
	}
	if err == nil && json.Unmarshal(text, &list) == nil && len(list.Accounts) > 0 {
		found.isHoldfast, found.firstAccount = true, access.Account{ID: list.Accounts[0].ID, Canonical: list.Accounts[0].Canonical}
	}
	r.cluster = found
	return found, nil
}

// rewriteAccountID rewrites doc so that references to the source's first account refer to this
// cluster's first account instead.
func (r *remote) rewriteAccountID(ctx context.Context, doc []byte) ([]byte, error) {
	c, err := r.detectCluster(ctx)
	if err != nil {
		return nil, err
	}
	return []byte(access.ReplaceAccount(string(doc), c.firstAccount, r.localAccount)), nil
}

// convertACL adapts a bucket ACL from the source to this cluster.
func convertACL(ctx context.Context, src *remote, doc []byte) (convertedSetting, error) {
	doc, err := src.rewriteAccountID(ctx, doc)
	return convertedSetting{text: doc}, err
}

// exportUsers fetches the IAM data of a Holdfast source. It returns a newly generated key and the
// data, which is encrypted with that key.
func (r *s3Source) exportUsers(ctx context.Context) (*access.Importer, []byte, error) {
	key, err := access.NewImporter()
	if err != nil {
		return nil, nil, err
	}
	text, err := r.DoDocument(ctx, http.MethodPost, adminAPI, accountsPath+"/export", url.Values{"to": {base64.RawURLEncoding.EncodeToString(key.PublicKey())}}, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot export users from the source: %w", err)
	}
	var answer struct {
		Sealed []byte `json:"sealed"`
	}
	if err := json.Unmarshal(text, &answer); err != nil {
		return nil, nil, fmt.Errorf("parsing the users exported by the source: %w", err)
	}
	return key, answer.Sealed, nil
}

// importHoldfastUsers imports accounts, users and access keys from a Holdfast cluster.
func (i *Importer) importHoldfastUsers(ctx context.Context, r *remote, rootKeyUser string) (*ImportedUsers, error) {
	if r.s3.cluster.firstAccount.ID == r.localAccount.ID {
		return nil, invalidArgument("Cannot import users from a cluster into itself.")
	}
	out := &ImportedUsers{Notes: []string{}}
	key, sealed, err := r.s3.exportUsers(ctx)
	if err != nil {
		return nil, invalidArgument("Cannot import users: %v", err)
	}
	o := access.ImportOptions{Update: true}
	if j, err := i.loadJob(ctx, r.name); err == nil && j.isPastFinalPass() { // after the switch, users are managed in this cluster
		o.Update = false
	}
	if rootKeyUser != "" {
		if o.RootUser, err = i.ensureRootKeyUser(ctx, rootKeyUser, out); err != nil {
			return nil, err
		}
	}
	got, err := i.cfg.Users.Import(ctx, key, sealed, o)
	if got != nil {
		out.Accounts, out.Roles, out.Providers = got.Accounts, got.Roles, got.Providers
		out.Policies, out.Groups, out.AccessKeys, out.Kept = got.Policies, got.Groups, got.Keys, got.Same
		out.Users += got.Users
		out.Notes = append(out.Notes, got.Notes...)
	}
	return out, err
}

// ensureRootKeyUser returns the unique ID of the local user who will own the source's root access
// keys. If that user does not exist, ensureRootKeyUser creates it. The new user can access all
// buckets but has no administrative permissions.
func (i *Importer) ensureRootKeyUser(ctx context.Context, name string, result *ImportedUsers) (string, error) {
	account := i.cfg.Users.FirstAccount().ID
	canned, _ := policy.FindCanned(rootPolicy)
	e, err := i.cfg.Users.Get(ctx, account, access.User, name)
	if access.IsNotFound(err) {
		if _, err = i.cfg.Users.Create(ctx, access.Entity{Kind: access.User, Account: account, Name: name}); err == nil {
			err = i.cfg.Users.Attach(ctx, account, access.User, name, canned.ARN)
		}
		if err == nil {
			result.Users++
			result.Notes = append(result.Notes, fmt.Sprintf("the access keys of the source's root user now belong to user %s, which has the policy %s", name, rootPolicy))
			e, err = i.cfg.Users.Get(ctx, account, access.User, name)
		}
	}
	if err != nil {
		return "", err
	}
	if len(e.Inline)+len(e.Groups) > 0 || slices.ContainsFunc(e.Attached, func(a access.Attachment) bool { return a.ARN != canned.ARN }) {
		return "", invalidArgument("User %q already exists and has permissions other than %s. Choose a different name for --root.", name, rootPolicy)
	}
	return e.ID, nil
}
