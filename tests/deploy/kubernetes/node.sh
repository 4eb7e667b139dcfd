#!/usr/bin/env bash
# One machine of the cluster: the first process in namespaces of its own. When it is killed, so is all that runs there, as when power goes.
#
#   node.sh DIRECTORY NAME ADDRESS    the machine's disk with its settings (cluster.py); its name and address
set -euo pipefail
disk=$1 name=$2 address=$3

mount -t tmpfs run /run                          # sockets and the pods' networks: gone after a loss of power
# No setting moves these (Kubernetes issue 120626). Kubelets that share the first fight over a socket, and one of them ends.
for directory in /var/lib/kubelet /var/lib/cni /var/log/containers; do
  mkdir -p "$directory" "$disk$directory"
  mount --bind "$disk$directory" "$directory"
done
hostname "$name"
ip link set lo up
echo 1 >/proc/sys/net/ipv4/ip_forward
cd "$disk"
containerd --config containerd.toml >>containerd.log 2>&1 &
until ctr version >/dev/null 2>&1; do sleep 0.1; done
[ -e imported ] || ctr --namespace k8s.io images import ../images.tar >/dev/null
touch imported
# A kubelet ends at any trouble while it starts, and counts on systemd to start it again.
until kubelet --config kubelet.json --kubeconfig kubelet.conf --hostname-override "$name" --node-ip "$address" --root-dir "$disk/kubelet" \
  --node-labels "topology.kubernetes.io/zone=zone-$name" >>kubelet.log 2>&1; do
  echo "kubelet ended with exit code $?, and starts again"
  sleep 1
done &
kube-proxy --config kube-proxy.json --hostname-override "$name" >>kube-proxy.log 2>&1 &
wait
