package main

import "net/url"

// otherScheme fits both deployments, and is the default of neither.
const otherScheme = "2+1"

func (f *filler) setScheme(scheme string) {
	f.awaitStatus("schemes/counted=true")
	f.callAdmin("POST", "scheme/set?allow_weaker=true&scheme="+url.QueryEscape(scheme))
}

func (f *filler) awaitStatus(fields ...string) {
	if f.err == nil {
		f.err = f.c.AwaitStatus(f.ctx, fields...)
	}
}

// storeReencodedObjects stores objects with otherScheme and has them re-encoded to scheme, so that
// their shards belong to a later generation.
func (f *filler) storeReencodedObjects(scheme string) {
	f.setScheme(otherScheme)
	f.put("/schemes", "")
	f.putObject("schemes", "reencoded", 300_000, false)
	f.putObject("schemes", "reencoded-customer", 10_000, true)
	f.awaitStatus("schemes/data/scheme=" + otherScheme)
	f.setScheme(scheme)
	f.awaitStatus("scheme="+scheme, "schemes/done=true", "redundancy/full=true")
}

// startSchemeChange leaves a scheme change in progress, with data in both schemes. Rebalancing must
// be paused.
func (f *filler) startSchemeChange() {
	f.setScheme(otherScheme)
	f.putObject("schemes", "new", 300_000, false)
	f.putObject("schemes", "new-customer", 10_000, true)
	f.s.SchemeChange = true
}
