package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// waitTimeout limits each wait for a condition.
const waitTimeout = 5 * time.Minute

// A release is an installation of the chart in a namespace and storage class of its own.
//
// Its methods do not return errors. The first failure cancels the context that they receive, so
// that all later calls return immediately.
type release struct {
	cluster   cluster
	namespace string
	fail      context.CancelCauseFunc
	client    *client // nil before connect
}

func (r *release) check(err error) {
	if err != nil {
		r.fail(err)
	}
}

func (r *release) require(condition bool, format string, args ...any) {
	if !condition {
		r.fail(fmt.Errorf(format, args...))
	}
}

// command returns a shell command for the release's namespace. It can use the variables below.
func (r *release) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", script)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+r.cluster.path(r.namespace, "kubeconfig"), "CLUSTER="+r.cluster.dir,
		"NAMESPACE="+r.namespace, "WORK="+r.cluster.path(r.namespace), "IMAGE="+currentImage, "PREVIOUS_IMAGE="+previousImage)
	return cmd
}

// query runs a command that must succeed, and returns its output.
func (r *release) query(ctx context.Context, script string) string {
	out, err := output(r.command(ctx, script))
	r.check(err)
	return out
}

// try shows and runs a command.
func (r *release) try(ctx context.Context, script string) error {
	if ctx.Err() == nil {
		progress("  $ %s", script)
	}
	_, err := output(r.command(ctx, script))
	return err
}

// run shows and runs commands that must succeed.
func (r *release) run(ctx context.Context, scripts ...string) {
	for _, script := range scripts {
		r.check(r.try(ctx, script))
	}
}

// requireRejected runs a command that must fail with the given advice.
func (r *release) requireRejected(ctx context.Context, script, advice string) {
	err := r.try(ctx, script)
	r.require(err != nil && strings.Contains(err.Error(), advice), "%s must fail with %q, got: %v", script, advice, err)
}

// waitFor repeats a command until it succeeds.
func (r *release) waitFor(ctx context.Context, subject, script string) {
	if ctx.Err() == nil {
		progress("    waiting for %s", subject)
	}
	r.check(poll(ctx, waitTimeout, subject, func() error {
		_, err := output(r.command(ctx, script))
		return err
	}))
}

// admin is the prefix of an admin command.
const admin = "kubectl exec holdfast-0 -- /holdfast admin "

// adminJSON decodes the output of a status command, whose exit status is 1 in a degraded cluster.
func (r *release) adminJSON(ctx context.Context, command string, result any) {
	out, failed := output(r.command(ctx, admin+command+" --json"))
	if err := json.Unmarshal([]byte(out), result); err != nil {
		r.fail(errors.Join(err, failed))
	}
}

type node struct {
	ID, Name, State string
	Alive           bool
}

func (r *release) nodes(ctx context.Context) []node {
	var status struct{ Nodes []node }
	r.adminJSON(ctx, "status", &status)
	return status.Nodes
}

func (r *release) mayStop(ctx context.Context) bool {
	var status struct {
		MayStop bool `json:"may_stop"`
	}
	r.adminJSON(ctx, "upgrade status", &status)
	return status.MayStop
}

// waitHealthy waits for full redundancy, and checks the number of active nodes.
func (r *release) waitHealthy(ctx context.Context, nodes int) {
	r.waitFor(ctx, "full redundancy", admin+"upgrade status && "+admin+"status")
	active := slices.DeleteFunc(r.nodes(ctx), func(n node) bool { return n.State != "active" })
	r.require(len(active) == nodes, "want %d active nodes, got %+v", nodes, active)
}

// connect creates a client with the credentials that the given command prints on two lines.
func (r *release) connect(ctx context.Context, credentials string) bool {
	user, password, _ := strings.Cut(r.query(ctx, credentials), "\n")
	var err error
	r.client, err = newClient("holdfast."+r.namespace+".svc:9000", r.query(ctx, admin+"ca"), user, password)
	r.check(err)
	return ctx.Err() == nil
}

// watchPods fails the release if two storage pods are down at the same time, until stop is called.
// All pods must be ready at the start.
func (r *release) watchPods(ctx context.Context) (stop func()) {
	return background(ctx, r.fail, func(ctx context.Context) error {
		watch := r.command(ctx, `exec kubectl get pods --watch --selector app.kubernetes.io/name=holdfast --output \
			jsonpath='{.metadata.name} {.status.conditions[?(@.type=="Ready")].status}{.metadata.deletionTimestamp}{"\n"}'`)
		events, err := watch.StdoutPipe()
		if err := errors.Join(err, watch.Start()); err != nil {
			return err
		}
		down := map[string]bool{}
		for lines := bufio.NewScanner(events); lines.Scan(); {
			pod, state, _ := strings.Cut(lines.Text(), " ")
			switch up := state == "True"; {
			case up && down[pod]:
				delete(down, pod)
				progress("    %s is ready", pod)
			case !up && !down[pod]:
				down[pod] = true
				progress("    %s is down", pod)
			}
			r.require(len(down) <= 1, "several pods are down: %v", slices.Sorted(maps.Keys(down)))
		}
		return errors.Join(errors.New("the watch of the pods has ended"), watch.Wait())
	})
}

// printDiagnostics prints the state of the release after a failure.
func (r *release) printDiagnostics(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	cmd := r.command(ctx, `set +e -x
		helm history holdfast
		kubectl get nodes,pods,pvc,pdb,jobs --output wide
		kubectl events | tail -n 30
		`+admin+`status
		`+admin+`upgrade status
		for pod in $(kubectl get pods --output name); do
			kubectl logs $pod --all-containers --ignore-errors --tail 20
		done`)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stdout
	if err := cmd.Run(); err != nil {
		progress("the diagnostics are incomplete: %v", err)
	}
}

// background runs task until stop is called, and passes an earlier error to fail.
func background(ctx context.Context, fail func(error), task func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := task(ctx); ctx.Err() == nil {
			fail(err)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}
