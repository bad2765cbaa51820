package miniomode

import (
	"strings"

	"holdfast/internal/secret"
)

// applyLDAP applies the settings of MinIO's LDAP directory.
func (t *translation) applyLDAP() {
	const prefix = "MINIO_IDENTITY_LDAP_"
	address := t.get(prefix + "SERVER_ADDR")
	if enabled := t.isOn(prefix+"ENABLE", true); !enabled || address == "" && !t.flags.Changed("ldap-url") {
		for _, name := range t.withPrefix(prefix) {
			t.used[name] = t.used[name] || !enabled
		}
		return
	}
	insecure, startTLS := t.isOn(prefix+"SERVER_INSECURE", false), t.isOn(prefix+"SERVER_STARTTLS", false)
	if address != "" && !t.flags.Changed("ldap-url") {
		if !strings.Contains(address, "://") {
			scheme := "ldaps://"
			if insecure || startTLS {
				scheme = "ldap://"
			}
			address = scheme + address
		}
		t.set("ldap-url", prefix+"SERVER_ADDR", address)
		if insecure && !startTLS {
			t.enable("ldap-plaintext")
		}
	}
	if t.isOn(prefix+"TLS_SKIP_VERIFY", false) {
		t.enable("ldap-skip-verify")
	}
	if t.get(prefix+"SRV_RECORD_NAME") != "" {
		t.warnf("%sSRV_RECORD_NAME is ignored, so %[1]sSERVER_ADDR is used as a host name; list the servers in HOLDFAST_LDAP_URL", prefix)
	}
	t.setFrom("ldap-bind-dn", prefix+"LOOKUP_BIND_DN")
	if password := t.raw(prefix + "LOOKUP_BIND_PASSWORD"); password != "" {
		t.LDAPPassword = secret.NewText(password)
	}
	t.setFrom("ldap-user-base", prefix+"USER_DN_SEARCH_BASE_DN")
	t.setFrom("ldap-user-filter", prefix+"USER_DN_SEARCH_FILTER")
	t.setFrom("ldap-group-base", prefix+"GROUP_SEARCH_BASE_DN")
	t.setFrom("ldap-group-filter", prefix+"GROUP_SEARCH_FILTER")
	t.set("ldap-nested-groups", "--"+Flag, "false") // MinIO applies only the groups that the filter finds
	t.enable("ldap-typed-names")
	t.get(prefix + "COMMENT")
}
