package main

import (
	"encoding/json"

	"holdfast/scripts/stored/set"
)

// rotateAndReplicate stores SSE-C versions with a registered key, replicates them as ciphertext to
// a second bucket, and rotates them to another key. The deployment is its own replication target.
func (f *filler) rotateAndReplicate() {
	buckets := []string{"keys", "keys-replica"}
	for _, b := range buckets {
		f.put("/"+b, "")
		f.put("/"+b+"?versioning=", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
		f.send(set.Request{Method: "POST", Target: "/" + b + "?register-customer-key=old", RetiredKey: true})
		f.send(set.Request{Method: "POST", Target: "/" + b + "?register-customer-key=new", CustomerKey: true})
	}
	f.replicateToSelf("keys", "keys-replica")
	for _, o := range []struct {
		key     string
		length  int
		rotated bool
	}{{"rotated", 1000, true}, {"rotated", 10_000, true}, {"unrotated", 10_000, false}} {
		version := f.send(set.Request{
			Method: "PUT", Target: "/keys/" + o.key, Body: string(set.Content(o.length)), CustomerKey: !o.rotated, RetiredKey: o.rotated,
		}).Header.Get("X-Amz-Version-Id")
		target := set.ObjectTarget("keys", o.key, version)
		if o.rotated {
			f.awaitReplication(set.Request{Method: "HEAD", Target: target, RetiredKey: true}, "COMPLETED")
			f.send(set.Request{Method: "PUT", Target: target + "&encryption=", CustomerKey: true, RetiredKey: true})
		}
		f.awaitReplication(set.Request{Method: "HEAD", Target: target, CustomerKey: true}, "COMPLETED")
		for _, b := range buckets {
			f.recordObject(b, o.key, version, o.length, true)
			f.recordRejection(set.Request{Target: set.ObjectTarget(b, o.key, version), RetiredKey: true})
		}
	}
	// The target's address is valid only during this run.
	f.send(set.Request{Method: "DELETE", Target: "/keys?replication="})
	f.callAdmin("POST", "targets/remove?target=self&force=true")

	f.send(set.Request{Method: "POST", Target: "/keys?retire-customer-key=old"})
	f.send(set.Request{Method: "POST", Target: "/keys?enforce-customer-keys=true"})
	f.send(set.Request{Method: "GET", Target: "/keys?customer-key-versions=&checkpoint="}) // raises the key fence
	f.recordRejection(set.Request{Method: "PUT", Target: "/keys/no", RetiredKey: true})
	for _, b := range buckets {
		f.recordGet("/" + b + "?customer-keys=")
		// The response names the presented key only if it matches the stored fingerprint.
		f.recordResponse(set.Request{Target: "/" + b + "?customer-key-versions=", CustomerKey: true}, "keyName=", "uses/")
	}
}

// replicateToSelf configures replication, including SSE-C versions, between two local buckets.
func (f *filler) replicateToSelf(from, to string) {
	var source set.Identity
	added := f.callAdmin("POST", "replication/sources/add?source=Self&buckets="+to)
	if f.err == nil {
		f.err = json.Unmarshal(added.Body, &source)
	}
	target, _ := json.Marshal(map[string]string{"url": f.c.URL(), "ca": f.s.CA, "user": source.AccessKey, "password": source.SecretKey})
	f.send(set.Request{Method: "POST", Target: adminPath("targets/add?target=self&kind=s3&replicate_sse_c=true"), Body: string(target)})
	f.put("/"+from+"?replication=", "<ReplicationConfiguration><Role>arn:aws:iam::123456789012:role/r</Role><Rule><Status>Enabled</Status>"+
		"<Priority>1</Priority><Filter/><DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>"+
		"<Destination><Bucket>arn:aws:s3::self:"+to+"</Bucket></Destination></Rule></ReplicationConfiguration>")
}

// awaitReplication repeats a HEAD request until the version has the given replication status.
func (f *filler) awaitReplication(head set.Request, status string) {
	if head.As = set.Root; f.err == nil {
		f.err = f.c.Await(f.ctx, head, func(r *set.Response) bool { return r.Header.Get("X-Amz-Replication-Status") == status })
	}
}
