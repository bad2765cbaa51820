// Package ldap authenticates users against an LDAP directory, such as Active Directory or OpenLDAP,
// and looks up their state and their groups.
//
// A lookup account finds the user's entry with the user filter. A bind as that entry verifies the
// password. The group filter then finds the user's groups, and the groups that contain them.
//
// The package stores nothing. Package access keeps the last known state of each user, so that
// authorizing a request never depends on the directory.
package ldap
