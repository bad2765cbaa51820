package ldap

import "time"

// SetTimes shortens the timeout of a request and the minimum duration of a failed sign-in.
func (d *Directory) SetTimes(timeout, failure time.Duration) {
	d.timeout, d.signIns.failureDuration = timeout, failure
}
