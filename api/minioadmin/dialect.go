package minioadmin

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"holdfast/identity/policy"
)

// adminResource is stored as the Resource of a statement that has only admin: actions. MinIO allows
// such a statement to omit the element, but IAM does not. In Holdfast, such a statement takes
// effect only if it is a Deny. An Allow statement is still stored, so that clients read back the
// policy that they wrote; otherwise Terraform would report a difference in every plan.
const adminResource = policy.AdminResource

// jsonObject is a decoded JSON object, such as a policy or one of its statements.
type jsonObject = map[string]any

// fromMinIOPolicy converts MinIO-specific policy syntax to IAM syntax. It never changes the
// permissions that a policy grants. It does not validate the document, which is checked later.
func fromMinIOPolicy(doc []byte) []byte {
	return editPolicy(doc, func(p jsonObject) bool {
		id, changed := p["ID"]
		if _, exists := p["Id"]; changed && !exists {
			p["Id"] = id
		}
		delete(p, "ID")
		for _, s := range statementsOf(p) {
			if hasOnlyAdminActions(s) && len(asList(s["Resource"])) == 0 && s["NotResource"] == nil {
				s["Resource"], changed = adminResource, true
			}
		}
		return changed
	})
}

// toMinIOPolicy removes the resources that fromMinIOPolicy added.
func toMinIOPolicy(doc []byte) []byte {
	return editPolicy(doc, func(p jsonObject) (changed bool) {
		for _, s := range statementsOf(p) {
			if s["Resource"] == adminResource && hasOnlyAdminActions(s) {
				delete(s, "Resource")
				changed = true
			}
		}
		return changed
	})
}

// serviceAccountPolicy returns the policy to store for a service account, or "" if the account
// inherits the permissions of its user. Clients request inheritance by sending a policy whose
// elements are all empty.
func serviceAccountPolicy(doc json.RawMessage) string {
	var p jsonObject
	blank := len(doc) == 0 || json.Unmarshal(doc, &p) == nil
	for _, v := range p {
		blank = blank && (v == "" || len(asList(v)) == 0)
	}
	if blank {
		return ""
	}
	return string(fromMinIOPolicy(doc))
}

// editPolicy applies edit to the decoded document. It returns doc itself unless edit reports a
// change.
func editPolicy(doc []byte, edit func(jsonObject) (changed bool)) []byte {
	var p jsonObject
	decoder := json.NewDecoder(bytes.NewReader(doc))
	decoder.UseNumber() // keep the numbers in conditions exact
	if !json.Valid(doc) || decoder.Decode(&p) != nil || !edit(p) {
		return doc
	}
	edited, _ := json.Marshal(p) // cannot fail: the values came from JSON
	return edited
}

func statementsOf(p jsonObject) (statements []jsonObject) {
	for _, v := range asList(p["Statement"]) {
		if s, ok := v.(jsonObject); ok {
			statements = append(statements, s)
		}
	}
	return statements
}

func hasOnlyAdminActions(statement jsonObject) bool {
	actions := asList(statement["Action"])
	return len(actions) > 0 && !slices.ContainsFunc(actions, func(v any) bool {
		action, _ := v.(string)
		return !strings.HasPrefix(strings.ToLower(action), "admin:")
	})
}

// asList returns the values of an element that can be either a single value or an array.
func asList(element any) []any {
	if list, ok := element.([]any); ok || element == nil {
		return list
	}
	return []any{element}
}
