# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# shellcheck shell=bash disable=SC2154  # the variables of functions.sh and nodes.sh
#
# Kubernetes on the nodes of nodes.sh, after which this is sourced.  The script sets $image.

for program in busybox conntrack containerd coredns etcd iptables openssl runc \
               kube{ctl,let,-apiserver,-controller-manager,-proxy,-scheduler}; do
  requires "$program" it
done
[ -e /usr/lib/cni/ptp ] || skip "the CNI plugins are not found, install containernetworking-plugins"
cgroups=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET) || skip "cgroup2 is not mounted"

export KUBECONFIG=$tmp/kubeconfig KUBECACHEDIR=$tmp/cache

cgroup=$cgroups/${tmp##*/}
remove_cgroup ()
{
  power_off_all
  find "$cgroup" -depth -type d -delete
}
mkdir "$cgroup"
at_exit remove_cgroup

#-----------------------------------------------------------------------
# The image, which also is that of the pods' sandboxes

# add_programs PROGRAM...: with nbdkit, our plugins, and their libraries.
add_programs ()
{
  local plugins program
  plugins=root$(nbdkit --dump-config | sed -n 's/^plugindir=//p')

  mkdir -p root/{bin,etc,tmp} "$plugins"
  cp "$DMIO_PLUGIN" "${DMIO_PLUGIN%/*}/nbdkit-dmio-leg-plugin.so" "$plugins"
  for program in nbdkit "$@"; do
    cp "$(type -P "$program")" root/bin
  done
  ldd root/bin/* "$plugins"/* | awk '/^\t.*\/.*\(0x/ { print $(NF - 1) }' | sort -u |
    xargs cp --dereference --parents --target-directory root /etc/ld.so.cache
  cp "$(command -v busybox)" root/bin
  for program in cat sh sleep stat tee; do
    ln -s busybox root/bin/$program
  done
}

# pack_image NAME...
pack_image ()
{
  tar -C root -cf layer.tar .
  jq -n --arg layer "sha256:$(sha256sum layer.tar | cut -d ' ' -f 1)" --arg arch "$(dpkg --print-architecture)" \
    '{ architecture: $arch, os: "linux", config: { Env: ["PATH=/sbin:/bin"], Cmd: ["sleep", "100000"] },
       rootfs: { type: "layers", diff_ids: [$layer] } }' > image.json
  jq -n '[{ Config: "image.json", RepoTags: $ARGS.positional, Layers: ["layer.tar"] }]' --args "$@" > manifest.json
  tar -cf image.tar image.json manifest.json layer.tar
}

#-----------------------------------------------------------------------
# The control plane, beside the bridge.

in_background ()
{
  "$@" < /dev/null > "$1.log" 2>&1 &
  at_exit "kill -KILL $!; wait_for has_ended $!"
  disown
}

start_control_plane ()
{
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,1,system:masters" > tokens
  openssl genrsa -out accounts.key 2048
  kubectl config set-cluster test --server https://192.0.2.100:6443 --certificate-authority "$tmp/certs/apiserver.crt"
  kubectl config set-credentials admin --token "$token"
  kubectl config set-context test --cluster test --user admin
  kubectl config use-context test

  in_background etcd --data-dir /run/etcd
  in_background kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 192.0.2.100 --cert-dir certs \
    --token-auth-file tokens --service-cluster-ip-range 10.96.0.0/16 --kubelet-preferred-address-types InternalIP \
    --allow-privileged --authorization-mode RBAC \
    --service-account-issuer test --service-account-{,signing-}key-file=accounts.key
  wait_for kubectl get --raw /readyz 2> /dev/null
  in_background kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false \
    --service-account-private-key-file accounts.key --root-ca-file certs/apiserver.crt \
    --flex-volume-plugin-dir "$tmp/flex"
  in_background kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false
  printf '%s\n' 'cluster.local {' 'kubernetes cluster.local {' "kubeconfig $KUBECONFIG test" '}' '}' > Corefile
  in_background coredns
  at_exit "kubectl --request-timeout 5s get events --sort-by .lastTimestamp > ${tmp@Q}/events.log 2>&1"
}

#-----------------------------------------------------------------------
# Nodes

configure_node ()
{
  local node=$1 n=${number[$1]}
  mkdir -p "$node/cni" "$cgroup/$node"
  ip route replace "10.244.$n.0/24" via "192.0.2.$n"
  jq -n --arg subnet "10.244.$n.0/24" \
    '{ cniVersion: "0.4.0", name: "pods",
       plugins: [{ type: "ptp", ipam: { type: "host-local", subnet: $subnet, routes: [{ dst: "0.0.0.0/0" }] } }] }' \
    > "$node/cni/pods.conflist"
  cat > "$node/containerd.toml" <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "$image"
disable_apparmor = true
disable_cgroup = true
restrict_oom_score_adj = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$tmp/$node/cni" }
END
}

cat > kubelet.yml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [192.0.2.100]
clusterDomain: cluster.local
resolvConf: ""
protectKernelDefaults: true
cgroupsPerQOS: false
enforceNodeAllocatable: []
evictionHard: {memory.available: "1"}
failSwapOn: false
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
maxOpenFiles: $(ulimit -n)
oomScoreAdj: 0
volumePluginDir: /var/lib/flex
END

# node.sh NODE NUMBER.  kubelet insists on values of sysctls that hold for the whole machine: it sees files instead.
cat > node.sh <<'END'
mount -t sysfs -o ro sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
               kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  file=$(mktemp -p /run)
  echo "${setting#*=}" > "$file"
  mount --bind "$file" "/proc/sys/${setting%=*}"
done
mount --make-rshared /
echo 1 > /proc/sys/net/ipv4/ip_forward
ip route add 10.96.0.0/16 dev eth0
for n in 1 2 3 4 5 6 7 8 9; do
  [ $n = "$2" ] || ip route add 10.244.$n.0/24 via 192.0.2.$n
done
containerd --config "$1/containerd.toml" &
timeout 300 sh -c 'until ctr --namespace k8s.io image import image.tar; do sleep 1; done'
kubelet --config kubelet.yml --kubeconfig "$KUBECONFIG" --node-ip "192.0.2.$2" \
  --node-labels "topology.kubernetes.io/zone=zone-$(($2 % 3))" &
kube-proxy --kubeconfig "$KUBECONFIG" --oom-score-adj 0 --conntrack-max-per-core 0 \
  --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0 &
wait
END

boot ()
{
  # shellcheck disable=SC2016
  power_on "$1" sh -ec 'echo 0 > "$0/cgroup.procs"; exec unshare --cgroup sh -e node.sh "$@"' \
    "$cgroup/$1" "$1" "${number[$1]}"
}
