"""A backlog that is larger than the shipped pod's memory limit: it is kept through a restart, and read whole."""

import subprocess
from concurrent.futures import ThreadPoolExecutor

from cluster import eventually, run

SESSIONS = 1000
MESSAGES = 15_000
# 1.2 GB in all.
PAYLOAD = 80_000


def outgrow_memory():
    address = run("kubectl", "get", "service/quartet", "--output=jsonpath={.spec.clusterIP}")
    flags = ["-h", address, "-q", "1", "-t", "backlog"]

    def subscriber(number):
        return ["quartet", "sub", *flags, "-c", "-i", f"away-{number}"]

    def serves():
        return subprocess.run([*subscriber(0), "-E", "-W", "2"], capture_output=True, check=False).returncode == 0

    eventually("the service answers", 60, serves)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda number: run(*subscriber(number), "-E"), range(SESSIONS)))
    with subprocess.Popen(["quartet", "pub", *flags, "-l"], stdin=subprocess.PIPE, text=True) as publisher:
        for number in range(MESSAGES):
            publisher.stdin.write(f"{number:<{PAYLOAD}}\n")
    if publisher.returncode:
        raise SystemExit("the backlog was not taken")
    report("the backlog is taken")

    run("kubectl", "delete", "pod", "quartet-0")
    run("kubectl", "rollout", "status", "statefulset/quartet", "--timeout=180s")
    eventually("the service answers again", 60, serves)
    with subprocess.Popen([*subscriber(SESSIONS - 1), "-C", str(MESSAGES), "-W", "300"], stdout=subprocess.PIPE) as reader:
        numbers = [int(line[:10]) for line in reader.stdout]
    if numbers != list(range(MESSAGES)):
        raise SystemExit(f"{len(numbers)} of {MESSAGES} messages came out of the backlog, or not in order")
    report("one session has read it after a restart")


def report(what):
    """The pod has the limit, and was never killed for it."""
    fields = "{.spec.containers[0].resources.limits.memory} {.status.containerStatuses[0].restartCount}"
    found = run("kubectl", "get", "pod", "quartet-0", f"--output=jsonpath={fields}")
    if found != "1Gi 0":
        raise SystemExit(f"{what}: the pod's limit and its restarts are `{found}`")
    metrics = run("kubectl", "get", "--raw", "/api/v1/namespaces/default/pods/quartet-0:9884/proxy/metrics").splitlines()
    values = dict(line.rsplit(" ", 1) for line in metrics if line.startswith("quartet_memory_"))
    used, mark = float(values["quartet_memory_used_bytes"]), float(values["quartet_memory_mark_bytes"])
    if not used < mark < 1 << 30:
        raise SystemExit(f"{what}: the node uses {used} bytes, and its memory mark is {mark}")
    print(f"{what}: {used / 1e6:.0f} MB of memory", flush=True)
