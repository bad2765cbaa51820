package minioadmin

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/cluster/operations"
	"holdfast/identity/policy"
	"holdfast/internal/wait"
)

// callTable returns all endpoints. Each key consists of an HTTP method and a path relative to v3/.
func (s *Server) callTable() map[string]call {
	return map[string]call{
		"GET info":          {action: policy.AdminServerInfo, handle: s.clusterInfo},
		"GET datausageinfo": {action: policy.AdminDataUsageInfo, handle: s.dataUsage},
		"GET trace":         {action: policy.AdminServerTrace, follow: s.streamTrace},

		"GET list-users":      {action: policy.AdminListUsers, handle: s.listUsers, encryptedResponse: true},
		"GET user-info":       {action: policy.AdminGetUser, handle: s.userInfo},
		"PUT add-user":        {action: policy.AdminCreateUser, handle: s.addUser, encryptedRequest: true, mutates: true},
		"DELETE remove-user":  {action: policy.AdminDeleteUser, handle: s.removeUser, mutates: true},
		"PUT set-user-status": {action: policy.AdminEnableUser, handle: s.setUserStatus, mutates: true},

		"PUT add-service-account": {
			action: policy.AdminCreateServiceAccount, ownKeys: "CreateAccessKey", handle: s.addKeyHandler(s.keyOwner),
			encryptedRequest: true, encryptedResponse: true, mutates: true,
		},
		"POST update-service-account": {
			action: policy.AdminUpdateServiceAccount, ownKeys: "UpdateAccessKey", handle: s.updateServiceAccount,
			encryptedRequest: true, mutates: true, noContent: true,
		},
		"GET list-service-accounts":     {action: policy.AdminListServiceAccounts, handle: s.listServiceAccounts, encryptedResponse: true},
		"GET list-access-keys-bulk":     {action: policy.AdminListServiceAccounts, handle: s.listKeys, encryptedResponse: true},
		"GET info-service-account":      {action: policy.AdminListServiceAccounts, ownKeys: "ListAccessKeys", handle: s.getServiceAccount, encryptedResponse: true},
		"GET info-access-key":           {action: policy.AdminListServiceAccounts, ownKeys: "ListAccessKeys", handle: s.getServiceAccount, encryptedResponse: true},
		"DELETE delete-service-account": {action: policy.AdminRemoveServiceAccount, ownKeys: "DeleteAccessKey", handle: s.removeServiceAccount, mutates: true, noContent: true},

		"GET group":                {action: policy.AdminGetGroup, handle: s.groupInfo},
		"GET groups":               {action: policy.AdminListGroups, handle: s.listGroups},
		"PUT update-group-members": {action: policy.AdminAddUserToGroup, handle: s.updateGroup, hasBody: true, mutates: true},
		"PUT set-group-status":     {action: policy.AdminEnableGroup, handle: s.setGroupStatus, mutates: true},

		"GET list-canned-policies":     {action: policy.AdminListUserPolicies, handle: s.listPolicies},
		"GET info-canned-policy":       {action: policy.AdminGetPolicy, handle: s.policyInfo},
		"PUT add-canned-policy":        {action: policy.AdminCreatePolicy, handle: s.addPolicy, hasBody: true, mutates: true},
		"DELETE remove-canned-policy":  {action: policy.AdminDeletePolicy, handle: s.removePolicy, mutates: true},
		"PUT set-user-or-group-policy": {action: policy.AdminAttachPolicy, handle: s.setPolicies, mutates: true},
		"POST idp/builtin/policy/attach": {
			action: policy.AdminUpdatePolicyAssociation, handle: s.associationHandler(true),
			encryptedRequest: true, encryptedResponse: true, mutates: true,
		},
		"POST idp/builtin/policy/detach": {
			action: policy.AdminUpdatePolicyAssociation, handle: s.associationHandler(false),
			encryptedRequest: true, encryptedResponse: true, mutates: true,
		},
		"GET idp/builtin/policy-entities": {action: policy.AdminListUserPolicies, handle: s.policyEntities, encryptedResponse: true},

		"POST idp/ldap/policy/attach": {
			action: policy.AdminUpdatePolicyAssociation, handle: s.directoryAssociationHandler(true),
			encryptedRequest: true, encryptedResponse: true, mutates: true,
		},
		"POST idp/ldap/policy/detach": {
			action: policy.AdminUpdatePolicyAssociation, handle: s.directoryAssociationHandler(false),
			encryptedRequest: true, encryptedResponse: true, mutates: true,
		},
		"PUT idp/ldap/add-service-account": {
			action: policy.AdminCreateServiceAccount, ownKeys: "CreateAccessKey", handle: s.addKeyHandler(s.directoryKeyOwner),
			encryptedRequest: true, encryptedResponse: true, mutates: true,
		},
		"GET idp/ldap/policy-entities":       {action: policy.AdminListUserPolicies, handle: s.directoryPolicyEntities, encryptedResponse: true},
		"GET idp/ldap/list-access-keys":      {action: policy.AdminListServiceAccounts, ownKeys: "ListAccessKeys", handle: s.listDirectoryUserKeys, encryptedResponse: true},
		"GET idp/ldap/list-access-keys-bulk": {action: policy.AdminListServiceAccounts, ownKeys: "ListAccessKeys", handle: s.listDirectoryKeys, encryptedResponse: true},

		"GET get-bucket-quota": {action: policy.AdminGetBucketQuota, handle: s.getQuota},
		"PUT set-bucket-quota": {action: policy.AdminSetBucketQuota, handle: s.setQuota, hasBody: true, mutates: true},

		"PUT set-remote-target":       {action: policy.AdminSetBucketTarget, handle: s.setRemote, encryptedRequest: true, mutates: true},
		"GET list-remote-targets":     {action: policy.AdminGetBucketTarget, handle: s.listRemotes},
		"DELETE remove-remote-target": {action: policy.AdminSetBucketTarget, handle: s.removeRemote, mutates: true, noContent: true},
		"GET replication/mrf":         {action: policy.AdminReplicationDiff, stream: s.listBacklog},
		"POST replication/diff":       {action: policy.AdminReplicationDiff, stream: s.replicationDiff},

		// Clients send these requests to a bucket's S3 URL.
		"GET ?replication-metrics":      {action: policy.AdminReplicationInfo, handle: s.replicationMetrics},
		"PUT ?replication-reset":        {action: policy.AdminResyncReplication, handle: s.startResync, mutates: true},
		"GET ?replication-reset-status": {action: policy.AdminReplicationInfo, handle: s.resyncStatus},
	}
}

