"""`mosquitto_pub`, `mosquitto_sub` and `mosquitto_rr` as processes, and what they say with `-d`."""

import asyncio
import json
import signal

from features import LIMIT, PORT, same, unique

VERSIONS = {"3.1": "mqttv31", "3.1.1": "mqttv311", "5.0": "mqttv5"}


def of(version):
    """Where to connect, and with which version."""
    return ["-p", str(PORT), "-V", VERSIONS[version]]


def given(command, **properties):
    """Properties of a packet as options; an underscore is a hyphen, a pair is written as one."""
    words = []
    for name, value in properties.items():
        value = value if isinstance(value, tuple) else (value,)
        words += ["-D", command, name.replace("_", "-"), *map(str, value)]
    return words


async def run(tool, *words, version="5.0", code=0, lines=None):
    """Runs one to its end: what it said. `lines` go to its standard input."""
    process = await asyncio.create_subprocess_exec(
        tool, *of(version), *words, stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT
    )
    said, _ = await asyncio.wait_for(process.communicate(lines and "".join(f"{line}\n" for line in lines).encode()), LIMIT)
    said = said.decode()
    same((process.returncode, said if process.returncode != code else ""), (code, ""), f"{tool} {words} ended")
    return said


async def publish(topic, payload="", *words, qos=2, version="5.0", code=0, retain=False, **properties):
    """One message, or a list of them as lines: what it said."""
    lines = payload if isinstance(payload, list) else None
    what = ["-l"] if lines else ["-m", payload] if payload else ["-n"]
    more = given("publish", **properties) + (["-r"] if retain else [])
    return await run("mosquitto_pub", "-d", "-q", str(qos), "-t", topic, *what, *more, *words, version=version, code=code, lines=lines)


async def fence():
    """After this, the node of whoever publishes next knows what was subscribed before: QoS 0 goes past the log."""
    await publish(unique("fence"), qos=1)


class Sub:
    """A `mosquitto_sub` that has subscribed; it ends with the block."""

    def __init__(self, *filters, qos=2, version="5.0", name=None, kept=False, words=()):
        self.name = name or unique("mosquitto")
        topics = [word for topic in filters for word in ("-t", topic)]
        session = (["-c"] if version != "5.0" else ["-c", "-x", "600"]) if kept else []
        self.words = [*of(version), "-d", "-F", "%j", "-q", str(qos), "-i", self.name, *session, *topics, *words]
        self.said, self.messages = [], []

    async def __aenter__(self):
        await self.start()
        await self.says("Subscribed")
        return self

    async def start(self):
        """Starts it; a line at a time, since a pipe is not a terminal."""
        self.process = await asyncio.create_subprocess_exec(
            "stdbuf", "-oL", "mosquitto_sub", *self.words, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT, limit=1 << 24
        )
        self.hearing = asyncio.ensure_future(self._hear())

    async def _hear(self):
        while line := (await self.process.stdout.readline()).decode():
            if line.startswith("{"):
                self.messages.append(json.loads(line))
            else:
                self.said.append(line.strip())

    async def says(self, text, times=1):
        await until(lambda: sum(text in line for line in self.said) >= times, lambda: f"it says {text}, and not {self.said}")

    async def payloads(self, count):
        """Waits for so many messages in all: their payloads."""
        # Each message has the whole limit, so that the machine's speed does not count.
        while (came := len(self.messages)) < count:
            await until(lambda: len(self.messages) > came, lambda: f"{count} messages come ({came} did)")
        return [message["payload"] for message in self.messages]

    async def only(self, topic, *expected):
        """Exactly these payloads came, in this order: what is published to `topic` now comes next."""
        await publish(topic, "fence")
        same(await self.payloads(len(expected) + 1), [*expected, "fence"], "what came")

    async def end(self, how=signal.SIGTERM):
        """Ends it; with SIGTERM it says DISCONNECT, in 5.0 with its will."""
        if self.process.returncode is None:
            self.process.send_signal(how)
        await asyncio.wait_for(self.process.wait(), LIMIT)
        await self.hearing

    async def __aexit__(self, *_):
        await self.end(signal.SIGKILL)


async def until(condition, what):
    """Waits until a condition is true."""
    deadline = asyncio.get_running_loop().time() + LIMIT
    while not condition():
        if asyncio.get_running_loop().time() > deadline:
            raise AssertionError(f"waited in vain until {what()}")
        await asyncio.sleep(0.01)


async def seconds_pass(seconds):
    """Waits so many seconds of the broker's clock: until a session of that expiry ends, which publishes its will."""
    topic = unique("seconds")
    async with Sub(topic) as watcher:
        will = ["-x", str(seconds), "--will-topic", topic, "--will-qos", "1", *given("will", will_delay_interval=600)]
        async with Sub(unique("none"), words=will) as client:
            await client.end(signal.SIGKILL)
        await watcher.payloads(1)
