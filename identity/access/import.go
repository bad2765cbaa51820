package access

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"holdfast/identity/policy"
	"holdfast/proto/metapb"
)

const (
	// maxImportBatch is the number of records at which a command is full. It leaves space for the
	// second record of an account and for the change marker.
	importBatch = 40
	// maxImportBatchBytes is the size at which a command is full. A command must fit in one message
	// between nodes.
	importBytes = 512 << 10
)

// ImportResult summarizes an import.
type Imported struct {
	Accounts, Policies, Groups, Users, Roles, Providers, Keys int // number of records created or updated

	Same  int      // number of records that already existed and are identical
	Notes []string // records that were left unchanged or not imported, with reasons
}

// ImportOptions configures Store.Import.
type ImportOptions struct {
	// Update overwrites previously imported records with their current state at the source.
	Update bool
	// RootUser is the unique ID of the user who receives the access keys of the source's root. As
	// root keys of this cluster they would gain permissions. If RootUser is empty, these keys are
	// not imported.
	RootUser string
}

// importJob holds the state of an import in progress.
type arriving struct {
	ImportOptions
	s       *Store
	from    *Export
	ids     map[string]string // source ID to local ID; "" if the record was not imported
	refused map[string]bool   // accounts that are invalid or conflict with a local account
	out     *Imported
}

// importOutcome is the result of importing one record: a counter to increment, or a note.
type outcome struct {
	count *int
	note  string
}

// An importStep imports one record.
type step func(c *edit) (outcome, error)

// Import imports the IAM data of another cluster. It preserves unique IDs and uses them to
// recognize records from earlier imports. An unrelated local record with the same name is left
// unchanged and receives no keys from the source.
//
// A user is skipped if any of its policies or groups cannot be imported, because a missing Deny
// statement could give it more permissions than it has at the source.
func (s *Store) Import(ctx context.Context, key *Importer, sealed []byte, o ImportOptions) (*Imported, error) {
	from, err := key.open(sealed, &s.root.Account)
	if err != nil {
		return nil, err
	}
	if len(from.Unread) > 0 { // an unreadable record may contain a Deny statement
		return nil, refuse(CodeUnmodifiable, "The source cluster cannot read these records: %s. Delete these users, groups, policies or keys at the source, and try again.", strings.Join(from.Unread, ", "))
	}
	a := &arriving{ImportOptions: o, s: s, from: from, ids: map[string]string{}, refused: map[string]bool{}, out: &Imported{Notes: []string{}}}
	for _, steps := range [][]step{a.accounts(), a.policies(), a.entities(Group), a.entities(User), a.entities(Role), a.providers(), a.keys()} {
		if err := a.write(ctx, steps); err != nil {
			return a.out, err
		}
	}
	if o.Update {
		return a.out, a.extraKeys(ctx)
	}
	return a.out, nil
}

// runSteps runs the steps, batching their writes into as few commands as the limits allow.
func (a *arriving) write(ctx context.Context, steps []step) error {
	for len(steps) > 0 {
		var done []outcome
		err := a.s.change(ctx, func(c *edit) error { // may run more than once
			done = done[:0]
			for _, do := range steps {
				if len(c.changes) >= importBatch || sizeOf(c.changes) >= importBytes {
					break
				}
				o, err := do(c)
				if refused, ok := AsError(err); ok {
					o.note += ": " + refused.Message
				} else if err != nil {
					return err
				}
				done = append(done, o)
			}
			return nil
		})
		if err != nil {
			return err
		}
		for _, o := range done {
			if o.note != "" {
				a.out.Notes = append(a.out.Notes, o.note)
			} else {
				*o.count++
			}
		}
		steps = steps[len(done):]
	}
	return nil
}

func sizeOf(changes []*metapb.DocumentChange) (n int) {
	for _, c := range changes {
		n += len(c.Value)
	}
	return n
}

// putRecord writes want if the record is new, or if it differs and Update is set. have is the local
// record, or nil.
func (a *arriving) put(c *edit, table int, at, what string, have, want any, count *int) outcome {
	switch {
	case have != nil && sameRecord(have, want):
		return outcome{count: &a.out.Same}
	case have != nil && !a.Update:
		return outcome{note: what + " has changed here or at the source since it was imported, and was left unchanged"}
	}
	c.put(table, at, want)
	return outcome{count: count}
}