func (s *Server) getQuota(ctx context.Context, r *request) (any, error) {
	u, err := s.cfg.Buckets.Usage(ctx, r.Get("bucket"))
	if err != nil {
		return nil, err
	}
	q := map[string]any{"quota": u.Quota, "size": u.Quota}
	if u.Quota > 0 {
		q["quotatype"] = "hard"
	}
	return q, nil
}

func (s *Server) setQuota(ctx context.Context, r *request) (any, error) {
	var q struct {
		Quota uint64 `json:"quota"` // sent by older mc releases
		Size  uint64 `json:"size"`
	}
	if err := r.decode(&q); err != nil {
		return nil, err
	}
	size := max(q.Quota, q.Size)
	if size > math.MaxInt64 {
		return nil, newAPIError(http.StatusBadRequest, "InvalidArgument", "The quota is too large.")
	}
	return nil, s.cfg.Buckets.SetQuota(ctx, r.Get("bucket"), int64(size))
}

type count struct {
	Count int64 `json:"count"`
}

type driveInfo struct {
	Endpoint  string `json:"endpoint"`
	Path      string `json:"path"`
	State     string `json:"state"`
	UUID      string `json:"uuid"`
	Total     int64  `json:"totalspace"`
	Used      int64  `json:"usedspace"`
	Available int64  `json:"availspace"`
	Pool      int    `json:"pool_index"`
	Set       int    `json:"set_index"`
	Disk      int    `json:"disk_index"`
}

