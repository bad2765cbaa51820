package iam

import (
	"strconv"
	"strings"
	"time"

	"holdfast/identity/access"
)

// keyOwner is whose keys a request is about: a user by name, or "" for the account's root.
func (c *call) keyOwner() (string, error) {
	switch name := c.get("UserName"); {
	case name != "":
		e, err := c.s.cfg.Store.Get(c.ctx, c.account, access.User, name)
		if err != nil {
			return "", err
		}
		return e.Name, nil
	case c.who.IsRoot():
		return "", nil
	case c.who.Name == "":
		return "", fail(access.CodeValidation, "Must specify userName when calling with non-User credentials")
	}
	return c.who.Name, nil
}

// parameterExpiration is when an access key ends, which AWS does not have. Keys without one last until they are deleted.
const parameterExpiration = "Expiration"

func (c *call) createAccessKey() error {
	user, err := c.keyOwner()
	if err != nil {
		return err
	}
	var ends time.Time
	if c.form.Has(parameterExpiration) { // an empty one may be a variable that was not set
		if ends, err = time.Parse(time.RFC3339, c.get(parameterExpiration)); err != nil || ends.IsZero() {
			return fail(access.CodeValidation, "Expiration must be a time such as 2026-12-24T18:00:00Z")
		}
	}
	if own := c.keyDeadline(); !own.IsZero() && (ends.IsZero() || ends.After(own)) {
		ends = own // else the key would outlive itself
	}
	k, secret, err := c.s.cfg.Store.CreateKey(c.ctx, c.account, user, nil, ends)
	if err != nil {
		return err
	}
	c.noteNewKey(k.AccessKey)
	c.out.in("AccessKey", func() {
		c.out.Elem("UserName", user)
		c.out.Elem("AccessKeyId", k.AccessKey)
		c.out.Elem("Status", c.keyStatus(k))
		c.out.Elem("SecretAccessKey", secret.SecretKey)
		c.out.date("CreateDate", k.Created)
		c.out.date(parameterExpiration, k.Expires)
	})
	return nil
}

// keyStatus says Inactive of a key that has ended, too: AWS's clients do not know that there is an end.
func (c *call) keyStatus(k *access.Key) string {
	if k.Active && (k.Expires.IsZero() || c.s.cfg.Now().Before(k.Expires)) {
		return "Active"
	}
	return "Inactive"
}

func (c *call) listAccessKeys() error {
	user, err := c.keyOwner()
	if err != nil {
		return err
	}
	keys, err := c.s.cfg.Store.Keys(c.ctx, c.account, user)
	if err != nil {
		return err
	}
	if user != "" {
		c.out.Elem("UserName", user)
	}
	return page(c, "AccessKeyMetadata", keys, func(k *access.Key) string { return k.AccessKey }, func(k *access.Key) {
		c.out.Open("member")
		c.out.Some("UserName", user)
		c.out.Elem("AccessKeyId", k.AccessKey)
		c.out.Elem("Status", c.keyStatus(k))
		c.out.date("CreateDate", k.Created)
		c.out.date(parameterExpiration, k.Expires)
		c.out.Elem("HasPolicy", strconv.FormatBool(k.Policy != "")) // an extension, like Expiration
		c.out.Close("member")
	})
}

func (c *call) updateAccessKey() error {
	user, err := c.keyOwner()
	if err != nil {
		return err
	}
	key, err := c.must("AccessKeyId")
	if err != nil {
		return err
	}
	status, err := c.must("Status")
	if err != nil {
		return err
	}
	if status != "Active" && status != "Inactive" {
		return fail(access.CodeValidation, "Value '%s' at 'status' failed to satisfy constraint: Member must satisfy enum value set: [Active, Inactive]", status)
	}
	if status == "Active" {
		if err := c.checkEnable(user, key); err != nil {
			return err
		}
	}
	return c.s.cfg.Store.SetKey(c.ctx, c.account, user, key, status == "Active")
}

func (c *call) deleteAccessKey() error {
	user, err := c.keyOwner()
	if err != nil {
		return err
	}
	key, err := c.must("AccessKeyId")
	if err != nil {
		return err
	}
	return c.s.cfg.Store.DeleteKey(c.ctx, c.account, user, key)
}

// namedKey is the access key that the request names alone, and whose it is: nil is the root. Keys of other accounts
// are not there.
func (c *call) namedKey() (*access.Key, *access.Entity, error) {
	name, err := c.must("AccessKeyId")
	if err != nil {
		return nil, nil, err
	}
	k, err := c.s.cfg.Store.Key(c.ctx, name)
	if err != nil {
		return nil, nil, err
	}
	if k.Account != c.account {
		return nil, nil, fail(access.CodeNoSuchEntity, "The Access Key with id %s cannot be found.", name)
	}
	owner, _, err := c.s.cfg.Store.Find(c.ctx, k.User)
	return k, owner, err
}

// keyUser is whose access key the request names: who may manage the own keys may ask for their last use. Who may not is
// not told whose it is.
func keyUser(c *call) (resource, error) {
	k, owner, err := c.namedKey()
	if _, refused := access.AsError(err); refused { // which the operation does, for who may ask for all
		return resource{arn: everything}, nil
	}
	switch {
	case err != nil:
		return resource{}, err
	case owner == nil:
		return resource{arn: access.RootARN(k.Account), told: everything}, nil
	}
	return resource{arn: owner.ARN(), tags: owner.Tags, told: everything}, nil
}

func (c *call) getAccessKeyLastUsed() error {
	k, owner, err := c.namedKey()
	if err != nil {
		return err
	}
	last, err := c.s.cfg.Store.LastUsed(c.ctx, k.AccessKey)
	if err != nil {
		return err
	}
	if owner != nil {
		c.out.Elem("UserName", owner.Name)
	}
	c.out.in("AccessKeyLastUsed", func() {
		c.out.date("LastUsedDate", last.At)
		service, region := cut(last.What)
		c.out.Elem("ServiceName", service)
		c.out.Elem("Region", region)
	})
	return nil
}

// cut takes service/region apart.
func cut(what string) (service, region string) {
	if what == "" {
		return "N/A", "N/A"
	}
	service, region, _ = strings.Cut(what, "/")
	return service, region
}
