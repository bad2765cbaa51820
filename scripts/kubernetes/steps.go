package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// The commands in this file follow docs/start/kubernetes.md.
const (
	fourPods     = " --set replicas=4,drives.size=1Ti,drives.storageClass=$NAMESPACE"
	helmInstall  = "helm install holdfast deploy/helm --wait --timeout 10m --set image=$IMAGE" + fourPods
	helmUpgrade  = "helm upgrade holdfast deploy/helm --reset-then-reuse-values --wait --timeout 10m"
	helmChange   = "helm upgrade holdfast deploy/helm --reuse-values --wait --timeout 10m"
	helmTest     = "helm test holdfast"
	waitFourPods = "kubectl wait statefulset holdfast --for=jsonpath='{.status.readyReplicas}'=4 --timeout=5m"
	storagePods  = "kubectl get pods --selector app.kubernetes.io/name=holdfast "
	// printSecret prints a checksum that changes if the Secret is modified or replaced.
	printSecret = "kubectl get secret %s --output jsonpath='{.metadata.uid}{.data}' | sha256sum"
	printRoot   = "kubectl get secret %s --output jsonpath='{.data.credentials}' | base64 -d | cut -d= -f2"
)

// The steps check for this long that an unsafe operation waits.
const (
	// drainHold covers several periods of the probes and of the retries of kubectl drain.
	drainHold = 45 * time.Second
	// upgradeHold exceeds the pause of a plain RollingUpdate, which can be twice the chart's
	// minReadySeconds.
	upgradeHold = 75 * time.Second
	// missedWrites is a number of large objects whose shards four nodes cannot rebuild within
	// upgradeHold at the lowest repair rate.
	missedWrites = 100
)

// installWithClient installs four pods of the current or the previous release, and starts a client.
func (r *release) installWithClient(ctx context.Context, previous bool) {
	if previous {
		r.run(ctx, `helm install holdfast "$CLUSTER/previous/deploy/helm" --set image=$PREVIOUS_IMAGE`+fourPods, waitFourPods)
	} else {
		r.run(ctx, helmInstall)
	}
	r.waitHealthy(ctx, 4)
	if r.connect(ctx, fmt.Sprintf(printRoot, "holdfast")) {
		r.check(r.client.createBucket(ctx))
		r.client.start(ctx, r.fail)
	}
}

// testSinglePod installs one pod with a declared bucket and user, and changes a setting.
func (r *release) testSinglePod(ctx context.Context) {
	r.run(ctx,
		`kubectl create secret generic app-key --from-literal=secret=$(openssl rand -hex 20)`,
		`helm install holdfast deploy/helm --wait --timeout 5m --values scripts/kubernetes/testdata/single.yaml --set image=$IMAGE,drives.storageClass=$NAMESPACE`,
		helmTest)
	if !r.connect(ctx, `echo app; kubectl get secret app-key --output jsonpath='{.data.secret}' | base64 -d`) {
		return
	}
	r.check(r.client.write(ctx))
	before := r.podIDs(ctx)
	r.run(ctx, helmChange+" --set-json 'bootstrap.buckets.later={}'")
	r.require(r.replacedSince(ctx, before) == 1, "the upgrade did not replace the pod")
	r.check(r.client.verify(ctx))
	r.run(ctx, admin+"bucket usage later")
}

// testTemplate applies the rendered chart twice, as Argo CD does.
func (r *release) testTemplate(ctx context.Context) {
	const render = "helm template holdfast deploy/helm --namespace $NAMESPACE --no-hooks --set image=$IMAGE" + fourPods
	const apply = render + " --set existingSecret=holdfast-keys,updateStrategy=WhenSafe | kubectl apply --filename -"
	r.requireRejected(ctx, render+" >/dev/null", "existingSecret")
	r.run(ctx, `cd "$WORK"
		"$CLUSTER/images/${IMAGE##*/}/holdfast" secret new --file cluster.secret
		printf 'HOLDFAST_ROOT_USER=admin\nHOLDFAST_ROOT_PASSWORD=%s\n' "$(openssl rand -hex 20)" >credentials
		openssl rand -hex 20 >metrics.token
		kubectl create secret generic holdfast-keys --from-file=cluster.secret --from-file=credentials --from-file=metrics.token`)
	secret := r.query(ctx, fmt.Sprintf(printSecret, "holdfast-keys"))
	r.run(ctx, apply, waitFourPods)
	if !r.connect(ctx, fmt.Sprintf(printRoot, "holdfast-keys")) {
		return
	}
	r.check(r.client.createBucket(ctx))
	r.check(r.client.write(ctx))
	// A pod reads the Secret when it starts.
	r.run(ctx, apply, "kubectl delete pod holdfast-1", waitFourPods)
	r.require(r.query(ctx, fmt.Sprintf(printSecret, "holdfast-keys")) == secret, "applying the chart changed the Secret")
	secrets := r.query(ctx, "kubectl get secrets --output name")
	r.require(secrets == "secret/holdfast-keys", "applying the chart created a Secret: %s", secrets)
	r.check(r.client.verify(ctx))
}

