package iam

import (
	"os"
	"strings"
	"testing"

	"holdfast/identity/access"
)

func TestCompatibilityPageListsAllOperations(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/s3-compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	_, part, _ := strings.Cut(string(page), "\n### IAM and STS\n")
	part, _, _ = strings.Cut(part, "\n## ")
	for name := range operationTable() {
		if _, action, _ := strings.Cut(name, " "); !strings.Contains(part, "`"+action+"`") {
			t.Errorf("%s is missing", action)
		}
	}
}

// Terraform sends these requests before it deletes a role or force-deletes a user.
func TestUnsupportedResourcesListAsEmpty(t *testing.T) {
	b := newFixture(t)
	b.mustCall(b.root, "CreateUser", "UserName", "ann")
	b.mustCall(b.root, "CreateRole", "RoleName", "r", "AssumeRolePolicyDocument", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"*"},"Action":"sts:*"}]}`)
	for action, element := range map[string]string{"ListInstanceProfilesForRole": "InstanceProfiles", "ListSSHPublicKeys": "SSHPublicKeys", "ListVirtualMFADevices": "VirtualMFADevices",
		"ListMFADevices": "MFADevices", "ListSigningCertificates": "Certificates", "ListServiceSpecificCredentials": "ServiceSpecificCredentials"} {
		named, name := "UserName", "ann"
		if strings.HasSuffix(action, "Role") {
			named, name = "RoleName", "r"
		}
		if got := b.mustCall(b.root, action, named, name); !strings.Contains(got.text, "<"+element+"></"+element+"><IsTruncated>false<") {
			t.Errorf("%s: %s", action, got.text)
		}
		b.wantError(access.CodeNoSuchEntity, b.call(b.root, ServiceIAM, action, named, "nobody"))
	}
	b.wantError(access.CodeNoSuchEntity, b.call(b.root, ServiceIAM, "DeleteLoginProfile", "UserName", "ann"))
	b.wantError(access.CodeNoSuchEntity, b.call(b.root, ServiceIAM, "GetLoginProfile", "UserName", "ann"))
	b.mustCall(b.root, "DeleteRole", "RoleName", "r")
	b.mustCall(b.root, "DeleteUser", "UserName", "ann")
}
