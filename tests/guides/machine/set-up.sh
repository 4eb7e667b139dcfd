#!/usr/bin/env bash
# The machine on which one guide is followed, inside namespaces of its own: all ports are free, /etc, /var/lib and /tmp are its own, and
# `make run` has just started three nodes in the clone. 10.0.0.1 to 5 are its addresses too, 10.0.0.9 is `old.example`.
#
#   set-up.sh STAGE CLONE QUARTET PYTHON NODE_MODULES KAFKA_JARS
#       the stage's directory, the repository's, the program, and what the tests have installed
set -euo pipefail
stage=$1 clone=$2 quartet=$3 python=$4 NODE_MODULES=$5 KAFKA_JARS=$6

ip link set lo up
for last in 1 2 3 4 5 9; do ip address add 10.0.0.$last/32 dev lo; done
mkdir -p "$stage"/{etc,lib/quartet,program,home/quartet/target/debug}
cp -r /etc/. "$stage/etc" 2>/dev/null || true      # what only its owner may read is not missed
touch "$stage/program/quartet"
mount --bind "$quartet" "$stage/program/quartet"
if [ -d /var/lib/dpkg ]; then
  mkdir "$stage/lib/dpkg"
  mount --bind /var/lib/dpkg "$stage/lib/dpkg"
fi
mount --rbind "$stage/lib" /var/lib
cp -r "$clone"/{deploy,docs,scripts,LICENSE,Makefile,README.md} "$stage/home/quartet"
cp -r "$clone/tests/guides/machine" "$stage/bin"
cp "$clone/tests/deploy/kubernetes/traffic.py" "$stage/bin/production"
cp -r "$clone/tests/links" "$stage/targets"
cp -r "$clone/tests/admin/import" "$stage/import"
ln -s /tmp/bin/quartet "$stage/home/quartet/target/debug/quartet"
# Now the stage is /tmp: it was somewhere below, and stays in sight.
mount --rbind "$stage" /tmp
mount --bind /tmp/etc /etc
mkdir -p /etc/quartet
echo "10.0.0.9 old.example" >>/etc/hosts

# With the libraries in sight, pip finds its work done; so does npm, which is ours here.
PYTHONPATH=$(echo "${python%/bin/*}"/lib/python3*/site-packages)
export HOME=/tmp/home PATH=/tmp/bin:$PATH TMPDIR=/tmp PYTHONPATH NODE_MODULES KAFKA_JARS
cd ~/quartet
: >/tmp/dev-said
quartet dev >/tmp/dev-said 2>&1 &
# Its last line comes when all is started.
until grep -q quartet\ passwd /tmp/dev-said; do kill -0 $! 2>/dev/null || { cat /tmp/dev-said; exit 1; }; sleep 0.05; done
quartet cluster wait >/dev/null
exec bash /tmp/reader.sh