// testInstall checks that the cluster works as soon as helm install returns, and then adds a drive
// to each pod.
func (r *release) testInstall(ctx context.Context) {
	r.run(ctx, helmInstall, admin+"status", helmTest)
	defer r.watchPods(ctx)()
	r.run(ctx, "kubectl delete statefulset holdfast --cascade=orphan", helmChange+" --set drives.count=2", helmTest)
	var status struct{ Drives []struct{} }
	r.adminJSON(ctx, "status", &status)
	r.require(len(status.Drives) == 8, "want 8 drives, got %d", len(status.Drives))
}

func (r *release) podIDs(ctx context.Context) []string {
	return strings.Fields(r.query(ctx, storagePods+"--output jsonpath='{.items[*].metadata.uid}'"))
}

// replacedSince returns the number of pods that are not in an earlier result of podIDs.
func (r *release) replacedSince(ctx context.Context, before []string) int {
	return len(slices.DeleteFunc(r.podIDs(ctx), func(id string) bool { return slices.Contains(before, id) }))
}

// runAsync runs a command that must succeed. The channel is closed when it has ended.
func (r *release) runAsync(ctx context.Context, script string) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.run(ctx, script)
	}()
	return done
}

// slowRepair keeps the cluster degraded for minutes after a pod has restarted, because the client
// writes far more in the pod's absence than the lowest repair rate can make up for.
func (r *release) slowRepair(ctx context.Context) {
	r.client.writeLarge.Store(true)
	r.run(ctx, admin+"repair rate 64KiB")
}

func (r *release) normalRepair(ctx context.Context) {
	r.client.writeLarge.Store(false)
	r.run(ctx, admin+"repair rate default")
}

// requireBlocked checks after hold that no node can stop safely, that the command behind done is
// still waiting, and that the Service routes to the given number of pods and accepts writes.
func (r *release) requireBlocked(ctx context.Context, done <-chan struct{}, hold time.Duration, serving int) {
	if ctx.Err() != nil {
		return
	}
	progress("    checking that the command waits, and that %d pods serve", serving)
	written := r.client.acknowledged.Load()
	select {
	case <-done:
		r.require(false, "the command did not wait for redundancy")
	case <-time.After(hold):
	}
	r.require(!r.mayStop(ctx), "the step could not keep the cluster degraded")
	ready := r.query(ctx, "kubectl get endpointslices --selector kubernetes.io/service-name=holdfast --output jsonpath='{..conditions.ready}'")
	r.require(strings.Count(ready, "true") == serving, "want %d ready endpoints, got %q", serving, ready)
	r.require(r.client.acknowledged.Load() > written, "the degraded cluster accepted no writes")
}

