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
	// maxImportBatch is the number of document changes after which an import starts a new metadata
	// command. The value leaves capacity in the command for an account's email record and for the
	// marker document that signals IAM changes.
	maxImportBatch = 40
	// maxImportBatchBytes is the size in bytes after which an import starts a new metadata command.
	// Each command must fit in one message between nodes.
	maxImportBatchBytes = 512 << 10
)

// ImportResult summarizes an import.
type ImportResult struct {
	Accounts, Policies, Groups, Users, Roles, Providers, Keys int // number of records created or updated

	Same  int      // number of records that already existed and are identical
	Notes []string // explanations for the records that were left unchanged or not imported
}

// ImportOptions configures Store.Import.
type ImportOptions struct {
	// Update overwrites previously imported records with their current state at the source.
	Update bool
	// RootUser is the unique ID of the local user who receives the source cluster's root access
	// keys. The keys are not imported as root keys, because that would give them additional
	// permissions. If RootUser is empty, they are not imported at all.
	RootUser string
}

// importJob holds the state of an import in progress.
type importJob struct {
	ImportOptions
	store            *Store
	source           *Export
	ids              map[string]string // source ID to local ID; "" if the record was not imported
	rejectedAccounts map[string]bool   // accounts that are invalid or conflict with a local account
	result           *ImportResult
}

// importOutcome is the result of importing one record. It holds either a pointer to the counter to
// increment in the ImportResult, or a note for the operator.
type importOutcome struct {
	count *int
	note  string
	label string // describes the record if it was written
}

// An importStep imports one record.
type importStep func(c *changeSet) (importOutcome, error)

// stepsFor returns one step for each record.
func stepsFor[T any](records []T, importRecord func(*changeSet, T) (importOutcome, error)) (steps []importStep) {
	for _, r := range records {
		steps = append(steps, func(c *changeSet) (importOutcome, error) { return importRecord(c, r) })
	}
	return steps
}

// Import imports the IAM data of another cluster. It preserves unique IDs and uses them to
// recognize records from earlier imports. If an unrelated local record has the same name as an
// imported record, the local record is left unchanged and receives no access keys from the source.
//
// A user is skipped if any of its policies or groups cannot be imported, because a missing Deny
// statement could give the user more permissions than it has at the source.
func (s *Store) Import(ctx context.Context, importer *Importer, sealed []byte, opts ImportOptions) (*ImportResult, error) {
	from, err := importer.decryptExport(sealed, &s.root.Account)
	if err != nil {
		return nil, err
	}
	if len(from.Unread) > 0 { // an unreadable record may contain a Deny statement
		return nil, newError(CodeUnmodifiable, "The source cluster cannot read these records: %s. Delete these users, groups, policies or keys at the source, and try again.", strings.Join(from.Unread, ", "))
	}
	a := &importJob{ImportOptions: opts, store: s, source: from, ids: map[string]string{}, rejectedAccounts: map[string]bool{}, result: &ImportResult{Notes: []string{}}}
	for _, steps := range [][]importStep{
		stepsFor(from.Accounts, a.importAccount), stepsFor(from.Policies, a.importPolicy),
		stepsFor(from.Entities[Group], a.importEntity), stepsFor(from.Entities[User], a.importEntity), stepsFor(from.Entities[Role], a.importEntity),
		stepsFor(from.Providers, a.importProvider), stepsFor(from.Keys, a.importKey),
	} {
		if err := a.runSteps(ctx, steps); err != nil {
			return a.result, err
		}
	}
	if opts.Update {
		return a.result, a.reportExtraKeys(ctx)
	}
	return a.result, nil
}

