#!/bin/bash
# A real Kubernetes of several nodes (control plane, kubelets, containerd, kube-proxy, CoreDNS), from conda-forge's and Debian's packages. Needs root.
#
#   nodes.sh tools PREFIX              link the programs of a conda environment, and unpack Debian's; installs nothing on the machine
#   nodes.sh image NAME VARVED VARVE   make the images from these programs; nothing is ever pulled
#   nodes.sh up ZONE...                start an empty cluster with node-1 in the first zone, and so on
#   nodes.sh run COMMAND               run a command beside the control plane, where kubectl, helm, services and cluster names work
#   nodes.sh add N ZONE                start the new node-N (1 to 99) with empty local volumes
#   nodes.sh crash N                   cut the link of node-N, so that packets vanish, and then its power; its Node object stays
#   nodes.sh down                      end every process, and remove the cgroups, the volumes and the logs
#
#   K8S_HOME     the directory for all of it; not below /run, /var/lib or /var/log
#   K8S_DNS_TTL  the seconds for which cluster names are cached (5)
#
# The control plane has network, mount, pid, ipc, uts and cgroup namespaces of its own, and no route out. Each node has its own inside those.
# The cgroups lie below the caller's, so the caller's limits still apply. The machine's kernel settings are read-only. It is written for cgroup v1.
set -euo pipefail
home=$(realpath -m "${K8S_HOME:?name a directory}") self=$(realpath "$0")
state=$home/state
address=10.78.0.1 node_address=10.78.0.1 pod_network=10.78.0.0/24 service_network=10.79.0.0/24
programs=$home/bin:$home/debian/usr/bin:$home/debian/usr/sbin:/usr/sbin:/usr/bin:/sbin:/bin

fail() { echo "nodes.sh: $*" >&2 && exit 2; }
wait_for() {
  local end=$((SECONDS + 180))
  until "$@" &>/dev/null; do ((SECONDS < end)) || fail "gave up on '$*'; see $state/logs"; sleep 1; done
}

