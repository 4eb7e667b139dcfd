# shellcheck shell=bash
# docs/coming-from.md: in place of `quartet dev`, a Mosquitto runs with the devices of a plant.
pkill -INT -f 'quartet dev'; while pgrep -f 'quartet server' >/dev/null; do sleep 0.1; done; cd /tmp/home || exit
sed -i '/^quartet:/d' /etc/passwd; echo quartet:x:0:0::/var/lib/quartet:/usr/sbin/nologin >>/etc/passwd
python3 /tmp/import/plant.py >/tmp/plant.log 2>&1 &
plant=$!
until grep -q ready /tmp/plant.log; do kill -0 $plant || { cat /tmp/plant.log; false; }; sleep 0.1; done
