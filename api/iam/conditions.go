package iam

import (
	"cmp"
	"maps"
	"strconv"
	"strings"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// keys are the condition keys of a request about something with such tags. What denies by one that is missing denies nothing: each has to be here that
// an operation can have.
func (c *call) keys(tags []access.Tag) map[string][]string {
	address, secure := c.s.cfg.Client(c.r)
	keys := map[string][]string{"aws:securetransport": {strconv.FormatBool(secure)}}
	for key, v := range map[string]string{
		"aws:sourceip": cmp.Or(address, policy.UnknownAddress), "aws:useragent": c.r.UserAgent(), "aws:referer": c.r.Referer(), "iam:policyarn": c.get("PolicyArn"),
	} {
		if v != "" {
			keys[key] = []string{v}
		}
	}
	maps.Copy(keys, c.who.Tags)
	for _, t := range tags { // AWS has them by two names
		name := strings.ToLower(t.Key)
		keys["aws:resourcetag/"+name], keys["iam:resourcetag/"+name] = []string{t.Value}, []string{t.Value}
	}
	c.tagKeys(keys)
	return keys
}

// tagKeys adds those about tags that the request sets or takes away. A list that is too long fails the operation.
func (c *call) tagKeys(keys map[string][]string) {
	set, _ := c.tags()
	for _, t := range set {
		keys["aws:requesttag/"+strings.ToLower(t.Key)] = []string{t.Value}
		keys["aws:tagkeys"] = append(keys["aws:tagkeys"], t.Key)
	}
	dropped, _ := c.untagged()
	for _, t := range dropped {
		keys["aws:tagkeys"] = append(keys["aws:tagkeys"], t.Key)
	}
}

// unbuilt are parameters that would narrow what somebody may, ask for a second factor, or name a service that is not here.
var unbuilt = [...]string{"ContextProvider", "IdentityCenterInstanceArn", "PermissionsBoundary", "ProvidedContexts", "SerialNumber", "SourceIdentity", "TokenCode", "TransitiveTagKeys"}

// refuseUnbuilt refuses what must not be dropped in silence.
func (c *call) refuseUnbuilt() error {
	for name := range c.form.Values {
		first, _, _ := strings.Cut(name, ".")
		for _, u := range unbuilt {
			if first == u {
				return fail(codeNotImplemented, "%s is not implemented.", u)
			}
		}
	}
	return nil
}
