package minioadmin

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"strconv"
	"strings"

	"holdfast/cluster/operate"
)

// callTable returns all calls, keyed by method and path relative to v3/.
func (s *Server) table() map[string]call {
	return map[string]call{
		"GET info": {do: s.info},

		"GET list-users":      {do: s.listUsers, seals: true},
		"GET user-info":       {do: s.userInfo},
		"PUT add-user":        {do: s.addUser, opens: true, changes: true},
		"DELETE remove-user":  {do: s.removeUser, changes: true},
		"PUT set-user-status": {do: s.setStatus, changes: true},

		"PUT add-service-account":       {do: s.addService, opens: true, seals: true, changes: true},
		"POST update-service-account":   {do: s.updateService, opens: true, changes: true, empty: true},
		"GET list-service-accounts":     {do: s.listServices, seals: true},
		"GET list-access-keys-bulk":     {do: s.listKeys, seals: true},
		"GET info-service-account":      {do: s.serviceInfo, seals: true},
		"GET info-access-key":           {do: s.serviceInfo, seals: true},
		"DELETE delete-service-account": {do: s.removeService, changes: true, empty: true},

		"GET group": {do: s.group},

		"GET list-canned-policies":       {do: s.listPolicies},
		"GET info-canned-policy":         {do: s.policyInfo},
		"PUT add-canned-policy":          {do: s.addPolicy, reads: true, changes: true},
		"DELETE remove-canned-policy":    {do: s.removePolicy, changes: true},
		"PUT set-user-or-group-policy":   {do: s.setPolicies, changes: true},
		"POST idp/builtin/policy/attach": {do: s.associated(true), opens: true, seals: true, changes: true},
		"POST idp/builtin/policy/detach": {do: s.associated(false), opens: true, seals: true, changes: true},
		"GET get-bucket-quota":           {do: s.quota},
		"PUT set-bucket-quota":           {do: s.setQuota, reads: true, changes: true},

		"PUT set-remote-target":       {do: s.setRemote, opens: true, changes: true},
		"GET list-remote-targets":     {do: s.remotes},
		"DELETE remove-remote-target": {do: s.removeRemote, changes: true, empty: true},
		"GET replication/mrf":         {stream: s.backlog},
		"POST replication/diff":       {stream: s.diff},

		// These calls are sent to a bucket's S3 URL.
		"GET ?replication-metrics":      {do: s.metrics},
		"PUT ?replication-reset":        {do: s.startResync, changes: true},
		"GET ?replication-reset-status": {do: s.resyncStatus},
	}
}

func (s *Server) quota(ctx context.Context, r *request) (any, error) {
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
		return nil, refuse(http.StatusBadRequest, "InvalidArgument", "The quota is too large.")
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

// clusterInfo returns the cluster status in MinIO's format, as one pool with one erasure set.
func (s *Server) info(ctx context.Context, _ *request) (any, error) {
	st := s.cfg.Cluster.Status(ctx)
	total, err := s.count(ctx)
	if err != nil {
		return nil, err
	}
	servers := []serverInfo{}
	network := map[string]string{}
	at := map[string]int{}
	for i := range st.Nodes {
		n := &st.Nodes[i]
		if n.State == operate.StateGone || n.State == operate.StateRetired {
			continue
		}
		state := "offline"
		if n.Alive {
			state = "online"
		}
		name := n.Name
		name = cmp.Or(name, n.ID)
		network[name] = state
		at[n.ID] = len(servers)
		x := serverInfo{State: state, Endpoint: name, Version: n.Version, Network: network, Drives: []driveInfo{}, Pool: 1}
		if n.Alive && !n.Started.IsZero() { // not Since, which is when this node first saw n
			x.Uptime = int64(s.cfg.Now().Sub(n.Started).Seconds())
		}
		servers = append(servers, x)
	}
	here, away := 0, 0
	for i := range st.Drives {
		d := &st.Drives[i]
		x, ok := at[d.Node]
		if !ok || d.State == operate.StateGone || d.State == operate.StateRetired {
			continue
		}
		state := "offline"
		if away++; d.Alive {
			state = "ok"
			here, away = here+1, away-1
		}
		servers[x].Drives = append(servers[x].Drives, driveInfo{Endpoint: d.Path, Path: d.Path, State: state, UUID: d.ID, Total: d.Total, Used: d.Total - d.Free, Available: d.Free, Disk: i})
	}
	_, parity, _ := strings.Cut(st.Scheme, "+")
	m, _ := strconv.Atoi(parity)
	return map[string]any{
		"mode": "online", "deploymentID": st.Cluster, "buckets": count{total.buckets}, "objects": count{total.objects}, "versions": count{total.versions},
		"deletemarkers": count{total.markers}, "usage": map[string]int64{"size": total.bytes}, "servers": servers,
		"backend": map[string]any{"backendType": "Erasure", "onlineDisks": here, "offlineDisks": away, "standardSCParity": m, "rrSCParity": m, "totalSets": []int{1}, "totalDrivesPerSet": []int{here + away}},
	}, nil
}

// usageTotals holds the combined usage of all buckets.
type totals struct{ buckets, objects, versions, markers, bytes int64 }

// bucketPageSize is the number of buckets listed per query.
const bucketPage = 1000

func (s *Server) count(ctx context.Context) (t totals, err error) {
	for after := ""; ; {
		page, more, err := s.cfg.Buckets.ListBuckets(ctx, "", after, bucketPage)
		if err != nil {
			return t, err
		}
		for i := range page {
			after = page[i].Name
			u, err := s.cfg.Buckets.Usage(ctx, page[i].Name)
			if err != nil {
				continue // the bucket was deleted since the listing
			}
			t.buckets++
			t.objects, t.versions, t.markers, t.bytes = t.objects+u.Objects, t.versions+u.Versions, t.markers+u.DeleteMarkers, t.bytes+u.Bytes
		}
		if !more || len(page) == 0 {
			return t, nil
		}
	}
}
