"""Quartet on a real Kubernetes, as docs/kubernetes.md has it, while clients publish at QoS 2 through the service.

    main.py DIRECTORY PROGRAMS CGROUP [PART…]    started by run.sh, as the first process in namespaces of its own
"""

import base64
import collections
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import time

import backlog
import chaos
import guide
import image
import operators
import upgrades
from cluster import Cluster, eventually, run
from traffic import Traffic

# The longest that a publisher may wait for an acknowledgement, whatever happens: seconds, for a machine that is busy with other things too.
BOUND = 60

# A machine without power or network comes back after so many seconds.
AWAY = 30

HOST = "mqtt.acme.example"
USER = "alice"
PASSWORD = "correct horse battery staple"            # what at-a-terminal.py types
PAHOS_EXCEPTIONS = "recognise_repetitions=true", "recognise_repetitions_without_dup=true"
Service = collections.namedtuple("Service", "host port authority user password")


class Story:
    def __init__(self, directory, programs, cgroup):
        self.begun, self.rows, self.traffic = time.monotonic(), [], None
        self.directory = pathlib.Path(directory)
        self.step("a cluster of three machines")
        version = run(self.quartet(), "--version").split()[1]
        image.make(self.directory, self.quartet(), [f"docker.io/library/quartet:{version}", f"registry.example.org/quartet:{version}"])
        self.cluster = Cluster(self.directory, programs, cgroup)
        self.cluster.start(3)
        self.reader()

    def quartet(self):
        return pathlib.Path(os.environ["QUARTET_BIN"])

    def reader(self):
        """Somebody who follows the guide: a home directory, the clone in it, `quartet` in the path."""
        self.home = self.directory / "home"
        (self.home / "bin").mkdir(parents=True)
        (self.home / "bin/quartet").symlink_to(self.quartet())
        shutil.copytree(guide.ROOT / "deploy", self.home / "quartet/deploy")
        shutil.copy(os.environ["KUBECONFIG"], self.home / "kubeconfig")
        os.environ.update(HOME=str(self.home), KUBECONFIG=str(self.home / "kubeconfig"), PATH=f"{self.home}/bin:{os.environ['PATH']}")
        os.chdir(self.home)

    def step(self, what):
        print(f"== {what} ({time.monotonic() - self.begun:.0f} s)", flush=True)

    def name_the_service(self):
        address = run("kubectl", "get", "service/quartet", "--output=jsonpath={.spec.clusterIP}")
        hosts = self.directory / "hosts"
        hosts.write_text(f"127.0.0.1 localhost\n{address} {HOST}\n")
        run("mount", "--bind", hosts, "/etc/hosts")

    def clients(self, authority):
        """Clients that know the service by its name, as their resolver does."""
        self.name_the_service()
        # After a failed reconnect paho publishes released messages again, without DUP. These payloads never repeat.
        run("kubectl", "exec", "quartet-0", "--", "quartet", "settings", "set", *PAHOS_EXCEPTIONS)
        self.traffic = Traffic(Service(HOST, 8883, str(authority), USER, PASSWORD))

    def during(self, what, act):
        """Something happens to the pods: how long it takes, and the longest that a publisher waits meanwhile."""
        self.step(what)
        self.traffic.waited()
        begun = time.monotonic()
        act()
        took = time.monotonic() - begun
        self.traffic.passes()
        waited = self.traffic.waited()
        self.rows.append(f"| {what} | {took:.0f} s | {waited:.1f} s |")
        print(self.rows[-1], flush=True)
        if waited > BOUND:
            raise SystemExit(f"{what}: a publisher waited for {waited:.0f} s, and {BOUND} s are the most")

    def judged(self):
        sent, reconnects = self.traffic.finish()
        print(f"{sent} messages at QoS 2, {reconnects} lost connections: 0 lost, 0 doubled, 0 out of order", flush=True)

    def status(self, pod):
        """The cluster as a pod sees it; nothing unless all is well."""
        words = ["kubectl", "exec", f"quartet-{pod}", "--request-timeout=10s", "--", "quartet", "cluster", "status", "--json"]
        asked = subprocess.run(words, capture_output=True, text=True)
        return asked.returncode == 0 and json.loads(asked.stdout)

    def ready(self):
        """Waits for the pods themselves: what Kubernetes says of a machine that is away comes late."""
        for pod in range(3):
            eventually(f"quartet-{pod} says that all is well", 180, lambda: self.status(pod))
        run("kubectl", "rollout", "status", "statefulset/quartet", "--timeout=180s")

    def leading(self):
        """The status of the pod that leads."""
        status = eventually("quartet-0 says that all is well", 180, lambda: self.status(0))
        return next(node for node in status["nodes"] if node["role"] == "leader")

    def leader(self):
        """The machine of the pod that leads."""
        name = run("kubectl", "get", "pod", self.leading()["name"], "--output=jsonpath={.spec.nodeName}")
        return next(node for node in self.cluster.nodes.values() if node.name == name)

    def leader_killed(self):
        before = self.leading()
        restarts = ["kubectl", "get", "pod", before["name"], "--output=jsonpath={.status.containerStatuses[0].restartCount}"]
        restarted = int(run(*restarts))
        pid = server_of(before["name"])
        # A stopped leader commits nothing, so messages are in flight when it dies.
        os.kill(pid, signal.SIGSTOP)
        in_flight = eventually("messages are in flight", 60, self.traffic.in_flight)
        os.kill(pid, signal.SIGKILL)
        print(f"{before['name']} is killed with {in_flight} messages in flight", flush=True)
        eventually(f"Kubernetes starts {before['name']} again", 180, lambda: int(run(*restarts)) > restarted)
        self.ready()
        if self.leading()["term"] <= before["term"]:
            raise SystemExit(f"{before['name']} was killed as the leader, and there was no election")

    def without_power(self):
        node = self.leader()
        node.power_off()
        time.sleep(AWAY)
        node.power_on()
        self.ready()

    def without_network(self):
        node = self.leader()
        node.cut()
        time.sleep(AWAY)
        node.mend()
        self.ready()

    def all_gone(self):
        run("kubectl", "delete", "pods", "--selector=app.kubernetes.io/name=quartet")
        self.ready()


