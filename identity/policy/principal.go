package policy

import (
	"slices"
	"strings"
)

// principals is a statement's Principal or NotPrincipal.
type principals struct {
	negated   bool
	everyone  bool // "*", which includes anonymous callers
	accounts  []string
	canonical []string
	arns      []string // users, roles, sessions and identity providers
	ids       []string // unique IDs of the principals that are in Rules.IDs
	services  []string
	entries   []principal
}

// principal is one principal as written in the document.
type principal struct {
	provider string // AWS, CanonicalUser, Federated or Service; empty for a bare "*"
	name     string
}

// matchGrade indicates how specifically a statement names the request's principal.
type matchGrade uint8

const (
	gradeNone    matchGrade = iota
	gradeAccount            // the statement names the principal's account
	gradeEntity             // the statement names the user, the role or everyone
	gradeSession            // the statement names the role session
)

func (pr *principals) match(p *Principal) matchGrade {
	switch {
	case pr.negated:
		if pr.isExcluded(p) {
			return gradeNone
		}
		return gradeEntity
	case pr.everyone:
		return gradeEntity
	case p.Type == Anonymous:
		return gradeNone
	case p.Type == Service && slices.Contains(pr.services, p.Name):
		return gradeEntity
	case pr.hasSession(p):
		return gradeSession
	case pr.hasEntity(p):
		return gradeEntity
	case pr.hasAccount(p) && p.Type == Root:
		return gradeEntity
	case pr.hasAccount(p):
		return gradeAccount
	}
	return gradeNone
}

// isExcluded reports whether a NotPrincipal element exempts p from the statement. As on AWS,
// listing an account exempts only its root user, so other users and roles must be listed
// separately.
func (pr *principals) isExcluded(p *Principal) bool {
	switch {
	case pr.everyone:
		return true
	case p.Type == Anonymous:
		return false
	case p.Type == Root:
		return pr.hasAccount(p)
	case p.Type == Service:
		return slices.Contains(pr.services, p.Name)
	}
	return pr.hasEntity(p) || pr.hasSession(p)
}

func (pr *principals) hasEntity(p *Principal) bool {
	if p.ARN != "" && slices.Contains(pr.arns, p.ARN) {
		return true
	}
	entity, _, _ := strings.Cut(p.ID, ":")
	return len(pr.ids) > 0 && entity != "" && slices.Contains(pr.ids, entity)
}

func (pr *principals) hasSession(p *Principal) bool {
	return p.SessionARN != "" && (slices.Contains(pr.arns, p.SessionARN) || slices.Contains(pr.ids, p.ID))
}

func (pr *principals) hasAccount(p *Principal) bool {
	return p.Account != "" && slices.Contains(pr.accounts, p.Account) || p.CanonicalID != "" && slices.Contains(pr.canonical, p.CanonicalID)
}

// parsePrincipals compiles a Principal or NotPrincipal element.
func (r Rules) parsePrincipals(n node, negated bool) (*principals, error) {
	s := &principals{negated: negated}
	if n.typ == jsonString && n.text == "*" {
		s.everyone = true
		s.entries = append(s.entries, principal{name: "*"})
		return s, nil
	}
	if n.typ != jsonObject {
		return nil, r.newError(faultPrincipal, quoted(n.text), `Principal must be "*" or an object such as {"AWS": …}`)
	}
	ignored := false
	for _, m := range n.members {
		names, ok := m.value.texts(jsonString)
		if !ok {
			return nil, r.newError(faultPrincipal, quoted(m.name), "Principal, "+truncate(m.name)+": the value must be a string or a list of strings")
		}
		for _, name := range names {
			// In MinIO, a principal other than "*" matches no caller. An ARN with an account ID was
			// written for this cluster, but one without it may be an ineffective leftover.
			if r.Dialect == MinIO && !negated && r.withDefaultAccount(name) != name {
				if r.Strict {
					return nil, r.newError(faultPrincipal, quoted(m.name)+":"+quoted(name), "Principal "+quoted(name)+
						" has no effect in MinIO; remove it, or write "+quoted(r.withDefaultAccount(name))+" to refer to that identity")
				}
				ignored = true
				continue
			}
			if !s.add(m.name, r.withDefaultAccount(name), r.IDs) {
				return nil, r.newError(faultPrincipal, quoted(m.name)+":"+quoted(name), principalHint(m.name, name))
			}
		}
	}
	if len(s.entries) == 0 && !ignored {
		return nil, r.newError(faultEmpty, "Principal", "Principal is empty")
	}
	return s, nil
}

