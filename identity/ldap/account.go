package ldap

import (
	"slices"
	"strconv"
	"strings"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	goldap "github.com/go-ldap/ldap/v3"
)

// statusAttributes lists the attributes with which directories disable an account or let it expire.
var statusAttributes = []string{
	"userAccountControl", "accountExpires", // Active Directory
	"pwdAccountLockedTime", "pwdEndTime", // OpenLDAP's password policy
	"nsAccountLock", "krbPrincipalExpiration", // 389 Directory Server and FreeIPA
	"ak-active",    // Authentik
	"shadowExpire", // RFC 2307
}

// Values of User.Status.
const (
	// StatusHidden means that an entry of Active Directory has no readable userAccountControl.
	StatusHidden = "hidden"
	// StatusAbsent means that an entry has no status attribute. Several directories add one only
	// to a disabled account, so it is unknown whether the lookup account could read it.
	StatusAbsent = "absent"
)

// statusVisibility returns the value of User.Status for an entry.
func statusVisibility(entry *goldap.Entry) string {
	has := func(attribute string) bool { return entry.GetEqualFoldAttributeValue(attribute) != "" }
	switch {
	case (has("objectGUID") || has("sAMAccountName")) && !has("userAccountControl") && !has("ak-active"):
		return StatusHidden
	case !slices.ContainsFunc(statusAttributes, has):
		return StatusAbsent
	}
	return ""
}

// inactiveReason returns why an entry is disabled, or "". It ignores lockouts after failed sign-ins,
// because anyone can cause them, and they would stop the user's applications.
func inactiveReason(entry *goldap.Entry, now time.Time) string {
	const (
		accountDisable   = 2              // flag in userAccountControl
		ticksPerSecond   = 10_000_000     // accountExpires counts 100 ns since 1601; 0 means never
		secondsUntil1970 = 11_644_473_600 // from 1601
		secondsPerDay    = 86_400         // shadowExpire counts days since 1970; 0 and -1 mean never
		permanentLock    = "000001010000" // OpenLDAP's password policy
	)
	get := entry.GetEqualFoldAttributeValue
	// A missing or malformed attribute yields the zero value, which has no effect.
	flags, _ := strconv.ParseInt(get("userAccountControl"), 10, 64)
	ticks, _ := strconv.ParseInt(get("accountExpires"), 10, 64)
	days, _ := strconv.ParseInt(get("shadowExpire"), 10, 64)
	hasPassed := func(attribute string) bool {
		end, err := ber.ParseGeneralizedTime([]byte(get(attribute)))
		return err == nil && !end.After(now)
	}
	// Kerberos represents "never" as the Unix time 0.
	principalExpired := hasPassed("krbPrincipalExpiration") && get("krbPrincipalExpiration") != "19700101000000Z"
	switch {
	case flags&accountDisable != 0, strings.HasPrefix(get("pwdAccountLockedTime"), permanentLock),
		strings.EqualFold(get("nsAccountLock"), "true"), strings.EqualFold(get("ak-active"), "false"):
		return "the account is disabled"
	case ticks > 0 && ticks/ticksPerSecond-secondsUntil1970 <= now.Unix(), days > 0 && days <= now.Unix()/secondsPerDay,
		hasPassed("pwdEndTime"), principalExpired:
		return "the account has expired"
	}
	return ""
}
