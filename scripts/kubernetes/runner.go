package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// stepTimeout limits a step, including its installation.
const stepTimeout = 15 * time.Minute

// A step tests one task of an operator.
type step struct {
	name string
	// shared steps run one after another on the same four pods, while a client writes. The first
	// of them installs the chart. Every other step has a namespace of its own.
	shared bool
	run    func(*release, context.Context)
}

func allSteps() []step {
	return []step{
		{"single", false, (*release).testSinglePod},
		{"template", false, (*release).testTemplate},
		{"install", false, (*release).testInstall},
		{"upgrade", true, (*release).testUpgrade},
		{"evict", true, (*release).testEviction},
		{"volume", true, (*release).testLostVolume},
		{"scale", true, (*release).testScaling},
		{"reinstall", true, (*release).testReinstall},
	}
}

func stepNames() (names []string) {
	for _, s := range allSteps() {
		names = append(names, s.name)
	}
	return names
}

// selectSteps returns the steps in a comma-separated list, in their usual order.
func selectSteps(list string) ([]step, error) {
	names := strings.Split(list, ",")
	for _, name := range names {
		if !slices.Contains(stepNames(), name) {
			return nil, fmt.Errorf("invalid step %q; the steps are %s", name, strings.Join(stepNames(), ", "))
		}
	}
	return slices.DeleteFunc(allSteps(), func(s step) bool { return !slices.Contains(names, s.name) }), nil
}

// runSteps runs the steps until one fails. It must run in the cluster's namespaces.
func runSteps(ctx context.Context, c cluster, steps []step) error {
	var results []string
	defer func() { fmt.Print("\n", strings.Join(results, "")) }()
	for len(steps) > 0 {
		count := 1
		if steps[0].shared {
			count = len(steps) // the shared steps come last
		}
		passed, err := runInNamespace(ctx, c, steps[:count])
		results, steps = append(results, passed...), steps[count:]
		if err != nil {
			return err
		}
	}
	return nil
}

// runInNamespace returns a line for each step that passed. If all pass, it deletes the namespace.
func runInNamespace(ctx context.Context, c cluster, steps []step) (results []string, err error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	r := &release{cluster: c, namespace: "test-" + strings.ToLower(rand.Text()[:6]), fail: fail}
	r.check(c.addVolumes(ctx, r.namespace))
	r.query(ctx, `mkdir "$WORK"; cp "$CLUSTER/kubeconfig" "$WORK"
		kubectl create namespace $NAMESPACE
		kubectl label namespace $NAMESPACE pod-security.kubernetes.io/enforce=restricted
		kubectl config set-context --current --namespace $NAMESPACE`)
	for _, s := range steps {
		progress("step %s, in namespace %s", s.name, r.namespace)
		start := time.Now()
		timeout := time.AfterFunc(stepTimeout, func() { fail(errors.New("timeout after " + stepTimeout.String())) })
		if s.shared && r.client == nil {
			r.installWithClient(ctx, s.name == "upgrade")
		}
		if ctx.Err() == nil {
			s.run(r, ctx)
		}
		var requests string
		if s.shared && ctx.Err() == nil {
			r.waitHealthy(ctx, 4)
			requests = fmt.Sprintf("; %s; %d objects so far", r.client.summary(), r.client.acknowledged.Load())
			r.check(r.client.verify(ctx))
			r.client.summary() // excludes the verification from the next step
		}
		timeout.Stop()
		if ctx.Err() != nil {
			progress("step %s failed: %v", s.name, context.Cause(ctx))
			r.printDiagnostics(ctx)
			return results, fmt.Errorf("step %s: %w", s.name, context.Cause(ctx))
		}
		results = append(results, fmt.Sprintf("%-9s passed in %3.0f s%s\n", s.name, time.Since(start).Seconds(), requests))
	}
	if steps[0].shared {
		r.client.stop()
		r.check(r.client.verify(ctx))
	}
	r.query(ctx, `kubectl delete namespace $NAMESPACE --wait=false`)
	return results, context.Cause(ctx)
}
