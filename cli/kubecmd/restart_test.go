package kubecmd

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"holdfast/cluster/operations"
)

func TestRolloutDeletesOnlyPodsThatCanStop(t *testing.T) {
	safe := &operations.Upgrade{MayStop: true}
	degraded := func(alive bool) *operations.Upgrade {
		// The first node is a former node with the same name.
		return &operations.Upgrade{Wait: []string{"repairing"}, Nodes: []operations.ProgramStatus{{Name: "hf-1"}, {Name: "hf-1", Alive: alive}}}
	}
	for _, c := range []struct {
		name, pods       string
		status           *operations.Upgrade // nil if the cluster is unreachable
		deleted, message string
	}{
		{"first pod", "old,old,old", safe, "hf-0", "replacing hf-0"},
		{"next pod", "new,old,old", safe, "hf-1", "replacing hf-1"},
		{"complete", "new,new,new", nil, "", "all pods are up to date"},
		{"degraded before the first pod", "old,old,old", degraded(true), "", "until hf-0 can stop safely: repairing"},
		{"unreachable", "old,old,old", nil, "", "connection refused"},
		{"previous pod is stopping", "old terminating,old,old", safe, "", "hf-0 to be created"},
		{"another pod is being evicted", "old,old,old terminating", safe, "", "hf-2 to be created"},
		{"previous pod is missing", "missing,old,old", safe, "", "hf-0 to be created"},
		{"previous pod is starting", "new unready,old,old", safe, "", "hf-0 to become ready"},
		{"last pod is starting", "new,new,new unready", safe, "", "hf-2 to become ready"},
		{"rollback of a crashing pod", "old,old unready stopped,new", degraded(false), "hf-1", "already offline"},
		{"rollback of a pod that cannot join", "old,old unready,new", degraded(false), "hf-1", "already offline"},
		{"unready pod that still serves", "old,old unready,old", degraded(true), "", "hf-1 to become ready"},
		{"unready pod in an unknown state", "old,old unready,old", nil, "", "connection refused"},
		{"all pods crashed", "new unready,old unready stopped,old unready stopped", nil, "hf-1", "already offline"},
		{"new template does not start", "new unready stopped,old unready stopped,old", nil, "", "hf-0 to become ready"},
		{"new template crashes", "new unready restarted,old unready stopped,old", nil, "", "hf-0 to become ready"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFakeAPI(strings.Split(c.pods, ",")...)
			r := rollout{api: f.connect(t), name: "hf", checksum: "sum", status: func() (operations.Upgrade, error) {
				if c.status == nil {
					return operations.Upgrade{}, errors.New("connection refused")
				}
				return *c.status, nil
			}}
			message, done, err := r.step(t.Context())
			if strings.Join(f.deleted, ",") != c.deleted || done != (c.name == "complete") || !strings.Contains(fmt.Sprint(message, err), c.message) {
				t.Errorf("deleted %v, done %t, %q, %v", f.deleted, done, message, err)
			}
		})
	}
}

// Helm updates the guard before the StatefulSet, whose pods then still appear to be up to date.
func TestRolloutWaitsForStatefulSet(t *testing.T) {
	for before, after := range map[string]string{
		`"sum"`: `"previous"`, `"observedGeneration": 2`: `"observedGeneration": 1`, `"new", "replicas": 3`: `"new", "replicas": 4`,
	} {
		f := newFakeAPI("new", "new", "new")
		f.objects["hf"] = strings.Replace(f.objects["hf"], before, after, 1)
		r := rollout{api: f.connect(t), name: "hf", checksum: "sum"}
		if message, done, err := r.step(t.Context()); done || err != nil {
			t.Errorf("%s: %q, %v", after, message, err)
		}
	}
}