// sameRecord reports whether a and b have the same JSON encoding.
func sameRecord(a, b any) bool {
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

func (a *arriving) accounts() (steps []step) {
	for _, d := range a.from.Accounts {
		steps = append(steps, func(c *edit) (outcome, error) {
			what, at := "account "+d.Name, strings.ToLower(d.Name)
			if err := checkName("name", d.Name, 64); err != nil {
				a.refused[d.ID] = true
				return outcome{note: what}, err
			}
			old, there := c.n.tables[tableAccounts].docs[at]
			have, _ := old.value.(*accountDoc)
			if other, taken := c.n.accounts[d.ID]; there && (have == nil || have.ID != d.ID || have.Canonical != d.Canonical) || taken && have == nil && other.ID == d.ID || a.s.isFirst(d.Name) {
				a.refused[d.ID] = true
				return outcome{note: what + " conflicts with an existing account, so none of its records were imported: rename one of them and try again"}, nil
			}
			if have != nil {
				d := *d
				d.Email = have.Email // keep the local address, because the source's may be in use
				return a.put(c, tableAccounts, at, what, have, &d, &a.out.Accounts), nil
			}
			if _, taken := c.n.tables[tableEmails].docs[strings.ToLower(d.Email)]; taken {
				without := *d
				without.Email = ""
				d = &without
			}
			if err := c.takeEmail(d.Email, d.ID); err != nil {
				return outcome{note: what}, err
			}
			return a.put(c, tableAccounts, at, what, nil, d, &a.out.Accounts), nil
		})
	}
	return steps
}

// isAccountMissing reports whether the account was rejected or does not exist in this cluster.
func (a *arriving) strange(c *edit, account string) bool {
	_, there := c.n.accounts[account]
	return a.refused[account] || !there
}

func (a *arriving) policies() (steps []step) {
	for _, m := range a.from.Policies {
		steps = append(steps, func(c *edit) (outcome, error) {
			what, at := "policy "+m.Name, place(m.Account, m.Name)
			if a.strange(c, m.Account) {
				return outcome{note: what + " was not imported because its account was not imported"}, nil
			}
			v, _ := m.Version(m.Default)
			if err := errors.Join(checkName("policyName", m.Name, 128), checkPath(&m.Path), checkTags(m.Tags), valid(v.Document, policy.Rules{Name: m.Name})); err != nil {
				a.ids[m.ID] = ""
				return outcome{note: what}, err
			}
			old, there := c.n.tables[tablePolicies].docs[at]
			have, _ := old.value.(*Managed)
			switch {
			case !there:
				return a.put(c, tablePolicies, at, what, nil, m, &a.out.Policies), nil
			case have != nil && have.ID == m.ID:
				return a.put(c, tablePolicies, at, what, have, m, &a.out.Policies), nil
			case have != nil && have.ARN() == m.ARN():
				if h, ok := have.Version(have.Default); ok && bytes.Equal(policy.Compact([]byte(h.Document)), policy.Compact([]byte(v.Document))) {
					a.ids[m.ID] = have.ID
					return outcome{count: &a.out.Same}, nil
				}
			}
			a.ids[m.ID] = ""
			return another(what), nil
		})
	}
	return steps
}

// nameConflict returns the outcome for a record whose name is used by an unrelated local record.
func another(what string) outcome {
	return outcome{note: what + " conflicts with an existing one, which was left unchanged: delete or rename one of them and try again"}
}

// validateStoredPolicy compiles doc with the size limit for stored policies and returns any error.
func valid(doc string, r policy.Rules) error {
	r.MaxSize = maxDocumentLen
	_, err := policy.Compile([]byte(doc), r)
	return err
}

func (a *arriving) entities(k Kind) (steps []step) {
	t, count := traits[k], [...]*int{User: &a.out.Users, Group: &a.out.Groups, Role: &a.out.Roles}[k]
	for _, e := range a.from.Entities[k] {
		e.Kind = k
		steps = append(steps, func(c *edit) (outcome, error) {
			what, at := t.word+" "+e.Name, place(e.Account, e.Name)
			if a.strange(c, e.Account) {
				return outcome{note: what + " was not imported because its account was not imported"}, nil
			}
			if err := errors.Join(checkName(t.field, e.Name, t.longest), checkPath(&e.Path), e.checkRest(), e.checkDocuments()); err != nil {
				a.ids[e.ID] = ""
				return outcome{note: what}, err
			}
			e, whole := a.here(e)
			if !whole {
				a.ids[e.ID] = ""
				return outcome{note: what + " was not imported because one of its policies or groups was not imported"}, nil
			}
			old, there := c.n.tables[t.table].docs[at]
			have, _ := old.value.(*Entity)
			switch {
			case have != nil && have.ID == e.ID:
				return a.put(c, t.table, at, what, have, e, count), nil
			case have != nil && have.alike(e) && (k != User || a.from.sharesKey(c.n, have.ID, e.ID)):
				a.ids[e.ID] = have.ID
				return outcome{count: &a.out.Same}, nil
			case there:
				a.ids[e.ID] = ""
				return another(what), nil
			}
			if was := c.n.byID[e.ID]; was != nil { // renamed at the source
				if !a.Update || was.Kind != k {
					return outcome{note: what + " is named " + was.Name + " in this cluster and was not renamed"}, nil
				}
				c.drop(t.table, place(was.Account, was.Name))
			}
			return a.put(c, t.table, at, what, nil, e, count), nil
		})
	}
	return steps
}

// validatePolicies validates the entity's inline policies and, for a role, its trust policy.
func (e *Entity) checkDocuments() error {
	for _, name := range e.InlineNames() {
		if err := valid(e.Inline[name], policy.Rules{Name: "inline/" + name}); err != nil {
			return err
		}
	}
	if e.Kind != Role {
		return nil
	}
	return valid(e.Trust, e.trustRules())
}

// isEquivalent reports whether two entities are equal except for their ID, creation time and group
// order.
func (e *Entity) alike(other *Entity) bool {
	c := *e
	c.ID, c.Created = other.ID, other.Created
	c.Groups = slices.Sorted(slices.Values(e.Groups))
	o := *other
	o.Groups = slices.Sorted(slices.Values(other.Groups))
	return sameRecord(&c, &o)
}

// withLocalIDs returns a copy of a source entity that references groups, policies and users by
// their local IDs. complete reports whether all of its policies and groups were imported.
func (a *arriving) here(from *Entity) (e *Entity, whole bool) {
	e = from.copied()
	whole = true
	for i, id := range e.Groups {
		e.Groups[i] = a.id(id)
		whole = whole && e.Groups[i] != ""
	}
	for i := range e.Attached {
		e.Attached[i].ID = a.id(e.Attached[i].ID)
		whole = whole && e.Attached[i].ID != ""
	}
	if len(from.TrustIDs) > 0 {
		e.TrustIDs = map[string]string{}
		for arn, id := range from.TrustIDs {
			// a skipped principal keeps its source ID, so it cannot match a local one with the same
			// name
			e.TrustIDs[arn] = cmp.Or(a.id(id), id)
		}
	}
	return e, whole
}

// localID maps a unique ID at the source to the local ID. It returns "" if the record was rejected.
func (a *arriving) id(there string) string {
	if here, known := a.ids[there]; known {
		return here
	}
	return there
}

func (a *arriving) providers() (steps []step) {
	for _, p := range a.from.Providers {
		steps = append(steps, func(c *edit) (outcome, error) {
			what, at := "identity provider "+p.Name(), place(p.Account, p.Name())
			if a.strange(c, p.Account) {
				return outcome{note: what + " was not imported because its account was not imported"}, nil
			}
			if err := p.check(); err != nil {
				return outcome{note: what}, err
			}
			old, there := c.n.tables[tableProviders].docs[at]
			have, _ := old.value.(*Provider)
			if there && (have == nil || !have.Created.Equal(p.Created)) {
				return another(what), nil
			}
			if have == nil {
				return a.put(c, tableProviders, at, what, nil, p, &a.out.Providers), nil
			}
			return a.put(c, tableProviders, at, what, have, p, &a.out.Providers), nil
		})
	}
	return steps
}

func (a *arriving) keys() (steps []step) {
	for _, x := range a.from.Keys {
		steps = append(steps, func(c *edit) (outcome, error) {
			what, user := "access key "+x.AccessKey, a.id(x.User)
			if x.User == "" && x.Account == a.s.root.Account.ID {
				if user = a.RootUser; user == "" {
					return outcome{note: what + " belongs to the root of the source cluster: to import it, specify a user to receive it"}, nil
				}
			} else if x.User != "" && c.n.byID[user] == nil || a.strange(c, x.Account) {
				return outcome{note: what + " was not imported because its owner was not imported"}, nil
			}
			d := keyDoc{Account: x.Account, User: user, Off: x.Off, Created: x.Created, Expires: x.Expires, Policy: x.Policy}
			old, there := c.n.tables[tableKeys].docs[x.AccessKey]
			have, _ := old.value.(*Key)
			if x.AccessKey == a.s.cfg.Root.User || there && (have == nil || have.Account != x.Account || have.User != user) {
				return another(what), nil
			}
			if err := errors.Join(a.s.checkGiven(GivenKey{AccessKey: x.AccessKey, SecretKey: x.SecretKey}), a.s.checkTerms(&d, false)); err != nil {
				return outcome{note: what}, err
			}
			if have != nil && have.Has(x.SecretKey) && have.Active != x.Off && have.Expires.Equal(x.Expires) && have.Policy == x.Policy {
				return outcome{count: &a.out.Same}, nil
			}
			if have != nil && !a.Update {
				return outcome{note: what + " has changed here or at the source since it was imported, and was left unchanged"}, nil
			}
			var err error
			if d.Secret, err = a.s.secrets.seal([]byte(x.SecretKey), d.bound(x.AccessKey)); err != nil {
				return outcome{}, err
			}
			c.put(tableKeys, x.AccessKey, &d)
			return outcome{count: &a.out.Keys}, nil
		})
	}
	return steps
}