tools() {
  local name libraries
  mkdir -p "$home"/{bin,packages}
  ln -sf "$1"/bin/{kube*,helm,etcd,coredns} "$home/bin"
  (cd "$home/packages" && apt-get download -qq containerd runc containernetworking-plugins iptables \
    libip4tc2 libip6tc2 libxtables12 libnetfilter-conntrack3 libnfnetlink0 libnftnl11)
  for name in "$home"/packages/*.deb; do dpkg -x "$name" "$home/debian"; done
  libraries=$home/debian/usr/lib/$(uname -m)-linux-gnu
  wrap() {
    printf '#!/bin/sh\nLD_LIBRARY_PATH=%s XTABLES_LIBDIR=%s exec %s "$@"\n' "$libraries" "$libraries/xtables" "$home/debian/usr/sbin/$2" >"$home/bin/$1"
    chmod +x "$home/bin/$1"
  }
  for name in ip{,6}tables{,-save,-restore}; do wrap "$name" "xtables-legacy-multi $name"; done
}

# One layer with the user, variables and entry point of deploy/docker/Dockerfile. With another entry point it is also the pause image.
image() {
  local root=$home/image/root name library layer
  rm -rf "$home/image"
  mkdir -p "$root"/{usr/{bin,lib,lib64},etc/varve,run,var/lib}
  ln -s usr/bin usr/lib usr/lib64 "$root" && ln -s /run "$root/var/run" && ln -s mawk "$root/usr/bin/awk"
  install -d -m 1777 "$root/tmp" && install -d -o 10001 -g 10001 -m 0700 "$root/var/lib/varve"
  for name in "$2" "$3" /usr/bin/{bash,sh,curl,mawk,sed,grep,date,sleep,touch,mkdir,rm,test,cat,env}; do
    cp -L "$name" "$root/usr/bin"
    ldd "$name" | grep -o '/[^ ]*'
  done | sort -u | while read -r library; do
    if [[ $library == /lib64/* ]]; then cp -L "$library" "$root/usr/lib64"; else cp -L "$library" "$root/usr/lib"; fi
  done
  printf 'root:x:0:0::/:/bin/sh\nvarve:x:10001:10001::/var/lib/varve:/usr/sbin/nologin\n' >"$root/etc/passwd"
  printf 'root:x:0:\nvarve:x:10001:\n' >"$root/etc/group"
  echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
  cd "$home/image" && tar -cf layer.tar -C root . && layer=$(sha256sum layer.tar | cut -d' ' -f1)
  describe() {
    printf '{"architecture": "%s", "os": "linux", "rootfs": {"type": "layers", "diff_ids": ["sha256:%s"]}, "config": %s}' \
      "$(dpkg --print-architecture)" "$layer" "$1"
  }
  describe '{"User": "65535:65535", "Entrypoint": ["/bin/sleep", "infinity"]}' >pause.json
  describe '{"User": "10001:10001", "Entrypoint": ["varved"], "Volumes": {"/var/lib/varve": {}}, "Env": ["PATH=/usr/local/bin:/usr/bin:/bin",
    "VARVE_DEFAULT_DATA_DIR=/var/lib/varve", "VARVE_DEFAULT_GRPC_ADDRESS=0.0.0.0:9640", "VARVE_DEFAULT_HTTP_ADDRESS=0.0.0.0:9644",
    "VARVE_DEFAULT_KAFKA_ADDRESS=0.0.0.0:9092", "VARVE_DEFAULT_AMQP_ADDRESS=0.0.0.0:5672", "AWS_EC2_METADATA_DISABLED=true"]}' >varve.json
  printf '[{"Config": "pause.json", "RepoTags": ["localhost/pause:1"], "Layers": ["layer.tar"]},
    {"Config": "varve.json", "RepoTags": ["%s"], "Layers": ["layer.tar"]}]' "$1" >manifest.json
  tar -cf "$home/images.tar" layer.tar ./*.json && rm -rf "$home/image"
}

controllers() { awk -F: '$2 != "" { print $2, $3 }' /proc/self/cgroup; }

up() {
  local controller path group
  [ ! -e "$state" ] || fail "run 'down' first"
  [ -d /sys/fs/cgroup/memory ] || fail "this machine has no cgroup v1"
  mkdir -p "$state"/{logs,lib,log,cni,sysctl}
  while read -r controller path; do
    group=/sys/fs/cgroup/${controller#name=}${path%/}/varve-kubernetes-$$
    mkdir "$group" && echo "$group" >>"$state/cgroups"
    case $controller in
      cpuset) cat "$group/../cpuset.cpus" >"$group/cpuset.cpus" && cat "$group/../cpuset.mems" >"$group/cpuset.mems" ;;
      cpu | cpu,*) echo 4096 >"$group/cpu.shares" ;; # Otherwise the whole cluster weighs as much as one thread.
      memory) echo 6G >"$group/memory.limit_in_bytes" ;;
    esac
  done < <(controllers)
  (
    while read -r group; do echo "$BASHPID" >"$group/cgroup.procs"; done <"$state/cgroups"
    exec env -i PATH="$programs" HOME="$state" K8S_HOME="$home" KUBECONFIG="$state/kubeconfig" \
      K8S_DNS_TTL="${K8S_DNS_TTL:-5}" \
      setsid unshare --net --mount --pid --ipc --uts --cgroup --fork --kill-child --mount-proc bash "$self" control "$@"
  ) </dev/null &>"$state/logs/control" &
  echo $! >"$state/pid"
  until [ -e "$state/ready" ]; do kill -0 $! 2>/dev/null || fail "the control plane ended: $(tail -5 "$state/logs/control")"; sleep 1; done
}

# Prints the id that the control plane's process 1 has on the machine.
control_pid() {
  local parent
  parent=$(cat "$state/pid") && grep -q varve-kubernetes- "/proc/$parent/cgroup" && tr -d ' ' <"/proc/$parent/task/$parent/children"
}

run() {
  local pid
  pid=$(control_pid 2>/dev/null) || fail "the cluster is not up"
  exec nsenter --target "$pid" --net --mount --pid --ipc --uts env -i --chdir="$PWD" PATH="$programs" HOME="$state" \
    KUBECONFIG="$state/kubeconfig" AWS_EC2_METADATA_DISABLED=true "$@"
}

down() {
  local pid group
  # The kernel ends all other processes of the namespace with the first one.
  if pid=$(control_pid 2>/dev/null); then kill -KILL "$pid" && wait_for test ! -e "/proc/$pid"; fi
  [ ! -e "$state/cgroups" ] || while read -r group; do
    [ ! -d "$group" ] || wait_for find "$group" -depth -type d -delete
  done <"$state/cgroups"
  rm -rf --one-file-system "$state"
}

# The rest runs inside the namespaces.

contain() {
  local controller setting
  hostname "$1"
  mount -t sysfs -o ro sysfs /sys
  mount -t tmpfs tmpfs /sys/fs/cgroup
  while read -r controller _; do
    mount --mkdir -t cgroup -o "${controller/name=/none,name=}" cgroup "/sys/fs/cgroup/${controller#name=}"
  done < <(controllers)
  # Only /proc/sys/net belongs to the namespace. The kubelet would change six global settings, so it gets plain files in their place.
  mount --bind /proc/sys/net /proc/sys/net
  mount --rbind /proc/sys /proc/sys
  mount -o remount,bind,ro /proc/sys
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    echo "${setting#*=}" >"sysctl/${setting##*/}"
    mount --bind "sysctl/${setting##*/}" "/proc/sys/${setting%=*}"
  done
  [ ! -w /proc/sys/vm/swappiness ] || fail "the machine's kernel settings are writable"
  mount --bind /dev/null /dev/kmsg
  echo "nameserver $address" >resolv.conf
  mount --bind resolv.conf /etc/resolv.conf
  mount -t tmpfs tmpfs /run
  mount --bind lib /var/lib
  mount --bind log /var/log
  mount --make-rshared / # unshare has cut the ties to the machine's mounts.
  ip link set lo up
  ip link add pods address 02:00:00:00:00:01 type bridge
  ip address add "$node_address/${pod_network#*/}" dev pods
  ip link set pods up
}

