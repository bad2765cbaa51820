# Runs node $N: containerd, the kubelet and kube-proxy. See control.sh for the addresses.
set -euo pipefail

hostname node$N
ip address add 10.200.0.1$N/24 dev eth0
ip link set eth0 up
for other in $(seq "$NODES"); do
  [ $other = $N ] || ip route add 10.244.$other.0/24 via 10.200.0.1$other
done
echo 1 >/proc/sys/net/ipv4/ip_forward

# The node can write only to the cluster's directory.
dir=$PWD
mount --bind "$dir" "$dir"
cd "$dir"
mkdir -p node$N/{lib,log} /run/cni
mount --bind node$N/lib /var/lib
mount --bind node$N/log /var/log
mount -o remount,bind,ro /
mount --make-rshared /
ln -s "$dir"/{cert.pem,kubeconfig} /run
cd /run
export TMPDIR=/run

# With protectKernelDefaults, the kubelet never writes these settings, but requires these values.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  file=$(mktemp)
  echo ${setting#*=} >"$file"
  mount --bind -o ro "$file" /proc/sys/${setting%=*}
done

cat >cni/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{
  "type": "ptp",
  "ipam": {"type": "host-local", "subnet": "10.244.$N.0/24", "routes": [{"dst": "0.0.0.0/0"}]}
}]}
END

cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[grpc]
address = "/var/lib/containerd.sock"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "$PAUSE_IMAGE"
disable_apparmor = true
restrict_oom_score_adj = true
cni = {bin_dir = "$CNI_DIR", conf_dir = "/run/cni"}
END

cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///var/lib/containerd.sock
authentication: {x509: {clientCAFile: /run/cert.pem}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [10.200.0.1]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: /run/volume-plugins
protectKernelDefaults: true
oomScoreAdj: 0
failSwapOn: false
failCgroupV1: false
# The nodes share the host's disk, and cannot pull an image again.
evictionHard: {nodefs.available: 0%}
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
END

containerd --config containerd.toml >/var/log/containerd.log 2>&1 &
timeout 120 bash -c 'until [ -S /var/lib/containerd.sock ]; do sleep 0.2; done'
kubelet --config kubelet.yaml --kubeconfig kubeconfig --node-ip 10.200.0.1$N --housekeeping-interval 1m >/var/log/kubelet.log 2>&1 &
# The zeros leave the connection tracking settings unchanged.
kube-proxy --kubeconfig kubeconfig --cluster-cidr 10.244.0.0/16 --oom-score-adj 0 --conntrack-max-per-core 0 \
  --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0 >/var/log/kube-proxy.log 2>&1 &
wait -n
