# Runs the control plane and the cluster DNS, and starts $NODES nodes. This is process 1 of the
# cluster, so everything stops when it exits. The working directory holds all state.
#
# The control plane is 10.200.0.1. Node N is 10.200.0.1N, and its pods are in 10.244.N.0/24.
# Services are in 10.96.0.0/16. There is no other route.
set -euo pipefail

hostname control
ip link add lan type bridge
ip address add 10.200.0.1/24 dev lan
ip link set lan up
ip route add 10.96.0.0/16 via 10.200.0.11
printf 'nameserver 10.200.0.1\nsearch svc.cluster.local cluster.local\noptions ndots:5\n' >resolv.conf
mount --bind resolv.conf /etc/resolv.conf

# One certificate is the CA, and identifies all servers and the administrator.
names=IP:10.200.0.1,IP:10.96.0.1,DNS:kubernetes.default.svc,DNS:kubernetes.default.svc.cluster.local
openssl req -x509 -newkey rsa:2048 -nodes -days 30 -keyout key.pem -out cert.pem \
  -subj /O=system:masters/CN=admin -addext subjectAltName=$names 2>logs/openssl.log
cat >kubeconfig <<END
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://10.200.0.1:6443", certificate-authority-data: $(base64 -w0 cert.pem)}}]
users: [{name: admin, user: {client-certificate-data: $(base64 -w0 cert.pem), client-key-data: $(base64 -w0 key.pem)}}]
contexts: [{name: test, context: {cluster: test, user: admin}}]
current-context: test
END

# The cache keeps old addresses of pods for 30 seconds, as it does in many clusters.
cat >Corefile <<END
cluster.local {
  errors
  kubernetes cluster.local {
    kubeconfig kubeconfig test
    ttl 30
  }
  cache 30
}
. {
  template ANY ANY {
    rcode NXDOMAIN
  }
}
END

start() { "$@" >"logs/$1.log" 2>&1 & }

start etcd --data-dir etcd --logger zap
# A privileged pod could change the host's kernel settings.
start kube-apiserver --allow-privileged=false --etcd-servers http://127.0.0.1:2379 \
  --advertise-address 10.200.0.1 --service-cluster-ip-range 10.96.0.0/16 --authorization-mode RBAC \
  --tls-cert-file cert.pem --tls-private-key-file key.pem --client-ca-file cert.pem \
  --kubelet-client-certificate cert.pem --kubelet-client-key key.pem --kubelet-preferred-address-types InternalIP \
  --service-account-issuer https://kubernetes.default.svc.cluster.local \
  --service-account-key-file key.pem --service-account-signing-key-file key.pem \
  --feature-gates PodTopologyLabelsAdmission=true
timeout 120 bash -c 'until kubectl --kubeconfig kubeconfig get --raw /readyz >/dev/null 2>&1; do sleep 1; done'
start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
  --root-ca-file cert.pem --service-account-private-key-file key.pem --flex-volume-plugin-dir /run/volume-plugins
start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
start coredns

for n in $(seq "$NODES"); do
  ip netns add node$n
  ip link add node$n master lan up type veth peer name eth0 netns node$n
  ip route add 10.244.$n.0/24 via 10.200.0.1$n
  cgroups=()
  for hierarchy in /sys/fs/cgroup/*; do
    mkdir "$hierarchy/node$n"
    cgroups+=("$hierarchy/node$n")
  done
  N=$n nsenter --net=/run/netns/node$n unshare --mount --uts --ipc \
    bash machine/isolate.sh machine/node.sh "${cgroups[@]}" >logs/node$n.log 2>&1 &
done

wait -n || true
echo "a program of the cluster has exited; these are still running:" >&2
jobs -r >&2
exit 1
