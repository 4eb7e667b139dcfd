"""Jobs and their outcomes, as values: in which order they run, and which failure gets a second try."""

import enum
import re
from collections.abc import Iterable
from dataclasses import dataclass


class Lane(enum.IntEnum):
    """How a job shares the machine. Jobs start in this order."""

    COMPUTES = 0  # depends on no clock, so it takes the processor time that the others leave
    EARLY = 1  # waits, and for long
    WAITS = 2
    ALONE = 3  # loads the machine, or measures time


@dataclass(frozen=True)
class Job:
    """One process: a test program, or one test of it."""

    name: str
    command: tuple[str, ...]
    directory: str
    lane: Lane = Lane.WAITS

    @property
    def subject(self) -> str:
        """The program, with the test's first module."""
        return self.name.split("::")[0]


@dataclass(frozen=True)
class Outcome:
    """A job that has ended."""

    job: Job
    code: int
    seconds: float
    processor_seconds: float
    output: str

    def count(self, word: str) -> int:
        """The number of its tests that have `passed` or `failed`."""
        return sum(map(int, re.findall(rf"^test result: .*?(\d+) {word}", self.output, re.MULTILINE)))


def read_schedule(text: str) -> list[tuple[Lane, str]]:
    """Reads lines of a lane and the beginning of names."""
    rules = []
    for line in text.splitlines():
        match line.partition("#")[0].split():
            case []:
                pass
            case [lane, name] if lane.upper() in Lane.__members__:
                rules.append((Lane[lane.upper()], name))
            case _:
                raise ValueError(f"`{line}` is not a lane (computes, early, waits, alone) and a name")
    return rules


def scheduled(jobs: Iterable[Job], rules: list[tuple[Lane, str]]) -> list[Job]:
    """The jobs with their lanes, in the order of starting. The first rule that matches holds."""

    def place(job: Job) -> tuple[Lane, int, Job]:
        matches = ((lane, at) for at, (lane, name) in enumerate(rules) if job.name.startswith(name))
        lane, at = next(matches, (Lane.WAITS, len(rules)))
        return lane, at, Job(job.name, job.command, job.directory, lane)

    return [job for _, _, job in sorted(map(place, jobs), key=lambda placed: placed[:2])]


# A lost message often shows only as a time-out. So no failure gets a second try, except those that say that the stage was not set.
NOT_SET_UP = re.compile(r"Error: (the cluster did not start|.*Address already in use)")


def may_be_tried_again(outcome: Outcome) -> bool:
    """Whether each of its failed tests has failed before its servers ran."""
    errors = re.findall(r"^---- \S+(?: stdout)? ----\n+(.*)", outcome.output, re.MULTILINE)
    return bool(errors) and all(NOT_SET_UP.match(error) for error in errors)
