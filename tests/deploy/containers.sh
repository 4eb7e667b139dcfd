#!/usr/bin/env bash
# Builds the image and runs the Compose project with podman, and has a message's handshake outlive a container.
#
# As root, on Debian: podman, buildah and what they need are installed. Images of others that cannot be pulled are played by
# Debian's packages under the same names: so this runs without a registry. Not covered: the compiling stage of the Dockerfile (the
# program is the one in the target directory; that the context suffices is checked by cargo), and Grafana.
set -euo pipefail
cd "$(dirname "$0")/../.."
root=$PWD
target=${CARGO_TARGET_DIR:-$root/target}
quartet=$target/release/quartet
cache=$HOME/.cache/quartet/containers
version=$("$quartet" --version | cut -d' ' -f2)
step() { printf '== %s\n' "$1"; }

packages=(podman buildah runc podman-compose containernetworking-plugins golang-github-containernetworking-plugin-dnsname
  dnsmasq-base iptables debootstrap)
dpkg -s "${packages[@]}" >/dev/null 2>&1 || apt-get install -y -qq --no-install-recommends "${packages[@]}" >/dev/null

mkdir -p "$cache"
work=$(mktemp -d)
export CONTAINERS_STORAGE_CONF=$cache/storage.conf
printf '[storage]\ndriver = "vfs"\nrunroot = "%s/run"\ngraphroot = "%s/graph"\n' "$cache" "$cache" >"$CONTAINERS_STORAGE_CONF"