// principalHint returns a message that explains why a principal is invalid.
func principalHint(principalType, name string) string {
	allowed := ""
	switch principalType {
	case "AWS":
		if strings.HasPrefix(name, "AIDA") || strings.HasPrefix(name, "AROA") {
			return "Principal, AWS: " + quoted(name) + " is the unique ID of a user or role that has been deleted; remove it"
		}
		if strings.Contains(name, ":group/") {
			return "Principal, AWS: " + quoted(name) + " is a group, which cannot be a principal; list its users instead"
		}
		allowed = `"*", a 12-digit account ID, or the ARN of a root, user, role or role session, without wildcards`
	case "CanonicalUser":
		allowed = "the canonical ID of an account"
	case "Federated":
		allowed = "the ARN of an identity provider, without wildcards"
	case "Service":
		allowed = "a name without wildcards"
	default:
		return "Principal has the unknown key " + quoted(principalType) + "; the allowed keys are AWS, CanonicalUser, Federated and Service"
	}
	return "Principal, " + principalType + ": " + quoted(name) + " must be " + allowed
}

// withDefaultAccount inserts r.Account into an ARN that has no account.
func (r Rules) withDefaultAccount(name string) string {
	if r.Account == "" {
		return name
	}
	for _, front := range []string{"arn:aws:iam::", "arn:aws:sts::"} {
		if after, ok := strings.CutPrefix(name, front+":"); ok {
			return front + r.Account + ":" + after
		}
	}
	return name
}

// add adds a principal and reports whether it is well formed.
func (pr *principals) add(principalType, name string, ids map[string]string) bool {
	if name == "" || len(name) > maxPrincipalLen {
		return false
	}
	pr.entries = append(pr.entries, principal{principalType, name})
	switch principalType {
	case "AWS":
		return pr.addAWS(name, ids[name])
	case "CanonicalUser":
		pr.canonical = append(pr.canonical, name)
		return isAlphanumeric(name)
	case "Federated":
		pr.arns = append(pr.arns, name)
		return !strings.ContainsAny(name, "*? ")
	case "Service":
		pr.services = append(pr.services, name)
		return !strings.ContainsAny(name, "*? ")
	}
	return false
}

// maxPrincipalLen is the maximum length of a principal in bytes. The longest possible role ARN has
// about 600 bytes.
const maxPrincipalLen = 2048

func (pr *principals) addAWS(name, id string) bool {
	if name == "*" {
		pr.everyone = true
		return true
	}
	if isAccountID(name) {
		pr.accounts = append(pr.accounts, name)
		return true
	}
	service, account, entity, ok := splitPrincipalARN(name)
	if !ok {
		return false
	}
	if service == "iam" && entity == "root" {
		pr.accounts = append(pr.accounts, account)
		return true
	}
	kind, rest, _ := strings.Cut(entity, "/")
	switch {
	case rest == "":
		return false
	case service == "iam" && (kind == "user" || kind == "role"):
	case service == "sts" && kind == "assumed-role" && strings.Contains(rest, "/"):
	case service == "sts" && kind == "federated-user":
	default:
		return false
	}
	if id != "" {
		pr.ids = append(pr.ids, id)
	} else {
		pr.arns = append(pr.arns, name)
	}
	return true
}

// splitPrincipalARN splits a principal's ARN. It rejects wildcards.
func splitPrincipalARN(arn string) (service, account, entity string, ok bool) {
	part := strings.SplitN(arn, ":", 6)
	if len(part) != 6 || part[0] != "arn" || part[1] != "aws" || part[3] != "" || strings.ContainsAny(arn, "*? ${}") {
		return "", "", "", false
	}
	return part[2], part[4], part[5], isAccountName(part[4])
}

// isAccountID reports whether s is a 12-digit AWS account ID. A principal that is not an ARN can
// name an account only in this form.
func isAccountID(s string) bool {
	return len(s) == 12 && strings.Trim(s, "0123456789") == ""
}

// isAccountName reports whether s is valid in the account field of an ARN. It also accepts the
// tenant names that other S3 servers use, so that their policies can be imported. A principal with
// a tenant name never matches a caller.
func isAccountName(s string) bool {
	return s != "" && len(s) <= 64 && strings.Trim(s, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-") == ""
}

func isAlphanumeric(s string) bool {
	return strings.Trim(s, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789") == ""
}
