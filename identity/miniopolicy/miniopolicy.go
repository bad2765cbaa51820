// Package miniopolicy decides which policies have MinIO's meaning (dialect.go), and translates the
// policies of MinIO's users into IAM documents.
//
// Package policy evaluates the original, after syntax.go has converted the syntax that IAM rejects.
// The translation is stored with it, for the IAM API and for nodes that run release 0.5.0 or
// earlier. It approximates MinIO's meaning: implied.go adds the actions and resources that MinIO
// implies, and tags.go allows tags on uploads and copies.
//
// Translate does not validate documents. An invalid document stays invalid, so that
// policy.Compile reports the error.
package miniopolicy

import (
	"encoding/json"
	"path"
	"slices"
	"strings"

	"holdfast/identity/policy"
)

// MaxSize is the maximum size of a translated user policy in bytes, excluding white space. MinIO
// accepts 20 KiB, and the translation adds entries.
const MaxSize = 32 << 10

// Use specifies where a policy comes from and what it applies to.
type Use uint8

const (
	// ImportedUser is the policy of a user, group or service account in an import.
	ImportedUser Use = iota
	// BucketPolicy is a bucket policy. The translation corrects only the case of element names.
	BucketPolicy
	// AdminAPI is a policy that a client stores through MinIO's admin API. Its author may have written
	// it for Holdfast, so the translation keeps the entries that have no effect in MinIO.
	AdminAPI
	// SyntaxOnly is like AdminAPI, but the translation does not change the permissions.
	SyntaxOnly
)

// Translation is a MinIO policy rewritten as an IAM document.
type Translation struct {
	// Text is the IAM document. It is empty if an imported policy has no statement with an effect.
	Text string
	// Notes describes the differences from MinIO, for the operator.
	Notes []string
}

// translator holds a policy during its translation.
type translator struct {
	use        Use
	text       string // the document as of the last call to encode
	top        map[string]any
	statements []statement
	changed    bool // text is outdated
	notes      []string
}

// Translate translates a policy. It returns a policy that exceeds a limit unchanged.
func Translate(doc []byte, use Use) Translation {
	if isTooLarge(doc) {
		return Translation{Text: string(doc)}
	}
	t := newTranslator(doc, use)
	if t.top == nil {
		return Translation{Text: t.text}
	}
	if use == ImportedUser {
		t.removeAdminStatements("Allow")
	}
	if t.noteDifferences(); use == BucketPolicy {
		return Translation{t.encode(), t.notes}
	}
	if t.convertSyntax(); use != SyntaxOnly {
		t.approximate()
	}
	return Translation{t.encode(), t.notes}
}

func isTooLarge(doc []byte) bool {
	return len(doc) > policy.MaxRaw || len(policy.Compact(doc)) > MaxSize
}

// noteDifferences adds notes about the statements that need the operator's attention.
func (t *translator) noteDifferences() {
	if allowsWithout(t.statements, policy.DeleteObject, policy.DeleteObjectVersion) {
		t.notes = append(t.notes, "deleting a specific version requires s3:DeleteObjectVersion here, which was not added")
	}
	if strings.Contains(t.text, "aws:SourceIp") {
		t.notes = append(t.notes, "if clients connect through a proxy, list it in --trusted-proxy, or aws:SourceIp will not be the client's address")
	}
}

// approximate changes the permissions so that AWS's meaning of the policy is close to MinIO's.
func (t *translator) approximate() {
	if t.use != AdminAPI {
		t.removeIneffectiveActions()
	}
	t.addImplied(slices.Concat(versionActions, otherImpliedActions))
	t.addUploadTags()
}

// EarlierTranslations returns the documents that imports by releases up to 0.5.0 stored for a user
// policy.
func EarlierTranslations(doc []byte) []string {
	t := newTranslator(doc, ImportedUser)
	if t.top == nil || isTooLarge(doc) {
		return []string{t.text}
	}
	t.removeAdminStatements("Allow", "Deny")
	t.convertSyntax()
	unexpanded := t.encode()
	t.addImplied(versionActions)
	withoutTags := t.encode()
	t.addUploadTags()
	return []string{unexpanded, withoutTags, t.encode(), Translate([]byte(unexpanded), ImportedUser).Text}
}

// HasDeny reports whether a policy has a Deny statement.
func HasDeny(doc []byte) bool {
	return slices.ContainsFunc(newTranslator(doc, ImportedUser).statements, func(s statement) bool { return s["Effect"] == "Deny" })
}

// newTranslator decodes doc. The result has no top element unless doc is an object whose statements
// are objects, and within the limit on their number.
func newTranslator(doc []byte, use Use) *translator {
	t := &translator{use: use, text: string(doc)}
	var top map[string]any
	decoder := json.NewDecoder(strings.NewReader(t.text))
	decoder.UseNumber() // keep the numbers in conditions exact
	if !json.Valid(doc) || decoder.Decode(&top) != nil {
		return t
	}
	t.correctCase(top, "Version", "Id", "Statement")
	for _, v := range asList(top["Statement"]) {
		s, ok := v.(map[string]any)
		if !ok {
			return t
		}
		t.correctCase(s, "Sid", "Effect", "Principal", "Action", "NotAction", "Resource", "NotResource", "Condition")
		t.statements = append(t.statements, s)
	}
	if len(t.statements) > 0 && len(t.statements) <= policy.MaxStatements {
		t.top = top
	}
	return t
}

// encode returns the current document, which is the original text if nothing has changed.
func (t *translator) encode() string {
	if len(t.statements) == 0 {
		return ""
	}
	if t.changed {
		t.top["Statement"] = t.statements
		text, _ := json.Marshal(t.top) // cannot fail: the values came from JSON
		t.text, t.changed = string(text), false
	}
	return t.text
}

// statement is a decoded policy statement.
type statement map[string]any

// matches reports whether the statement applies to an action.
func (s statement) matches(action string) bool {
	if excluded, ok := s["NotAction"]; ok {
		return !MatchesAction(Strings(excluded), action)
	}
	return MatchesAction(Strings(s["Action"]), action)
}

// allows reports whether the statement is an Allow statement that applies to an action.
func (s statement) allows(action string) bool { return s["Effect"] == "Allow" && s.matches(action) }

// hasOnlyActionsOf reports whether the statement lists actions, and all of them belong to the given
// services.
func (s statement) hasOnlyActionsOf(services ...string) bool {
	actions := Strings(s["Action"])
	return len(actions) > 0 && !slices.ContainsFunc(actions, func(action string) bool {
		service, _, _ := strings.Cut(strings.ToLower(action), ":")
		return !slices.Contains(services, service)
	})
}

// MatchesAction reports whether the action matches any of the patterns, which may contain
// wildcards.
func MatchesAction(patterns []string, action string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		ok, err := path.Match(strings.ToLower(pattern), strings.ToLower(action))
		return ok && err == nil
	})
}

// Strings converts a decoded JSON string or array of strings to a slice. Values of other types
// become empty strings, which are invalid in a policy.
func Strings(element any) (out []string) {
	if list, ok := element.([]string); ok {
		return slices.Clone(list)
	}
	for _, v := range asList(element) {
		s, _ := v.(string)
		out = append(out, s)
	}
	return out
}

// asList returns the values of an element that can be either a single value or an array.
func asList(element any) []any {
	if list, ok := element.([]any); ok || element == nil {
		return list
	}
	return []any{element}
}

func sortedSet(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }
