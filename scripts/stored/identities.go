package main

import (
	"crypto/ecdh"
	"encoding/base64"
	"encoding/json"
	"net/url"
	"strings"

	"holdfast/scripts/stored/set"
)

// queryRequest builds an IAM or STS request. params holds alternating parameter names and values.
func queryRequest(service, action string, params ...string) set.Request {
	version := "2010-05-08"
	if service == "sts" {
		version = "2011-06-15"
	}
	form := url.Values{"Action": {action}, "Version": {version}}
	for name, v := range pairsToMap(params) {
		form.Set(name, v)
	}
	return set.Request{
		Service: service, Method: "POST", Target: "/", Body: form.Encode(), Header: map[string]string{"Content-Type": "application/x-www-form-urlencoded"},
	}
}

func (f *filler) callIAM(action string, params ...string) *set.Response {
	return f.send(queryRequest("iam", action, params...))
}

// allowPolicy returns a policy document with a single Allow statement.
func allowPolicy(action, resource string) string {
	return `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"` + action + `","Resource":"` + resource + `"}]}`
}

// createIdentities creates users, groups, roles and policies. It also creates a second account that
// owns a bucket.
func (f *filler) createIdentities() {
	caller := f.send(queryRequest("sts", "GetCallerIdentity"))
	f.account = xmlValue(caller, "Account")
	policy := xmlValue(f.callIAM("CreatePolicy", "PolicyName", "readers", "Path", "/staff/", "Description", "reads", "PolicyDocument", allowPolicy("s3:GetObject", "arn:aws:s3:::plain/*"),
		"Tags.member.1.Key", "a", "Tags.member.1.Value", "b"), "Arn")
	f.callIAM("CreatePolicyVersion", "PolicyArn", policy, "SetAsDefault", "true", "PolicyDocument", allowPolicy("s3:Get*", "arn:aws:s3:::plain/*"))
	f.callIAM("CreateUser", "UserName", "alice", "Path", "/staff/", "Tags.member.1.Key", "team", "Tags.member.1.Value", "red")
	f.callIAM("PutUserPolicy", "UserName", "alice", "PolicyName", "lists", "PolicyDocument", allowPolicy("s3:ListBucket", "arn:aws:s3:::plain"))
	f.callIAM("AttachUserPolicy", "UserName", "alice", "PolicyArn", policy)
	f.callIAM("CreateUser", "UserName", "bob")
	f.callIAM("CreateGroup", "GroupName", "writers", "Path", "/staff/")
	f.callIAM("PutGroupPolicy", "GroupName", "writers", "PolicyName", "p", "PolicyDocument", allowPolicy("s3:*", "arn:aws:s3:::plain/*"))
	f.callIAM("AttachGroupPolicy", "GroupName", "writers", "PolicyArn", policy)
	f.callIAM("AddUserToGroup", "GroupName", "writers", "UserName", "bob")
	f.callIAM("CreateRole", "RoleName", "auditor", "Path", "/staff/", "Description", "audits", "MaxSessionDuration", "7200", "AssumeRolePolicyDocument",
		`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::`+f.account+`:user/staff/alice"},"Action":"sts:AssumeRole"}]}`)
	f.callIAM("PutRolePolicy", "RoleName", "auditor", "PolicyName", "p", "PolicyDocument", allowPolicy("s3:GetObject", "arn:aws:s3:::locked/*"))
	f.callIAM("AttachRolePolicy", "RoleName", "auditor", "PolicyArn", policy)
	f.callIAM("CreateOpenIDConnectProvider", "Url", "https://id.example.com/staff", "ClientIDList.member.1", "app")
	f.callIAM("CreateRole", "RoleName", "visitor", "AssumeRolePolicyDocument", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"Federated":"arn:aws:iam::`+
		f.account+`:oidc-provider/id.example.com/staff"},"Action":"sts:AssumeRoleWithWebIdentity","Condition":{"StringEquals":{"id.example.com/staff:sub":"ann"}}}]}`)
	f.createAccessKey("alice", "alice")
	f.createAccessKey("bob", "bob")
	f.createAccessKey("off", "alice")
	f.callIAM("UpdateAccessKey", "UserName", "alice", "AccessKeyId", f.s.Identities["off"].AccessKey, "Status", "Inactive")

	var research struct {
		AccessKey string `json:"access_key"`
		SecretKey string `json:"secret_key"`
	}
	made := f.callAdmin("POST", "accounts/create?name=research&email="+url.QueryEscape("research@example.com"))
	if f.err == nil {
		f.err = json.Unmarshal(made.Body, &research)
	}
	f.s.Identities["research"] = set.Identity{AccessKey: research.AccessKey, SecretKey: research.SecretKey}
	f.callAdmin("POST", "accounts/create?name=closed")
	f.callAdmin("POST", "accounts/set?name=closed&disabled=true")
	f.send(set.Request{As: "research", Method: "PUT", Target: "/theirs"})
	f.send(set.Request{As: "research", Method: "PUT", Target: "/theirs/key", Body: "theirs"})
}

// createAdministrators creates a viewer and an operator, and records what each may do.
func (f *filler) createAdministrators() {
	for _, a := range [][2]string{{"viewer", "ClusterViewer"}, {"operator", "ClusterOperator"}} {
		f.callIAM("CreateUser", "UserName", a[0])
		f.callIAM("AttachUserPolicy", "UserName", a[0], "PolicyArn", "arn:aws:iam::aws:policy/"+a[1])
		f.createAccessKey(a[0], a[0])
		f.recordResponse(set.Request{As: a[0], Target: adminPath("status")}, "cluster=")
	}
	f.recordResponse(set.Request{As: "operator", Method: "POST", Target: adminPath("repair/after?seconds=4321")}, "repair_after")
	f.recordRejection(set.Request{As: "viewer", Method: "POST", Target: adminPath("rebalance/pause")})
	f.recordRejection(set.Request{As: "operator", Method: "POST", Target: adminPath("accounts/create?name=no")})
	f.recordRejection(set.Request{As: "alice", Target: adminPath("status")})
}

// recordExport records an export of all accounts.
func (f *filler) recordExport() {
	if f.err != nil {
		return
	}
	key, err := ecdh.X25519().NewPrivateKey(set.ExportKey())
	if err != nil {
		f.err = err
		return
	}
	var export struct {
		Sealed []byte `json:"sealed"`
	}
	r := f.callAdmin("POST", "accounts/export?to="+base64.RawURLEncoding.EncodeToString(key.PublicKey().Bytes()))
	if f.err == nil {
		f.err = json.Unmarshal(r.Body, &export)
	}
	f.s.Export = export.Sealed
}

// createAccessKey creates an access key for a user and saves it in the data set under the given
// name.
func (f *filler) createAccessKey(name, user string) {
	r := f.callIAM("CreateAccessKey", "UserName", user)
	f.s.Identities[name] = set.Identity{AccessKey: xmlValue(r, "AccessKeyId"), SecretKey: xmlValue(r, "SecretAccessKey")}
}

// recordIdentities records the IAM entities and the results of several permission checks.
func (f *filler) recordIdentities() {
	policy := "arn:aws:iam::" + f.account + ":policy/staff/readers"
	for _, q := range [][]string{
		{"GetAccountSummary"}, {"ListUsers"}, {"ListGroups"}, {"ListRoles"}, {"ListPolicies", "Scope", "Local"},
		{"GetUser", "UserName", "alice"}, {"GetUser", "UserName", "bob"}, {"ListUserTags", "UserName", "alice"}, {"ListAccessKeys", "UserName", "alice"},
		{"GetUserPolicy", "UserName", "alice", "PolicyName", "lists"}, {"ListAttachedUserPolicies", "UserName", "alice"},
		{"GetGroup", "GroupName", "writers"}, {"GetGroupPolicy", "GroupName", "writers", "PolicyName", "p"}, {"ListAttachedGroupPolicies", "GroupName", "writers"},
		{"GetOpenIDConnectProvider", "OpenIDConnectProviderArn", "arn:aws:iam::" + f.account + ":oidc-provider/id.example.com/staff"}, {"GetRole", "RoleName", "visitor"},
		{"GetRole", "RoleName", "auditor"}, {"GetRolePolicy", "RoleName", "auditor", "PolicyName", "p"}, {"ListAttachedRolePolicies", "RoleName", "auditor"},
		{"GetPolicy", "PolicyArn", policy}, {"ListPolicyVersions", "PolicyArn", policy},
		{"GetPolicyVersion", "PolicyArn", policy, "VersionId", "v1"}, {"GetPolicyVersion", "PolicyArn", policy, "VersionId", "v2"}, {"ListEntitiesForPolicy", "PolicyArn", policy},
	} {
		f.recordResponse(queryRequest("iam", q[0], q[1:]...))
		if n := len(f.s.Answers); f.err == nil && f.s.Answers[n-1].Status != 200 {
			f.err = unexpectedResponseError(&f.s.Answers[n-1])
		}
	}
	assume := queryRequest("sts", "AssumeRole", "RoleArn", "arn:aws:iam::"+f.account+":role/staff/auditor", "RoleSessionName", "session")
	assume.As = "alice"
	f.recordResponse(assume, "AssumeRoleResponse/AssumeRoleResult/AssumedRoleUser/")
	f.recordResponse(set.Request{As: "research", Target: "/theirs/key"})
	f.recordResponse(set.Request{As: "research", Target: "/"})
	f.recordRejection(set.Request{As: "off", Target: "/"})
	f.recordRejection(set.Request{As: "alice", Method: "PUT", Target: "/plain/alice"})
	f.recordRejection(set.Request{Target: "/theirs/key"})
}

// recordAccess records requests of the form "METHOD TARGET". Those that start with "!" must be
// rejected, and the others must succeed.
func (f *filler) recordAccess(identity string, requests ...string) {
	for _, request := range requests {
		request, denied := strings.CutPrefix(request, "!")
		r := set.Request{As: identity}
		r.Method, r.Target, _ = strings.Cut(request, " ")
		if denied {
			f.recordRejection(r)
		} else {
			f.send(r)
			f.recordResponse(r)
		}
	}
}