// testUpgrade upgrades from the previous release. The repair after the first pod is slow, so the
// upgrade must wait although all pods are ready.
func (r *release) testUpgrade(ctx context.Context) {
	defer r.watchPods(ctx)()
	before := r.podIDs(ctx)
	r.slowRepair(ctx)
	machines := r.query(ctx, storagePods+"--output jsonpath='{.items[*].spec.nodeName}'")
	r.run(ctx, "kubectl cordon "+machines) // keeps the first pod down until it has missed enough writes
	done := r.runAsync(ctx, helmUpgrade+" --set image=$IMAGE,updateStrategy=WhenSafe")
	r.waitFor(ctx, "the first new pod", storagePods+`--output jsonpath='{.items[*].spec.containers[*].image}' | grep -F $IMAGE`)
	for goal := r.client.acknowledged.Load() + missedWrites; r.client.acknowledged.Load() < goal && ctx.Err() == nil; {
		time.Sleep(time.Second) // the client cancels ctx if it cannot write
	}
	r.run(ctx, "kubectl uncordon "+machines, "kubectl wait pods --selector app.kubernetes.io/name=holdfast --for=condition=Ready --timeout=5m")
	r.requireBlocked(ctx, done, upgradeHold, 4)
	r.require(r.replacedSince(ctx, before) == 1, "the upgrade replaced a second pod in a degraded cluster")
	r.normalRepair(ctx)
	<-done
	images := r.query(ctx, storagePods+`--output jsonpath='{.items[*].spec.containers[*].image}'`)
	r.require(strings.Count(images, currentImage) == 4, "helm upgrade returned while the pods run %s", images)
	r.run(ctx, "kubectl logs deployment/holdfast-guard -c restart", admin+"upgrade finish", helmTest)
}

// testEviction drains a machine, and then another. The second drain must wait while the first pod
// is down, and then until its data is repaired.
func (r *release) testEviction(ctx context.Context) {
	const drain = "kubectl drain --ignore-daemonsets --delete-emptydir-data --timeout 10m "
	defer r.watchPods(ctx)()
	first := r.query(ctx, "kubectl get pod holdfast-1 --output jsonpath='{.spec.nodeName}'")
	second := r.query(ctx, "kubectl get pod holdfast-2 --output jsonpath='{.spec.nodeName}'")
	r.slowRepair(ctx)
	r.run(ctx, drain+first)
	done := r.runAsync(ctx, drain+second)
	r.requireBlocked(ctx, done, drainHold, 3)
	r.run(ctx, "kubectl uncordon "+first, waitFourPods)
	r.requireBlocked(ctx, done, drainHold, 4)
	r.normalRepair(ctx)
	<-done
	r.run(ctx, "kubectl uncordon "+second, waitFourPods)
}

// testLostVolume replaces a pod's only volume with an empty one.
func (r *release) testLostVolume(ctx context.Context) {
	nodes := r.nodes(ctx)
	old := slices.IndexFunc(nodes, func(n node) bool { return n.Name == "holdfast-2" })
	if old < 0 {
		r.require(false, "holdfast-2 is not among the nodes: %+v", nodes)
		return
	}
	r.run(ctx, "kubectl delete pvc drive1-holdfast-2 --wait=false", "kubectl delete pod holdfast-2", waitFourPods,
		admin+"node list", admin+"node remove "+nodes[old].ID+" --force")
}

// testScaling adds two pods and removes them again.
func (r *release) testScaling(ctx context.Context) {
	before := r.podIDs(ctx)
	r.run(ctx, helmChange+" --set replicas=6")
	r.waitHealthy(ctx, 6)
	r.requireRejected(ctx, helmChange+" --set replicas=4", "admin node drain holdfast-5 --wait")
	replicas := r.query(ctx, "kubectl get statefulset holdfast --output jsonpath='{.spec.replicas}'")
	r.require(replicas == "6", "the rejected upgrade left %s replicas", replicas)
	r.run(ctx, admin+"node drain holdfast-5 --wait", admin+"node drain holdfast-4 --wait",
		helmChange+" --set replicas=4",
		admin+"node remove holdfast-5", admin+"node remove holdfast-4",
		"kubectl delete pvc drive1-holdfast-5 drive1-holdfast-4")
	r.require(slices.Equal(r.podIDs(ctx), before), "scaling replaced the original pods, or left others")
}

// testReinstall uninstalls the release, and installs it again on the same volumes.
func (r *release) testReinstall(ctx context.Context) {
	kept := fmt.Sprintf(printSecret, "holdfast") + "; kubectl get pvc --output jsonpath='{..volumeName}'"
	before := r.query(ctx, kept)
	r.client.stop()
	r.run(ctx, "helm uninstall holdfast --wait")
	r.waitFor(ctx, "the pods to stop", `test -z "$(`+storagePods+`--output name)"`)
	r.run(ctx, helmInstall)
	r.require(r.query(ctx, kept) == before, "the Secret or the volumes have changed")
	r.client.start(ctx, r.fail)
	r.run(ctx, helmTest)
}