def expect_strict():
    said = json.loads(run("kubectl", "exec", "quartet-0", "--", "quartet", "settings", "show", "strict", "--json"))
    upgrades.expect(said["settings"][0]["value"] == "true", f"the cluster is strict: {said}")


def server_of(pod):
    """The process id of a pod's node. This /proc shows only the processes of the tests' own machines."""
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        try:
            words, variables = ((process / name).read_bytes().split(b"\0") for name in ("cmdline", "environ"))
        except OSError:
            continue                             # it has ended
        if words[1:2] == [b"server"] and f"HOSTNAME={pod}".encode() in variables:
            return int(process.name)
    raise SystemExit(f"no process is `quartet server` in the pod {pod}")


def last_words(directory):
    """What a failure is understood by: the directory goes with it."""
    for log in sorted(pathlib.Path(directory).glob("**/*.log")):
        print(f"\n$ tail {log.relative_to(directory)}\n" + "\n".join(log.read_text(errors="replace").splitlines()[-5:]))
    for words in (
        "get nodes,pods,pvc --all-namespaces --output=wide",
        "get events --sort-by=.lastTimestamp",
        "logs --selector=app.kubernetes.io/name=quartet --prefix --tail=20",
    ):
        print(f"\n$ kubectl {words}", flush=True)
        subprocess.run(["kubectl", *words.split(), "--request-timeout=10s"], stderr=subprocess.STDOUT)


def one_node(story):
    story.step("one node, to try it")
    guide.follow("Try it", at="quartet")
    story.step("a backlog larger than the pod's memory")
    backlog.outgrow_memory()
    run("kubectl", "delete", "-k", "quartet/deploy/kubernetes/one-node")
    run("kubectl", "delete", "pvc", "--all")


def one_machine(story):
    story.step("three pods on one machine, killed under `quartet chaos`")
    chaos.on_one_machine(story.cluster)


def namespace_with_a_user():
    run("kubectl", "create", "namespace", "mqtt")
    run("kubectl", "config", "set-context", "--current", "--namespace=mqtt")
    run("quartet", "passwd", "passwords", USER, "--stdin", said=PASSWORD)
    run("kubectl", "create", "secret", "generic", "quartet-passwords", "--from-file=passwords")


def publish_without_tls():
    eventually("the service has the added port", 60, lambda: is_open(1883))
    run("timeout", "60", "quartet", "pub", "-h", HOST, "-p", 1883, "-u", USER, "-P", PASSWORD, "-q", 1, "-t", "plain", "-m", "x")


def proof(story):
    story.step("production with smaller requests and an added listener")
    namespace_with_a_user()
    chaos.install_production(story.home / "proof")
    story.name_the_service()
    publish_without_tls()
    story.step("`quartet chaos` with TLS and a login")
    chaos.prove(story.home / "proof")
    run("kubectl", "delete", "namespace/mqtt", "priorityclass/quartet")
    (story.home / "passwords").unlink()


