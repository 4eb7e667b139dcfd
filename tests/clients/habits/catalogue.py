"""Which habits there are, and how one is run. README.md says what the program of a library does."""

import contextlib
import dataclasses
import hashlib
import os
import pathlib
import signal
import subprocess
import tempfile

HERE = pathlib.Path(__file__).resolve().parent

# Seconds. A habit gives up by itself when nothing arrives any more. This ends one that hangs inside its library.
LONGEST_RUN = 400

# What may fail on Quartet, by habit and QoS. docs/coming-from-reference.md tells users of each.
NO_ORDER = "QoS 0 has no order between connections on different nodes"
ACCEPTED = {
    ("paho/logger_of_requests_and_answers", "0"): NO_ORDER,
    ("tools/one_command_after_another", "0"): NO_ORDER,
    ("tools/set_and_get_a_variable", "0"): NO_ORDER,
    ("tools/set_clear_and_look", "0"): NO_ORDER,
}

running = set()


def end(process):
    """Ends a habit, and the programs that it has started."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


@dataclasses.dataclass(frozen=True)
class Run:
    """A habit at one version of MQTT and one QoS."""

    habit: str
    version: str
    qos: str
    expects: str
    command: tuple

    def __str__(self):
        return f"{self.habit}/{self.version}/qos{self.qos}"

    @property
    def accepted_difference(self):
        return ACCEPTED.get((self.habit, self.qos))

    @property
    def fills_the_budget(self):
        return "/full_budget_" in self.habit

    def perform(self, port, root, patience):
        """Returns None if the habit got what it expects, else all that it has printed."""
        given = {"PORT": port, "VERSION": self.version, "QOS": self.qos, "ROOT": root, "PATIENCE": patience}
        environment = os.environ | {f"HABIT_{name}": str(value) for name, value in given.items()}
        with tempfile.TemporaryDirectory(prefix="quartet-habit-") as home, tempfile.TemporaryFile("w+", errors="replace") as output:
            # Mosquitto's tools would read the user's default flags.
            environment["XDG_CONFIG_HOME"] = home
            streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
            process = subprocess.Popen(self.command, cwd=home, env=environment, start_new_session=True, **streams)
            running.add(process)
            try:
                code = process.wait(LONGEST_RUN)
            except subprocess.TimeoutExpired:
                code = f"none within {LONGEST_RUN} s"
            finally:
                running.remove(process)
                end(process)
            output.seek(0)
            return None if code == 0 else output.read().strip() or f"exit code: {code}"


def installed(sort):
    return subprocess.check_output([HERE.parent / "setup.sh", sort], text=True).strip()


def all_runs():
    programs = {
        "paho": (installed("python"), "-B", HERE / "python/main.py"),
        "mqttjs": ("env", f"NODE_PATH={installed('node')}", "node", HERE / "node/main.cjs"),
        "tools": (HERE / "shell/main.sh",),
        "go": (f"{installed('habits')}/habits",),
    }
    runs = []
    for library, program in programs.items():
        for line in subprocess.check_output(program, text=True).splitlines():
            name, versions, levels, expects = line.split("\t")
            for version in versions.split():
                runs += [Run(f"{library}/{name}", version, qos, expects, (*program, name)) for qos in levels.split()]
    return runs


def share(runs, seed, count):
    """The same seed chooses the same runs. No habit has a second run before each has one."""
    shuffled = sorted(runs, key=lambda run: hashlib.sha256(f"{seed} {run}".encode()).digest())
    turn = {run: sum(earlier.habit == run.habit for earlier in shuffled[:place]) for place, run in enumerate(shuffled)}
    chosen = set(sorted(shuffled, key=turn.get)[:count])
    return [run for run in runs if run in chosen]