# podman, with no limit above those of this machine: raising them is what a container may be forbidden.
cat >"$work/podman" <<'END'
#!/usr/bin/env bash
command=$1; shift
case $command in
  run | create)
    files=$(ulimit -Hn) words=()
    [ "$files" = unlimited ] || [ "$files" -gt 20000 ] && files=20000
    while [ $# -gt 0 ]; do
      if [ "$1" = --ulimit ]; then shift 2; else words+=("$1"); shift; fi
    done
    set -- --ulimit "nofile=$files:$files" --ulimit nproc=4000:4000 "${words[@]}" ;;
esac
# Without systemd nobody runs the health checks by the clock; the script asks for them.
exec podman --runtime runc --cgroup-manager cgroupfs "$command" "$@" 2> >(grep -v 'systemd connection' >&2)
END
chmod +x "$work/podman"
podman() { "$work/podman" "$@"; }
project=$root/deploy/docker/compose.yaml
compose() { podman-compose --podman-path "$work/podman" -p quartet-test -f "$project" "$@"; }
finish() {
  compose down -v >/dev/null 2>&1 || true
  podman rm -f -v quartet-alone >/dev/null 2>&1 || true
  rm -rf "$work"
}
trap finish EXIT

within() { # seconds, what, command…: until it succeeds
  local until=$((SECONDS + $1)) what=$2
  shift 2
  while ! "$@" >/dev/null 2>&1; do
    [ $SECONDS -lt $until ] || { echo "not in time: $what" >&2; return 1; }
    sleep 0.2
  done
}

step "what the Dockerfile is given suffices to build"
printf 'FROM scratch\nCOPY . /\n' >"$work/context"
buildah bud -q --ignorefile deploy/docker/Dockerfile.dockerignore -f "$work/context" -t quartet-context . >/dev/null
container=$(buildah from quartet-context)
(cd "$(buildah mount "$container")" && cargo metadata --locked --format-version 1 >/dev/null)
buildah rm "$container" >/dev/null

step "the image"
base=$(sed -n 's/^FROM \(debian:.*\)/\1/p' deploy/docker/Dockerfile)
played=docker.io/library/$base
if ! buildah inspect --type image "$played" >/dev/null 2>&1 && ! timeout 20 buildah pull -q "$played" >/dev/null 2>&1; then
  debootstrap --variant=minbase "$(sed 's/.*:\([a-z]*\).*/\1/' <<<"$base")" "$work/base" >/dev/null
  tar -C "$work/base" -c . | command podman import -q - "$played" >/dev/null
fi
mkdir -p "$work/image/deploy/docker"
strip -o "$work/image/quartet" "$quartet"
deploy/release/components.py "$work/image/quartet" "$work/image/notices"
cp deploy/docker/quartet.toml "$work/image/deploy/docker/"
{
  printf 'FROM scratch AS build\nCOPY quartet /usr/local/bin/quartet\nCOPY notices /usr/local/share/doc/quartet\n'
  sed -n '/^FROM debian:/,$p' deploy/docker/Dockerfile
} >"$work/Dockerfile"
buildah bud -q --format docker --isolation chroot -f "$work/Dockerfile" -t "docker.io/library/quartet:$version" "$work/image" >/dev/null

step "one container: read-only, without rights, as its own user; it keeps its sessions"
alone() { podman run -d --name quartet-alone --read-only --cap-drop ALL --security-opt no-new-privileges "$@" "quartet:$version" >/dev/null; }
address() { podman inspect "$1" --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}'; }
check() { podman healthcheck run "$1"; }
alone
within 30 "the node is ready" check quartet-alone
if "$quartet" pub -h "$(address quartet-alone)" -q 1 -t demo/t -m x 2>/dev/null; then echo "an anonymous client gets in unasked" >&2; exit 1; fi
if (exec 3<>"/dev/tcp/$(address quartet-alone)/2883") 2>/dev/null; then echo "the cluster port is open" >&2; exit 1; fi
podman rm -f -v quartet-alone >/dev/null
alone -e QUARTET__LISTENER__0__ANONYMOUS=allow -e QUARTET__NODE__INSECURE=true
within 30 "the node for a trial is ready" check quartet-alone
[ "$(podman exec quartet-alone id -u)" = 10001 ]
"$quartet" sub -h "$(address quartet-alone)" -i bob -c -q 2 -t 'demo/#' -C 1 >"$work/first" &
within 30 "bob is there" podman exec quartet-alone quartet client show bob
"$quartet" pub -h "$(address quartet-alone)" -q 2 -t demo/t -m first
wait $!
"$quartet" pub -h "$(address quartet-alone)" -q 2 -t demo/t -m second
podman stop -t 30 quartet-alone >/dev/null
[ "$(podman inspect quartet-alone --format '{{.State.ExitCode}}')" = 0 ]
podman start quartet-alone >/dev/null
within 30 "the node is ready again" check quartet-alone
[ "$(timeout 30 "$quartet" sub -h "$(address quartet-alone)" -i bob -c -q 2 -t 'demo/#' -C 1)" = second ]

step "a temporary cluster, as docs/testing.md starts it"
podman rm -f -v quartet-alone >/dev/null
podman run -d --name quartet-alone "quartet:$version" dev --temporary --listen 0.0.0.0 --port 1883 >/dev/null
is_ready() { podman logs quartet-alone | grep '"url"'; }
within 30 "it says where it is" is_ready
"$quartet" pub -h "$(address quartet-alone)" -q 2 -t demo/t -m x
podman stop -t 30 quartet-alone >/dev/null
[ "$(podman inspect quartet-alone --format '{{.State.ExitCode}}')" = 0 ]

step "the Compose project: three nodes, HAProxy, Prometheus"
play() { # image, package, command in JSON: Debian's program under the image's name
  local image=$1
  buildah inspect --type image "$image" >/dev/null 2>&1 && return
  timeout 20 buildah pull -q "$image" >/dev/null 2>&1 && return
  printf 'FROM %s\nRUN apt-get update -qq && apt-get install -y -qq --no-install-recommends %s\nCMD %s\n' "$played" "$2" "$3" >"$work/play"
  buildah bud -q --isolation chroot -f "$work/play" -t "$image" "$work/image" >/dev/null
}
image() { sed -n "s#^ *image: \($1:.*\)#\1#p" deploy/docker/compose.yaml; }
play "docker.io/library/$(image haproxy)" haproxy '["haproxy","-W","-db","-n","4000","-f","/usr/local/etc/haproxy/haproxy.cfg"]'
play "docker.io/$(image prom/prometheus)" prometheus '["prometheus","--config.file=/etc/prometheus/prometheus.yml"]'
compose up -d --no-build node-1 node-2 node-3 balancer prometheus >"$work/up" 2>&1 || { cat "$work/up"; exit 1; }
name() { podman ps -a --format '{{.Names}}' | grep -x "quartet-test_$1_1"; }
within 60 "the cluster is healthy" podman exec "$(name node-1)" quartet cluster status
balancer=$(address "$(name balancer)")
within 30 "the balancer has nodes" "$quartet" pub -h "$balancer" -t demo -m 1
timeout 120 "$quartet" sub -h "$balancer" -i bob -c -q 2 -t 'demo/#' -C 500 >"$work/bob" &
bob=$!
within 30 "bob is there" podman exec "$(name node-1)" quartet client show bob
for i in $(seq 500); do echo "message $i"; sleep 0.01; done | timeout 120 "$quartet" pub -h "$balancer" -i alice -q 2 -l -t demo/t &
alice=$!
within 30 "bob has some" test -s "$work/bob"
podman kill "$(name node-2)" >/dev/null
wait $alice $bob
[ "$(sort -u "$work/bob" | wc -l)" = 500 ] && [ "$(wc -l <"$work/bob")" = 500 ]
echo "500 messages through the balancer while a node was killed: none lost, none twice"
prometheus=$(address "$(name prometheus)")
scraped() { curl -fs "http://$prometheus:9090/api/v1/query?query=quartet_serving" | grep -q '"node-3:9884"'; }
within 60 "Prometheus has the nodes' metrics" scraped
podman exec "$(name node-1)" quartet tenant add acme >/dev/null
named() { curl -fs "http://$prometheus:9090/api/v1/query?query=quartet_tenant_sessions" | grep -q '"acme"'; }
within 60 "Prometheus has the token, and sees a tenant's name" named
if curl -fs "http://$(address "$(name node-1)"):9884/metrics" | grep acme; then echo "a stranger sees a tenant's name" >&2; exit 1; fi
compose down -v >/dev/null 2>&1

step "the Compose project of quartet init: TLS through the balancer, a user and the access list"
"$quartet" init --compose --host localhost --into "$work/written" >/dev/null
project=$work/written/compose.yaml
compose up -d >"$work/up" 2>&1 || { cat "$work/up"; exit 1; }
within 60 "the cluster is healthy" podman exec "$(name node-1)" quartet cluster status
secret=$(podman exec "$(name node-1)" quartet user add press-7)
device=(-h localhost -p 8883 --cafile "$work/written/certs/authority.pem" -u press-7 -P "$secret" -q 1)
within 30 "the device publishes" "$quartet" pub "${device[@]}" -r -t devices/press-7/state -m on
if "$quartet" pub "${device[@]}" -t devices/press-8/state -m on 2>/dev/null; then echo "the access list does not count" >&2; exit 1; fi
token=$(podman exec "$(name node-2)" quartet token add admin --role write)
curl -fsS --noproxy '*' --cacert "$work/written/certs/authority.pem" -H "Authorization: Bearer $token" https://localhost:9884/api/v1/users | grep -q press-7
podman kill "$(name node-1)" >/dev/null
[ "$(timeout 60 "$quartet" sub "${device[@]}" -t 'devices/press-7/#' -C 1)" = on ]
echo "all as it should be"
