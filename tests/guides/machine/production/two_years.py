#!/usr/bin/env python3
"""Two years on the machines of docs/production.md, begun with the last release. QoS 2 clients stay through all of it, and after each step
one table of who may do what is probed at every node."""

import collections
import http.server
import json
import os
import pathlib
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from traffic import Traffic

NODES = [1, 2, 3]
AUTHORITY = "quartet-cluster/certs/authority.pem"
OPERATOR = f"--address 10.0.1.1:2883 --authority {AUTHORITY}"
OPERATOR += " --certificate quartet-cluster/certs/admin.pem --key quartet-cluster/certs/admin.key"
PROGRAM = pathlib.Path("/tmp/bin/production/quartet")
FLEET = "name,password,groups\npress-7,of press-7,\nerp,of erp,services\nfleet,of fleet,\ngone,of gone,\n"

# A user, a topic, and whether it may publish there.
TABLE = [
    ("press-7", "devices/press-7/state", True),
    ("press-7", "devices/press-8/state", False),
    ("press-7", "plant/press-7/heat", True),
    ("erp", "devices/press-7/order", True),
    ("erp", "devices/press-7/firmware", False),
    ("gone", "devices/gone/state", False),
    ("stranger", "devices/stranger/state", False),
]


def tries(command):
    return subprocess.run(["bash", "-ec", command], check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def run(command):
    done = tries(command)
    assert done.returncode == 0, f"{command}: {done.stdout}"
    return done.stdout


def until(what, holds):
    end = time.monotonic() + 40
    while not holds():
        assert time.monotonic() < end, f"never: {what}\n{tries(f'quartet status {OPERATOR}; tail -n 20 /tmp/journal').stdout}"
        time.sleep(0.2)


def status():
    return tries(f"quartet status {OPERATOR}").stdout


def installing(node):
    return f"scp -r quartet-cluster/node-{node} 10.0.1.{node}:; ssh 10.0.1.{node} node-{node}/install"


def install_all(reload=True):
    with ThreadPoolExecutor() as threads:
        list(threads.map(run, map(installing, NODES)))
    # Otherwise the files count ten seconds later.
    for node in NODES if reload else []:
        run(f"ssh 10.0.1.{node} quartet reload")


def on_disk(node, path):
    return f"/tmp/machines/10.0.1.{node}/{path}"


def probe():
    def publish(node, user, topic):
        return tries(f"quartet pub -V 5 -h 10.0.1.{node} -p 8883 --cafile {AUTHORITY} -u {user} -P 'of {user}' -q 2 -t {topic} -m x")

    for node in NODES:
        for user, topic, may in TABLE:
            done = publish(node, user, topic)
            assert done.returncode == 0 if may else "0x86" in done.stdout or "0x87" in done.stdout, f"{user} to {topic} at {node}: {done}"


def first_day():
    PROGRAM.symlink_to(os.environ["LAST_RELEASE"])
    run("quartet init --node node-1=10.0.1.1 --node node-2=10.0.1.2 --node node-3=10.0.1.3 --host mqtt.example")
    install_all(reload=False)
    run("scp -r quartet-cluster/balancer 10.0.1.10:; ssh 10.0.1.10 balancer/install")
    pathlib.Path("fleet.csv").write_text(FLEET)
    until("the users are imported", lambda: tries(f"quartet user import fleet.csv {OPERATOR}").returncode == 0)
    run(f"quartet user disable gone {OPERATOR}")
    # After a failed reconnect paho publishes released messages again, without DUP.
    run(f"quartet settings set recognise_repetitions_without_dup=true {OPERATOR}")
    run(f"printf '%s\\n' 'allow everyone publish plant/%u/#' 'allow user fleet all load/#' >>{on_disk(1, 'etc/quartet/access-list')}")
    until("the edit is in force", lambda: "load/#" in run(f"quartet acl show {OPERATOR}"))


def the_acl_is_changed(_):
    run(f"quartet acl show {OPERATOR} >acl; echo 'deny user erp publish devices/+/firmware' >>acl; quartet acl load acl {OPERATOR}")


def the_nodes_are_upgraded(_):
    PROGRAM.unlink()
    for node in NODES:
        run(f"ssh 10.0.1.{node} 'systemctl restart quartet && quartet cluster wait'")
    run(f"quartet cluster upgrade {OPERATOR}")


def a_wrong_acl_is_rolled_back(_):
    run(f"echo 'default allow' >wrong; quartet acl load wrong --force {OPERATOR}")
    [earlier, *_] = json.loads(run(f"quartet acl history --json {OPERATOR}"))["lists"]
    for _ in range(2):
        run(f"quartet acl rollback {earlier['loaded']} --force {OPERATOR}")


def devices_are_imported_again(traffic):
    before = [publisher.reconnects for publisher in traffic.publishers]
    pathlib.Path("fleet.csv").write_text(FLEET + "press-8,of press-8,\n")
    run(f"quartet user import fleet.csv {OPERATOR}")
    traffic.passes()
    assert before == [publisher.reconnects for publisher in traffic.publishers]


def a_disk_is_replaced(_):
    run(f"ssh 10.0.1.3 'quartet drain && flock /var/lib/quartet true'; rm -r {on_disk(3, 'var/lib/quartet')}/*")
    run("ssh 10.0.1.3 systemctl start quartet")
    run(f"quartet cluster replace node-3 {OPERATOR}")
    until("the status tells", lambda: "node-3: its access.file differs" in status())


def make_old(name):
    """Signs a certificate again, as one that was made long ago and has 20 days left."""
    settings = "database=signed", "unique_subject=no", "rand_serial=yes", "copy_extensions=copy", "policy=any"
    pathlib.Path("ca.cnf").write_text("\n".join(["[old]", *settings, "[any]", "commonName=supplied"]))
    run(f"touch signed; openssl x509 -x509toreq -copy_extensions copy -in {name}.pem -key {name}.key -out request")
    signer = f"-config ca.cnf -name old -cert {AUTHORITY} -keyfile quartet-cluster/certs/authority.key -md sha256 -outdir ."
    run(f"openssl ca -batch -notext {signer} -startdate 20200101000000Z -days 20 -in request -out {name}.pem")


def certificates_are_renewed(_):
    make_old("quartet-cluster/certs/admin")
    make_old("quartet-cluster/node-2/node-2")
    run("cp quartet-cluster/certs/admin.pem quartet-cluster/node-2")
    install_all()
    until("the status warns", lambda: all(words in status() for words in ["/etc/quartet/admin.pem", "node-2.pem", "your certificate"]))
    run("cp -r quartet-cluster/node-1 stale; quartet cert renew --cluster quartet-cluster --host mqtt.example.org")
    install_all()
    assert "node-1.pem is edited or newer" in run("scp -r stale 10.0.1.1:; ssh 10.0.1.1 stale/install")
    assert "mqtt.example.org" in run(f"quartet cert show {on_disk(1, 'etc/quartet/node-1.pem')}")
    until("the warnings end", lambda: "certificate" not in status())


def a_link_is_added(_):
    logins = []

    class Hook(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            logins.append(self.headers["Authorization"])
            self.send_response_only(204)
            self.end_headers()

    threading.Thread(target=http.server.HTTPServer(("10.0.1.100", 8080), Hook).serve_forever, daemon=True).start()
    run("for node in quartet-cluster/node-*; do mkdir -p $node/link-secrets; echo sesame >$node/link-secrets/hook; done")
    install_all()
    run(f"quartet link add hook --filter 'plant/#' --to http://10.0.1.100:8080 --password-secret hook --force {OPERATOR}")
    probe()
    until("the link delivers", lambda: "Bearer sesame" in logins)


def a_new_ca_is_added(traffic):
    run("cp -r quartet-cluster/certs old; quartet cert rotate add; quartet cert rotate add")
    assert "switch first" in tries("quartet cert rotate finish").stdout
    run("cp -r quartet-cluster hasty; quartet cert rotate switch --cluster hasty")
    said = tries(installing(1).replace("quartet-cluster", "hasty")).stdout
    assert "would refuse each other" in said, said
    install_all()
    for client in traffic.subscriber, *(publisher.client for publisher in traffic.publishers):
        client.socket().context.load_verify_locations(AUTHORITY)


def the_cluster_grows(traffic):
    """Types what `quartet init` prints, while the CA is half replaced. Meanwhile no node has an alarm that it had not before."""

    def alarms():
        shown = json.loads(run(f"quartet status --json {OPERATOR} 2>/dev/null || true"))
        return {alarm["kind"] for alarm in shown.get("troubles", []) + shown.get("notices", [])}

    before, seen, ending = alarms(), set(), threading.Event()
    reconnects = [publisher.reconnects for publisher in traffic.publishers]

    def watch():
        while not ending.wait(0.2):
            seen.update(alarms())

    steps = run("quartet init --add-node node-4=10.0.1.4 --add-node node-5=10.0.1.5")
    with ThreadPoolExecutor() as threads:
        watching = threads.submit(watch)
        try:
            for line in steps.replace("BALANCER", "10.0.1.10").splitlines():
                if line.startswith("  "):
                    run(line)
        finally:
            ending.set()
        watching.result()
    NODES.extend([4, 5])
    assert seen | alarms() <= before, (before, seen, status())
    assert "tolerates the loss of 2 nodes" in status(), status()
    assert reconnects == [publisher.reconnects for publisher in traffic.publishers]


def the_new_ca_signs(_):
    run("quartet cert rotate switch; quartet cert rotate switch")
    install_all()


def the_old_ca_ends(_):
    run("quartet cert rotate finish; quartet cert rotate finish")
    install_all()
    assert tries("quartet status " + OPERATOR.replace("quartet-cluster/certs/admin", "old/admin")).returncode == 2
    run("ssh 10.0.1.1 'systemctl restart quartet && quartet cluster wait'")
    until("it is healthy", lambda: "\nhealthy" in status())


def main():
    begun = time.monotonic()
    first_day()
    Service = collections.namedtuple("Service", "host port authority user password")
    traffic = Traffic(Service("mqtt.example", 8883, AUTHORITY, "fleet", "of fleet"))
    for step in [
        the_acl_is_changed,
        the_nodes_are_upgraded,
        a_wrong_acl_is_rolled_back,
        devices_are_imported_again,
        a_disk_is_replaced,
        certificates_are_renewed,
        a_link_is_added,
        a_new_ca_is_added,
        the_cluster_grows,
        the_new_ca_signs,
        the_old_ca_ends,
    ]:
        print(f"{time.monotonic() - begun:.0f} s: {step.__name__}", flush=True)
        step(traffic)
        probe()
        traffic.passes()
    traffic.finish()


main()
