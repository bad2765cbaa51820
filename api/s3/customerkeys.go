package s3

import (
	"encoding/json"
	"net/http"

	"holdfast/bucket/customerkey"
	"holdfast/internal/audit"
	"holdfast/internal/kind"
	"holdfast/object"
)

// The operations on registered SSE-C keys are Holdfast extensions to the S3 API and respond with
// JSON. Mutating operations use POST, because a server that does not recognize the sub-resource
// would treat a PUT as CreateBucket.

// listCustomerKeys returns the bucket's registered keys, without their fingerprints.
func (c *call) listCustomerKeys() error {
	r, err := c.keyRegistry()
	if err != nil {
		return err
	}
	return c.sendKeyList(r.List)
}

func (c *call) keyRegistry() (*customerkey.Registry, error) {
	b, err := c.bucketInfo()
	if err != nil {
		return nil, err
	}
	return customerkey.Decode(b.Documents[object.DocumentCustomerKeys])
}

// registerCustomerKey registers the key that the request's SSE-C headers contain.
func (c *call) registerCustomerKey() error {
	if err := c.parseReadEncryption(); err != nil {
		return err
	}
	if c.customer == nil {
		return badRequest("Send the key to register in the x-amz-server-side-encryption-customer-* headers.")
	}
	return c.changeCustomerKeys(object.CustomerKeyChange{Name: c.query.get("register-customer-key"), Register: c.customer})
}

func (c *call) retireCustomerKey() error {
	return c.changeCustomerKeys(object.CustomerKeyChange{Name: c.query.get("retire-customer-key"), Retire: true})
}

func (c *call) reactivateCustomerKey() error {
	return c.changeCustomerKeysAsRoot(object.CustomerKeyChange{Name: c.query.get("reactivate-customer-key"), Reactivate: true})
}

func (c *call) removeCustomerKey() error {
	return c.changeCustomerKeysAsRoot(object.CustomerKeyChange{Name: c.query.get("remove-customer-key"), Remove: true, Force: c.query.get("force") == "true"})
}

// changeCustomerKeysAsRoot applies a change that undoes a retirement. No policy can grant such a
// change, because the owner may have destroyed the key.
func (c *call) changeCustomerKeysAsRoot(change object.CustomerKeyChange) error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	if who := c.principal; !who.IsRoot() || len(who.Session) > 0 || who.Account.Canonical != b.Owner {
		return kind.New(kind.AccessDenied, "Only the root user of the bucket's account can reactivate or remove a registered key.")
	}
	return c.changeCustomerKeys(change)
}

func (c *call) enforceCustomerKeys() error {
	value := c.query.get("enforce-customer-keys")
	if value != "true" && value != "false" {
		return invalidArgumentValue("enforce-customer-keys", value, "The value must be true or false.")
	}
	enforce := value == "true"
	return c.changeCustomerKeys(object.CustomerKeyChange{Enforce: &enforce})
}

func (c *call) changeCustomerKeys(change object.CustomerKeyChange) error {
	list, err := c.s.cfg.Engine.ChangeCustomerKeys(c.ctx, c.bucket, change)
	if err != nil {
		return err
	}
	return c.sendKeyList(list)
}

// addKeyChangeToAudit adds the details of a requested key registry change, if any, to the audit
// entry. A rejected name is omitted unless it is registered, because it may be a key.
func (c *call) addKeyChangeToAudit(api *audit.API) {
	switch c.route.op {
	case "RegisterCustomerKey", "RetireCustomerKey", "ReactivateCustomerKey", "RemoveCustomerKey":
		if name := c.query.get(c.route.query); api.StatusCode == http.StatusOK || c.isRegisteredKeyName(name) {
			api.KeyName = name
		}
	case "EnforceCustomerKeys":
		enforce := c.query.get(c.route.query) == "true"
		api.Enforce = &enforce
	}
}

func (c *call) isRegisteredKeyName(name string) bool {
	if c.principal == nil { // an unauthenticated request must not cause a lookup
		return false
	}
	r, err := c.keyRegistry()
	return err == nil && r.Find(name) != nil
}

func (c *call) sendKeyList(list customerkey.List) error {
	if list.Keys == nil {
		list.Keys = []customerkey.Key{}
	}
	return c.sendJSON(list)
}

func (c *call) listCustomerKeyVersions() error { return c.listKeyUsage(false) }

func (c *call) listCustomerKeyUploads() error { return c.listKeyUsage(true) }

// listKeyUsage lists the bucket's SSE-C versions or uploads, and reports whether the keys in the
// request can decrypt each one.
func (c *call) listKeyUsage(uploads bool) error {
	// This listing does not group keys by delimiter. Ignoring the parameter would bypass a policy
	// that requires a delimiter in order to hide the keys in subfolders.
	if c.query.has("delimiter") {
		return invalidArgumentValue("delimiter", c.query.get("delimiter"), "This listing does not support a delimiter.")
	}
	if err := c.parseSourceCustomerKey(); err != nil {
		return err
	}
	if err := c.parseReadEncryption(); err != nil {
		return err
	}
	limit, _, err := c.parsePageSize("max-keys", object.MaxListKeys)
	if err != nil {
		return err
	}
	page, err := c.s.cfg.Engine.ListKeyUsage(c.ctx, object.KeyUsageRequest{
		Bucket: c.bucket, Prefix: c.query.get("prefix"), KeyAfter: c.query.get("key-marker"), IDAfter: c.query.get("id-marker"),
		Limit: max(1, limit), Uploads: uploads, Key: c.customer, SourceKey: c.sourceCustomer, Checkpoint: c.query.has("checkpoint"),
	})
	if err == nil && !c.query.has("key-marker") {
		page.Importing, err = c.isImportUnfinished()
	}
	if err == nil && page.Checkpoint != nil {
		err = c.completeCheckpoint(page.Checkpoint)
	}
	if err != nil {
		return err
	}
	return c.sendJSON(page)
}

// sendJSON sends v with status 200. It omits Content-Length, for the reason given in sendXML.
func (c *call) sendJSON(v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	h := newHeaders(c.w.Header())
	h.set("Content-Type", "application/json")
	c.w.WriteHeader(http.StatusOK)
	_, _ = c.w.Write(text) // the client has disconnected if this fails
	return nil
}
