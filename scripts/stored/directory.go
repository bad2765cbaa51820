package main

import (
	"fmt"
	"strings"

	"holdfast/scripts/stored/set"
)

const (
	annDN         = "uid=ann," + set.People
	benDN         = "uid=ben," + set.People
	staffDN       = "cn=Staff," + set.Groups
	contractorsDN = "cn=contractors," + set.Groups
)

// directoryEntries returns the LDAP directory as LDIF. ben belongs to Staff through a nested group.
func directoryEntries() (ldif []byte) {
	const person = "objectClass: person\nobjectClass: uidObject\ncn: test\nsn: test\nuserPassword: " + set.RootPassword
	for i, entry := range [][]string{
		{set.BaseDN, "objectClass: dcObject", "objectClass: organization", "dc: example", "o: Example"},
		{set.People, "objectClass: organizationalUnit", "ou: people"},
		{set.Groups, "objectClass: organizationalUnit", "ou: groups"},
		{annDN, person, "uid: ann"},
		{benDN, person, "uid: ben"},
		{contractorsDN, "objectClass: groupOfNames", "cn: contractors", "member: " + benDN},
		{staffDN, "objectClass: groupOfNames", "cn: Staff", "member: " + annDN, "member: " + contractorsDN},
	} {
		ldif = fmt.Appendf(ldif, "dn: %s\nentryUUID: 00000000-0000-4000-8000-%012d\n\n", strings.Join(entry, "\n"), i+1)
	}
	return ldif
}

// createDirectoryUsers attaches an Allow and a Deny to both a user and a group. ann creates her own
// key, and root creates the key of ben.
func (p provisioner) createDirectoryUsers() {
	p.createBucket("home", "ann/file", "ben/file", "shared/file", "shared/payroll", "shared/plans", "audit/file")
	p.createPolicy("staff", statement("Allow", "s3:*", "home/${ldap:username}/*"), statement("Allow", "s3:GetObject", "home/shared/*"))
	p.createPolicy("no-plans", statement("Deny", "s3:GetObject", "home/shared/plans"))
	p.createPolicy("auditor", statement("Allow", "s3:GetObject", "home/audit/*"), statement("Deny", "s3:GetObject", "home/shared/payroll"))
	p.mc("idp", "ldap", "policy", "attach", "local", "staff", "--group", staffDN)
	p.mc("idp", "ldap", "policy", "attach", "local", "no-plans", "--group", contractorsDN)
	p.mc("idp", "ldap", "policy", "attach", "local", "auditor", "--user", annDN)
	p.callIAM("PutUserPolicy", "UserName", "ldap:ben", "PolicyName", "keep", "PolicyDocument", policyDocument(statement("Deny", "s3:DeleteObject", "home/*")))
	p.mc(append([]string{"idp", "ldap", "accesskey", "create", "local", benDN}, p.keyFlags("ben")...)...)
	if p.err == nil {
		p.s.Identities["ann"], p.err = p.c.SignIn(p.ctx, "ann")
	}
	create := queryRequest("iam", "CreateAccessKey")
	create.As = "ann"
	r := p.send(create)
	p.s.Identities["ann"] = set.Identity{AccessKey: xmlValue(r, "AccessKeyId"), SecretKey: xmlValue(r, "SecretAccessKey")}

	p.recordAccess("ann", "GET /home/ann/file", "PUT /home/ann/new", "DELETE /home/ann/new", "GET /home/audit/file", "GET /home/shared/plans",
		"!GET /home/ben/file", "!GET /home/shared/payroll", "!GET /home/shared/payroll?versionId=null")
	p.recordAccess("ben", "GET /home/ben/file", "PUT /home/ben/new", "!DELETE /home/ben/new", "!GET /home/audit/file", "GET /home/shared/payroll",
		"!GET /home/ann/file", "!GET /home/shared/plans", "!GET /home/shared/plans?versionId=null")
}