type serverInfo struct {
	State    string            `json:"state"`
	Endpoint string            `json:"endpoint"`
	Uptime   int64             `json:"uptime"` // seconds
	Version  string            `json:"version"`
	Network  map[string]string `json:"network"`
	Drives   []driveInfo       `json:"drives"`
	Pool     int               `json:"poolNumber"`
}

const (
	// leaderTimeout is how long the info call waits for an election to finish.
	leaderTimeout      = 10 * time.Second
	leaderPollInterval = 500 * time.Millisecond
)

// statusWithLeaders returns the cluster status as soon as all metadata groups have a leader. Its
// error has status 500, because clients retry a call for minutes after status 503.
func (s *Server) statusWithLeaders(ctx context.Context) (operations.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for {
		st := s.cfg.Cluster.Status(ctx)
		if !slices.ContainsFunc(st.Groups, func(g operations.GroupStatus) bool { return g.Leader == "" }) {
			return st, nil
		}
		if wait.Sleep(ctx, leaderPollInterval) != nil {
			return st, newAPIError(http.StatusInternalServerError, "ServiceUnavailable", "A metadata group has no leader, so the cluster may have lost its quorum. %s", adviceStatus)
		}
	}
}

// clusterInfo returns the cluster status in MinIO's format, as one pool with one erasure set.
func (s *Server) clusterInfo(ctx context.Context, _ *request) (any, error) {
	st, err := s.statusWithLeaders(ctx)
	if err != nil {
		return nil, err
	}
	buckets, total, err := s.usageByBucket(ctx)
	if err != nil {
		return nil, err
	}
	servers := []serverInfo{}
	network := map[string]string{}
	serverIndex := map[string]int{}
	for i := range st.Nodes {
		n := &st.Nodes[i]
		if n.State == operations.StateGone || n.State == operations.StateRetired {
			continue
		}
		state := "offline"
		if n.Alive {
			state = "online"
		}
		name := cmp.Or(n.Name, n.ID)
		network[name] = state
		serverIndex[n.ID] = len(servers)
		x := serverInfo{State: state, Endpoint: name, Version: n.Version, Network: network, Drives: []driveInfo{}, Pool: 1}
		if n.Alive && !n.Started.IsZero() { // use Started; Since is only when the local node first saw n
			x.Uptime = int64(s.cfg.Now().Sub(n.Started).Seconds())
		}
		servers = append(servers, x)
	}
	online, offline := 0, 0
	for i := range st.Drives {
		d := &st.Drives[i]
		x, ok := serverIndex[d.Node]
		if !ok || d.State == operations.StateGone || d.State == operations.StateRetired {
			continue
		}
		state := "offline"
		if offline++; d.Alive {
			state = "ok"
			online, offline = online+1, offline-1
		}
		servers[x].Drives = append(servers[x].Drives, driveInfo{Endpoint: d.Path, Path: d.Path, State: state, UUID: d.ID, Total: d.Total, Used: d.Total - d.Free, Available: d.Free, Disk: i})
	}
	_, parity, _ := strings.Cut(st.Scheme, "+")
	m, _ := strconv.Atoi(parity)
	return map[string]any{
		"mode": "online", "deploymentID": st.Cluster, "buckets": count{int64(len(buckets))}, "objects": count{total.Objects}, "versions": count{total.Versions},
		"deletemarkers": count{total.DeleteMarkers}, "usage": map[string]int64{"size": total.Bytes}, "servers": servers,
		"backend": map[string]any{"backendType": "Erasure", "onlineDisks": online, "offlineDisks": offline, "standardSCParity": m, "rrSCParity": m, "totalSets": []int{1}, "totalDrivesPerSet": []int{online + offline}},
	}, nil
}