start() { "$@" &>"logs/$1" & }

start_control_plane() {
  local token shared=(--kubeconfig=kubeconfig --leader-elect=false --secure-port=0)
  token=$(openssl rand -hex 16)
  echo "$token,admin,1,system:masters" >tokens.csv # check-allow(vocabulary): the name of a group in Kubernetes
  openssl ecparam -name prime256v1 -genkey -noout -out accounts.key
  cat >kubeconfig <<END
---
{apiVersion: v1, kind: Config, current-context: test, contexts: [{name: test, context: {cluster: test, user: test}}],
 clusters: [{name: test, cluster: {server: "https://$address:6443", certificate-authority: "$state/certificates/apiserver.crt"}}],
 users: [{name: test, user: {token: "$token"}}]}
END
  chmod 600 kubeconfig
  start etcd --data-dir=/run/etcd --listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379
  start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=certificates --bind-address=$address --advertise-address=$address \
    --token-auth-file=tokens.csv --authorization-mode=RBAC --service-cluster-ip-range=$service_network --kubelet-preferred-address-types=InternalIP \
    --service-account-issuer=https://kubernetes.default.svc --service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key
  wait_for kubectl get --raw /readyz
  start kube-scheduler "${shared[@]}"
  start kube-controller-manager "${shared[@]}" --root-ca-file=certificates/apiserver.crt --service-account-private-key-file=accounts.key \
    --flex-volume-plugin-dir=/var/lib/volume-plugins
}

start_containerd() {
  cat >cni/pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "isGateway": true, "hairpinMode": true,
 "ipam": {"type": "host-local", "subnet": "$pod_network", "routes": [{"dst": "10.78.0.0/15"}]}}]}
END
  cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true # No pod is spared at the cost of the machine's other processes.
disable_apparmor = true
cni = {bin_dir = "$home/debian/usr/lib/cni", conf_dir = "$PWD/cni"}
END
  start containerd --config containerd.toml
  wait_for ctr version
  ctr --namespace k8s.io images import "$home/images.tar"
}

start_kubelet() {
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$address]
clusterDomain: cluster.local
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
protectKernelDefaults: true
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
volumePluginDir: /var/lib/volume-plugins
evictionHard: {memory.available: "0%"}
imageGCHighThresholdPercent: 100
END
  start kubelet --config=kubelet.yaml --kubeconfig="$state/kubeconfig" --node-ip="$node_address" --node-labels="topology.kubernetes.io/zone=$1"
  wait_for kubectl wait "node/$HOSTNAME" --for=condition=Ready
}

# It forwards nothing. CoreDNS's own default is 5 s; many clusters set 30 s.
start_dns() {
  cat >Corefile <<END
.:53 {
  bind $address
  kubernetes cluster.local in-addr.arpa {
    kubeconfig kubeconfig test
    ttl $K8S_DNS_TTL
  }
  cache 30
}
END
  start coredns
}