def production(story):
    story.step("production, with certificates as cert-manager makes them")
    operators.install()
    guide.follow("Production")
    secret = run("kubectl", "get", "secret/quartet-clients", r"--output=jsonpath={.data.ca\.crt}")
    (story.home / "ca.crt").write_bytes(base64.b64decode(secret))
    story.clients(story.home / "ca.crt")
    story.during("`kubectl rollout restart`", lambda: guide.follow("Restart pods"))
    story.during("`kubectl drain`, and the machine taken back", lambda: guide.follow("Empty a machine"))
    story.during(f"the leader's machine loses its power for {AWAY} s", story.without_power)
    story.during(f"the leader's machine is without network for {AWAY} s", story.without_network)
    story.during("all pods are deleted at once", story.all_gone)
    story.during("a lost disk is replaced", lambda: guide.follow("Replace a pod whose disk is lost"))
    story.cluster.add_nodes(4, 5)
    story.during("three pods become five, and three again", lambda: guide.follow("Three pods become five, and three again"))
    story.judged()
    story.step("a backup, restored in place of the cluster")
    guide.follow("Back up and restore")
    story.step("two disks are lost")
    guide.follow("Recover from the last disk")
    run("kubectl", "delete", "namespace/mqtt", "priorityclass/quartet")


def is_open(port=8883):
    with socket.socket() as probe:
        probe.settimeout(2)
        return probe.connect_ex((HOST, port)) == 0


def written(story):
    story.step("what `quartet init` writes, started by the commands that it prints")
    version = run("quartet", "--version").split()[1]
    said = run("quartet", "init", "--strict", "--kubernetes", f"--host={HOST}", f"--image=registry.example.org/quartet:{version}")
    start, use = ("\n".join(line for line in part.splitlines() if line.startswith("  ")) for part in said.split("Add a device"))
    run("timeout", "300", "bash", "-ec", start)
    run("kubectl", "config", "set-context", "--current", "--namespace=mqtt")
    story.name_the_service()
    eventually("the service has a pod", 60, is_open)
    run("timeout", "60", "bash", "-ec", use)
    users = run("kubectl", "exec", "quartet-2", "--", "quartet", "user", "list")
    if "press-7" not in users:
        raise SystemExit(f"another pod does not know the device:\n{users}")
    expect_strict()
    run("kubectl", "delete", "namespace/mqtt", "priorityclass/quartet")


def chart(story):
    story.step("the Helm chart, with certificates of `quartet cert`")
    namespace_with_a_user()
    guide.follow("Without cert-manager")
    guide.follow("With Helm")
    story.clients(story.home / "certs/authority.pem")
    story.during("the leader is killed", story.leader_killed)
    story.step("service accounts, an ACL and the job for backups")
    for node in story.cluster.nodes.values():
        node.make_room_for_jobs()
    guide.follow("Service accounts as clients")
    story.step("streams and users from a file")
    guide.follow("Streams and users from a file")
    story.judged()


def values(story):
    """Goes on with the release that `chart` has installed."""
    if not (story.home / "accounts.yaml").exists():
        chart(story)
    story.step("a mistake in the file, and a rollback")
    run("kubectl", "exec", "quartet-0", "--", "quartet", "user", "disable", "shop")
    upgrade = ["helm", "upgrade", "quartet", "quartet/deploy/helm/quartet", "--reset-then-reuse-values", "--wait"]
    failed = subprocess.run([*upgrade, "--set=apply.file=[straems.orders]"], capture_output=True, text=True)
    upgrades.expect(failed.returncode and "cluster.toml:1" in failed.stderr, f"Helm shows the mistake: {failed.stderr}")
    run("helm", "rollback", "quartet", "--wait")
    for heading in "Publish over HTTP", "Copy a nightly backup off its volume", "Grow the disks":
        story.step(heading)
        guide.follow(heading)
    user = run("kubectl", "exec", "quartet-0", "--", "quartet", "user", "list")
    upgrades.expect("disabled" in user, f"restarts and upgrades leave the user disabled: {user}")
    story.step("a second release, with the priority class of the first")
    run("helm", "install", "second", "quartet/deploy/helm/quartet", "--namespace=default", "--set=priorityClass=false,replicas=0")


def listener(story):
    """Goes on with the release that `chart` has installed."""
    if not (story.home / "accounts.yaml").exists():
        chart(story)
    story.step("a listener added to the chart")
    guide.follow("Add a listener")
    publish_without_tls()


def stalled(story):
    story.step("stalled rollouts, and values that are refused")
    run("kubectl", "delete", "priorityclass/quartet", "--ignore-not-found")
    upgrades.check()


PARTS = {
    "one-node": one_node, "one-machine": one_machine, "proof": proof, "production": production, "written": written, "chart": chart,
    "values": values, "listener": listener, "upgrades": stalled,
}


def main(directory, programs, cgroup, *parts):
    try:
        story = Story(directory, programs, cgroup)
        for part in parts or PARTS:
            PARTS[part](story)
    except BaseException:
        last_words(directory)
        raise
    if story.rows:
        print("\n".join(["", "| what happens | it takes | longest that a publisher waits for an acknowledgement |", "| --- | --- | --- |", *story.rows]))
    story.step("all as it should be")


main(*sys.argv[1:])