// runSteps runs the import steps, batching their writes into as few metadata commands as the batch
// limits allow.
func (j *importJob) runSteps(ctx context.Context, steps []importStep) error {
	for len(steps) > 0 {
		var done []importOutcome
		err := j.store.transact(ctx, func(c *changeSet) error { // this function may run more than once
			done = done[:0]
			for _, do := range steps {
				if len(c.changes) >= maxImportBatch || totalValueSize(c.changes) >= maxImportBatchBytes {
					break
				}
				first := len(c.changes)
				o, err := do(c)
				if err == nil { // an import never has root's privileges, because its input comes from another store
					if err = j.store.checkProtection(caller{}, c.snap, c.changes[first:]); err != nil {
						o, c.changes = importOutcome{note: o.label + " was not imported"}, c.changes[:first]
					}
				}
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
				j.result.Notes = append(j.result.Notes, o.note)
			} else {
				*o.count++
			}
		}
		steps = steps[len(done):]
	}
	return nil
}

func totalValueSize(changes []*metapb.DocumentChange) (n int) {
	for _, c := range changes {
		n += len(c.Value)
	}
	return n
}

// putRecord stores an imported record. The local argument is the existing local record, or nil if
// there is none. An existing record is overwritten only if it differs from the imported record and
// the Update option is set.
func (j *importJob) putRecord(c *changeSet, table int, docName, label string, local, imported any, counter *int) importOutcome {
	switch {
	case local != nil && sameRecord(local, imported):
		return importOutcome{count: &j.result.Same}
	case local != nil && !j.Update:
		return importOutcome{note: label + " has changed here or at the source since it was imported, and was left unchanged"}
	}
	c.put(table, docName, imported)
	return importOutcome{count: counter, label: label}
}

// sameRecord reports whether a and b have the same JSON encoding.
func sameRecord(a, b any) bool {
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

func (j *importJob) importAccount(c *changeSet, d *accountDoc) (importOutcome, error) {
	what, at := "account "+d.Name, strings.ToLower(d.Name)
	if err := validateName("name", d.Name, 64); err != nil {
		j.rejectedAccounts[d.ID] = true
		return importOutcome{note: what}, err
	}
	old, exists := c.snap.tables[tableAccounts].docs[at]
	have, _ := old.value.(*accountDoc)
	if other, taken := c.snap.accounts[d.ID]; exists && (have == nil || have.ID != d.ID || have.Canonical != d.Canonical) || taken && have == nil && other.ID == d.ID || j.store.isFirstAccount(d.Name) {
		j.rejectedAccounts[d.ID] = true
		return importOutcome{note: what + " conflicts with an existing account, so none of its records were imported: rename one of them and try again"}, nil
	}
	if have != nil {
		d := *d
		// Keep the local email address, because another account may already use the
		// source's address.
		d.Email = have.Email
		return j.putRecord(c, tableAccounts, at, what, have, &d, &j.result.Accounts), nil
	}
	if _, taken := c.snap.tables[tableEmails].docs[strings.ToLower(d.Email)]; taken {
		without := *d
		without.Email = ""
		d = &without
	}
	if err := c.reserveEmail(d.Email, d.ID); err != nil {
		return importOutcome{note: what}, err
	}
	return j.putRecord(c, tableAccounts, at, what, nil, d, &j.result.Accounts), nil
}

// isAccountMissing reports whether the account could not be imported or does not exist in this
// cluster.
func (j *importJob) isAccountMissing(c *changeSet, account string) bool {
	_, exists := c.snap.accounts[account]
	return j.rejectedAccounts[account] || !exists
}

func (j *importJob) importPolicy(c *changeSet, m *ManagedPolicy) (importOutcome, error) {
	what, at := "policy "+m.Name, documentName(m.Account, m.Name)
	if j.isAccountMissing(c, m.Account) {
		return importOutcome{note: what + " was not imported because its account was not imported"}, nil
	}
	v, _ := m.Version(m.Default)
	if err := errors.Join(j.store.validateMinIOPolicyName(m.Name), validatePath(&m.Path), validateTags(m.Tags), validateStoredPolicy(v.Document, policy.Rules{Name: m.Name})); err != nil {
		j.ids[m.ID] = ""
		return importOutcome{note: what}, err
	}
	old, exists := c.snap.tables[tablePolicies].docs[at]
	have, _ := old.value.(*ManagedPolicy)
	switch {
	case !exists:
		return j.putRecord(c, tablePolicies, at, what, nil, m, &j.result.Policies), nil
	case have != nil && have.ID == m.ID:
		return j.putRecord(c, tablePolicies, at, what, have, m, &j.result.Policies), nil
	case have != nil && have.ARN() == m.ARN():
		if h, ok := have.Version(have.Default); ok && h.Dialect == v.Dialect && bytes.Equal(policy.Compact([]byte(h.Document)), policy.Compact([]byte(v.Document))) {
			j.ids[m.ID] = have.ID
			return importOutcome{count: &j.result.Same}, nil
		}
	}
	j.ids[m.ID] = ""
	return nameConflictOutcome(what), nil
}

// nameConflictOutcome returns the outcome for a record that cannot be imported because an unrelated
// local record has the same name.
func nameConflictOutcome(label string) importOutcome {
	return importOutcome{note: label + " conflicts with an existing one, which was left unchanged: delete or rename one of them and try again"}
}

// validateStoredPolicy compiles doc with the size limit for stored policies and returns any error.
func validateStoredPolicy(doc string, rules policy.Rules) error {
	rules.MaxSize = maxDocumentLen
	_, err := policy.Compile([]byte(doc), rules)
	return err
}

func (j *importJob) importEntity(c *changeSet, e *Entity) (importOutcome, error) {
	k := e.Kind
	t, count := traits[k], [...]*int{User: &j.result.Users, Group: &j.result.Groups, Role: &j.result.Roles}[k]
	what, at := t.name+" "+e.Name, documentName(e.Account, e.Name)
	if j.isAccountMissing(c, e.Account) {
		return importOutcome{note: what + " was not imported because its account was not imported"}, nil
	}
	if err := errors.Join(j.store.validateMinIOEntityName(e), validatePath(&e.Path), e.validateAttributes(), e.validatePolicies()); err != nil {
		j.ids[e.ID] = ""
		return importOutcome{note: what}, err
	}
	e, complete := j.withLocalIDs(e)
	if !complete {
		j.ids[e.ID] = ""
		return importOutcome{note: what + " was not imported because one of its policies or groups was not imported"}, nil
	}
	old, exists := c.snap.tables[t.table].docs[at]
	have, _ := old.value.(*Entity)
	switch {
	case have != nil && have.ID == e.ID:
		if have.LDAP != nil {
			e.LDAP = have.LDAP // this cluster follows the directory itself
		}
		return j.putRecord(c, t.table, at, what, have, e, count), nil
	case have != nil && have.isEquivalent(e) && (k != User || j.source.sharesKey(c.snap, have.ID, e.ID)):
		j.ids[e.ID] = have.ID
		return importOutcome{count: &j.result.Same}, nil
	case exists:
		j.ids[e.ID] = ""
		return nameConflictOutcome(what), nil
	}
	if existing := c.snap.byID[e.ID]; existing != nil { // the entity was renamed at the source
		if !j.Update || existing.Kind != k {
			return importOutcome{note: what + " is named " + existing.Name + " in this cluster and was not renamed"}, nil
		}
		c.delete(t.table, documentName(existing.Account, existing.Name))
	}
	return j.putRecord(c, t.table, at, what, nil, e, count), nil
}

// validatePolicies validates the entity's inline policies and, for a role, its trust policy.
func (e *Entity) validatePolicies() error {
	for _, name := range e.InlinePolicyNames() {
		if err := validateStoredPolicy(e.Inline[name], policy.Rules{Name: "inline/" + name}); err != nil {
			return err
		}
	}
	if e.Kind != Role {
		return nil
	}
	return validateStoredPolicy(e.Trust, e.trustRules())
}

// isEquivalent reports whether two entities are equal except for their ID, creation time and group
// order.
func (e *Entity) isEquivalent(other *Entity) bool {
	c := *e
	c.ID, c.Created = other.ID, other.Created
	c.Groups = slices.Sorted(slices.Values(e.Groups))
	o := *other
	o.Groups = slices.Sorted(slices.Values(other.Groups))
	return sameRecord(&c, &o)
}

// withLocalIDs returns a copy of the source entity in which the IDs of groups, policies and users
// are replaced by their local IDs. It also reports whether all of the entity's policies and groups
// were imported.
func (j *importJob) withLocalIDs(source *Entity) (e *Entity, complete bool) {
	e = source.clone()
	// Detach administrative policies, because administrators of the source cluster must not become
	// administrators of this cluster.
	e.Attached = slices.DeleteFunc(e.Attached, func(a Attachment) bool {
		m := j.store.canned[a.ARN]
		return m != nil && m.administrative
	})
	complete = true
	for i, id := range e.Groups {
		e.Groups[i] = j.localID(id)
		complete = complete && e.Groups[i] != ""
	}
	for i := range e.Attached {
		e.Attached[i].ID = j.localID(e.Attached[i].ID)
		complete = complete && e.Attached[i].ID != ""
	}
	if len(source.TrustIDs) > 0 {
		e.TrustIDs = map[string]string{}
		for arn, id := range source.TrustIDs {
			// If the principal was not imported, keep its ID from the source, so that it cannot
			// match a local principal with the same name.
			e.TrustIDs[arn] = cmp.Or(j.localID(id), id)
		}
	}
	return e, complete
}

// localID maps a unique ID at the source to the local ID. It returns "" if the record was rejected.
func (j *importJob) localID(sourceID string) string {
	if local, known := j.ids[sourceID]; known {
		return local
	}
	return sourceID
}

func (j *importJob) importProvider(c *changeSet, p *Provider) (importOutcome, error) {
	what, at := "identity provider "+p.Name(), documentName(p.Account, p.Name())
	if j.isAccountMissing(c, p.Account) {
		return importOutcome{note: what + " was not imported because its account was not imported"}, nil
	}
	if err := p.validate(); err != nil {
		return importOutcome{note: what}, err
	}
	old, exists := c.snap.tables[tableProviders].docs[at]
	have, _ := old.value.(*Provider)
	if exists && (have == nil || !have.Created.Equal(p.Created)) {
		return nameConflictOutcome(what), nil
	}
	if have == nil {
		return j.putRecord(c, tableProviders, at, what, nil, p, &j.result.Providers), nil
	}
	return j.putRecord(c, tableProviders, at, what, have, p, &j.result.Providers), nil
}

func (j *importJob) importKey(c *changeSet, x *exportedKey) (importOutcome, error) {
	what, user := "access key "+x.AccessKey, j.localID(x.User)
	if x.User == "" && x.Account == j.store.root.Account.ID {
		if user = j.RootUser; user == "" {
			return importOutcome{note: what + " belongs to the root user of the source cluster; to import it, specify a user to own it"}, nil
		}
	} else if x.User != "" && c.snap.byID[user] == nil || j.isAccountMissing(c, x.Account) {
		return importOutcome{note: what + " was not imported because its owner was not imported"}, nil
	}
	d := keyDoc{Account: x.Account, User: user, Disabled: x.Off, Paused: x.Off && x.Paused, Created: x.Created, Expires: x.Expires, Policy: x.Policy, KeyLabels: x.KeyLabels}
	if owner := c.snap.byID[user]; owner != nil && owner.LDAP != nil {
		d.DirectoryKey = DirectoryKey{Username: x.Username, UUID: x.UUID, NoAdmin: true}
	}
	if owner := c.snap.byID[user]; owner != nil && owner.UserDisabled { // the other keys may not have been imported yet
		c.snap.pauseIfUserDisabled(&d)
	}
	old, exists := c.snap.tables[tableKeys].docs[x.AccessKey]
	have, _ := old.value.(*Key)
	if x.AccessKey == j.store.cfg.Root.User || exists && (have == nil || have.Account != x.Account || have.User != user) {
		return nameConflictOutcome(what), nil
	}
	if err := errors.Join(j.store.validateKeySpec(KeySpec{AccessKey: x.AccessKey, SecretKey: x.SecretKey}), j.store.validateKeyRestrictions(&d, false)); err != nil {
		return importOutcome{note: what}, err
	}
	if have != nil && have.HasSecret(x.SecretKey) && have.Active != d.Disabled && have.Paused == d.Paused && have.Expires.Equal(x.Expires) && have.Policy == x.Policy {
		return importOutcome{count: &j.result.Same}, nil
	}
	if have != nil && !j.Update {
		return importOutcome{note: what + " has changed here or at the source since it was imported, and was left unchanged"}, nil
	}
	var err error
	if d.Secret, err = j.store.secrets.Seal([]byte(x.SecretKey), d.additionalData(x.AccessKey)); err != nil {
		return importOutcome{}, err
	}
	c.put(tableKeys, x.AccessKey, &d)
	return importOutcome{count: &j.result.Keys, label: what}, nil
}