# Local volumes get their group from the kubelet, as a cloud's disks do. Each is used once.
make_volumes() {
  local number
  for number in {1..30}; do
    mkdir -p "$state/nodes/$1/volumes/$number/lost+found"
    cat <<END
{"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "volume-$1-$number"}, "spec": {"storageClassName": "local",
 "capacity": {"storage": "1Ti"}, "accessModes": ["ReadWriteOnce"], "local": {"path": "$state/nodes/$1/volumes/$number"},
 "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["node-$1"]}]}]}}}}
END
  done | kubectl create --validate=false --filename - >/dev/null
}

add_node() {
  local controller group directory=$state/nodes/$1
  mkdir -p "$directory"/{logs,lib,log,cni,sysctl}
  make_volumes "$1"
  (
    while read -r controller _; do
      group=/sys/fs/cgroup/${controller#name=}/node-$1
      mkdir -p "$group"
      [ "$controller" != cpuset ] || { cat "$group/../cpuset.cpus" >"$group/cpuset.cpus" && cat "$group/../cpuset.mems" >"$group/cpuset.mems"; }
      echo "$BASHPID" >"$group/cgroup.procs"
    done < <(controllers)
    exec unshare --net --mount --pid --ipc --uts --cgroup --fork --kill-child --mount-proc bash "$self" worker "$@"
  ) </dev/null &>"$directory/logs/node" &
  wait_for test -e "$directory/started"
  tr -d ' ' <"/proc/$!/task/$!/children" >"$directory/pid"
  ip link add "node-$1" type veth peer name uplink netns "$(<"$directory/pid")"
  ip address add "$address/32" dev "node-$1"
  ip link set "node-$1" up
  ip route replace "10.78.$1.0/24" via "10.78.$1.1" dev "node-$1" onlink
  touch "$directory/linked"
}

crash_node() {
  local pid
  pid=$(<"$state/nodes/$1/pid") && rm "$state/nodes/$1/pid"
  # The bridge has no ports, so neither an answer nor an error comes back.
  ip neighbour replace 10.78.0.254 lladdr 02:00:00:00:00:fe dev pods
  ip route replace "10.78.$1.0/24" via 10.78.0.254 dev pods
  ip link delete "node-$1"
  kill -KILL "$pid" && wait_for test ! -e "/proc/$pid"
}

worker() {
  [ $$ = 1 ] || fail "'worker' is only for 'up'"
  cd "$state/nodes/$1"
  node_address=10.78.$1.1 pod_network=10.78.$1.0/24 HOSTNAME=node-$1
  umount --recursive /sys/fs/cgroup
  contain "node-$1"
  touch started && wait_for test -e linked
  ip address add "$node_address/32" dev uplink
  ip link set uplink up
  ip route add 10.78.0.0/15 via $address dev uplink onlink
  start_containerd
  start_kubelet "$2"
  touch ready
  wait
}

control() {
  local number request
  [ $$ = 1 ] || fail "'control' is only for 'up'"
  cd "$state"
  ulimit -n "$(ulimit -Hn)"
  contain control
  ip route add "$service_network" dev pods
  echo 1 >/proc/sys/net/ipv4/ip_forward
  start_control_plane
  kubectl create --validate=false --filename - <<END
{"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner", "allowVolumeExpansion": true,
 "volumeBindingMode": "WaitForFirstConsumer", "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}}
END
  for number in $(seq $#); do add_node "$number" "${!number}"; done
  for number in $(seq $#); do wait_for test -e "nodes/$number/ready"; done
  # One proxy serves all nodes, because all their traffic passes here.
  start kube-proxy --kubeconfig=kubeconfig --oom-score-adj=0 --conntrack-max-per-core=0 --masquerade-all --hostname-override=node-1
  start_dns
  mkfifo requests
  touch ready
  # Process 1 starts the nodes, so that they are in its cgroups and end with it.
  while read -r -a request; do "${request[0]}_node" "${request[@]:1}"; touch answered; done <>requests
}

# Passes 'add' or 'crash' to the control plane's process 1.
ask() {
  control_pid &>/dev/null || fail "the cluster is not up"
  [[ ${2:-} =~ ^[1-9][0-9]?$ ]] || fail "name a node from 1 to 99"
  case $1 in
    add) [ -n "${3:-}" ] && [ ! -e "$state/nodes/$2" ] ;;
    crash) [ -e "$state/nodes/$2/pid" ] ;;
  esac || fail "cannot $*"
  rm -f "$state/answered"
  echo "$*" >"$state/requests"
  wait_for test -e "$state/answered"
  [ "$1" != add ] || wait_for test -e "$state/nodes/$2/ready"
}

case ${1:-} in
  tools | image | up | run | down | control | worker) "$@" ;;
  add | crash) ask "$@" ;;
  *) sed -n '2,/^set /s/^# \?//p' "$self" && exit 2 ;;
esac
