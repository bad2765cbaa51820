// Package admin implements the JSON API for operators under /-/admin/v1/. It exposes
// cluster/operations and exchange/importer over HTTP. Requests are signed with SigV4, like S3
// requests. Arguments are passed in the query string, and only secrets are sent in the body.
//
//	GET  status                                    nodes, drives, groups, redundancy, running tasks
//	GET  activity                                  requests, bytes, errors and latency of the last hour
//	POST drives/add       path=DIR [node=N]        add a directory on a node as a drive
//	POST drives/drain     drive=D                  move all data off the drive
//	POST drives/undrain   drive=D
//	POST drives/remove    drive=D [force=true]
//	POST nodes/drain      node=N
//	POST nodes/undrain    node=N
//	POST nodes/remove     node=N [force=true]
//	GET  scheme/set       scheme=K+M               the effect and the cost of the change
//	POST scheme/set       scheme=K+M [allow_weaker=true]   change the scheme; status reports the progress
//	POST scheme/width     width=by-size|full       whether small objects have fewer data shards
//	POST rebalance/pause, rebalance/resume, rebalance/kick
//	POST rebalance/rate   bytes_per_second=B       per node; 0 selects the default
//	POST repair/rate      bytes_per_second=B       per node; 0 removes the limit
//	POST repair/after     seconds=S                how long a drive may be offline; 0 selects the default
//	POST scrub            deep                     verify and compare all shards; deep also reads all objects
//	POST scrub/pause, scrub/resume
//	POST scrub/rate       bytes_per_second=B       per drive; 0 selects the default
//	POST metadata/backup                           start a metadata backup; status reports the progress
//	GET  imports          [source=S]               progress of imports from other stores
//	GET  imports/sources, imports/plan source=S [buckets=A,B]
//	POST imports/sources/add source=S url=URL      the body holds the credentials
//	POST imports/users    source=S [root=NAME]     root: also import the source root's service accounts
//	POST imports/skip     source=S buckets=A,B     exclude buckets
//	POST imports/start, imports/stop, imports/verify, imports/switch, imports/finish source=S
//	POST targets/allow target=T account=A [buckets=A,B], targets/deny target=T account=A    control access to a target
//	POST accounts/export to=KEY                    accounts, users and keys, sealed to another cluster's public key
//	GET  replication/versions bucket=B [after=KEY] version counts by replication status; after resumes a count
//	GET  replication/sources                       clusters that may replicate to this cluster
//	POST replication/sources/add source=S buckets=A,B [lift_locks=true]   returns the secret key of a new source
//	POST replication/sources/remove source=S
//	GET  permissions                               the routes and actions that the caller may use
//	GET  policy/simulate user=U action=A resource=R [account=N] [context=JSON]   the statement that decides
//	POST oidc/test                                 roles that the token in the body may assume
//
// A drive is identified by its ID, an ID prefix, or NODE:PATH. A node is identified by its name or
// ID. Errors have the form {"code": …, "message": …}. The codes are defined in cluster/operations and
// are stable.
//
// The root user may use every route. Administrators may use the routes whose actions (see
// actions.go) their policies allow. Every mutating call is logged with its caller and its result,
// and is safe to retry.
package admin
