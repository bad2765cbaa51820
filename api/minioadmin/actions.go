package minioadmin

import "holdfast/identity/policy"

// routeActions maps each route to the action that it requires. A route that is missing here
// requires the root credentials. identity/policy/admin.go assigns the actions to policies.
var routeActions = map[string]string{
	"GET info":          policy.AdminServerInfo,
	"GET datausageinfo": policy.AdminDataUsageInfo,
	"GET trace":         policy.AdminServerTrace,

	"GET list-users":      policy.AdminListUsers,
	"GET user-info":       policy.AdminGetUser,
	"PUT add-user":        policy.AdminCreateUser,
	"DELETE remove-user":  policy.AdminDeleteUser,
	"PUT set-user-status": policy.AdminEnableUser,

	"PUT add-service-account":       policy.AdminCreateServiceAccount,
	"POST update-service-account":   policy.AdminUpdateServiceAccount,
	"GET list-service-accounts":     policy.AdminListServiceAccounts,
	"GET list-access-keys-bulk":     policy.AdminListServiceAccounts,
	"GET info-service-account":      policy.AdminListServiceAccounts,
	"GET info-access-key":           policy.AdminListServiceAccounts,
	"DELETE delete-service-account": policy.AdminRemoveServiceAccount,

	"GET group":                policy.AdminGetGroup,
	"GET groups":               policy.AdminListGroups,
	"PUT update-group-members": policy.AdminAddUserToGroup,
	"PUT set-group-status":     policy.AdminEnableGroup,

	"GET list-canned-policies":        policy.AdminListUserPolicies,
	"GET info-canned-policy":          policy.AdminGetPolicy,
	"PUT add-canned-policy":           policy.AdminCreatePolicy,
	"DELETE remove-canned-policy":     policy.AdminDeletePolicy,
	"PUT set-user-or-group-policy":    policy.AdminAttachPolicy,
	"POST idp/builtin/policy/attach":  policy.AdminUpdatePolicyAssociation,
	"POST idp/builtin/policy/detach":  policy.AdminUpdatePolicyAssociation,
	"GET idp/builtin/policy-entities": policy.AdminListUserPolicies,

	"GET get-bucket-quota": policy.AdminGetBucketQuota,
	"PUT set-bucket-quota": policy.AdminSetBucketQuota,

	"PUT set-remote-target":       policy.AdminSetBucketTarget,
	"GET list-remote-targets":     policy.AdminGetBucketTarget,
	"DELETE remove-remote-target": policy.AdminSetBucketTarget,
	"GET replication/mrf":         policy.AdminReplicationDiff,
	"POST replication/diff":       policy.AdminReplicationDiff,

	"GET ?replication-metrics":      policy.AdminReplicationInfo,
	"PUT ?replication-reset":        policy.AdminResyncReplication,
	"GET ?replication-reset-status": policy.AdminReplicationInfo,
}
