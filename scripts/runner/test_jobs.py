"""The runner's decisions: the order of jobs, who runs beside whom, and what is never forgiven."""

import tempfile
import unittest
from pathlib import Path

import machine
from jobs import Job, Lane, Outcome, may_be_tried_again, read_schedule, scheduled


def job(name, lane=Lane.WAITS, script=""):
    return Job(name, ("sh", "-c", script), "/", lane)


def failure(*errors):
    output = "node-1: Error: the cluster did not start\n" + "".join(f"---- a::b stdout ----\n{error}\n\n" for error in errors)
    return Outcome(job("a"), 101, 1, 1, output)


class Jobs(unittest.TestCase):
    def test_only_a_failed_start_gets_a_second_try(self):
        start = "Error: the cluster did not start"
        self.assertTrue(may_be_tried_again(failure(start)))
        for error in ["Error: p: came twice: 7", "Error: 9 of 10 messages came", "Error: waited 60s in vain until all rows are there"]:
            self.assertFalse(may_be_tried_again(failure(error)), error)
            self.assertFalse(may_be_tried_again(failure(start, error)), error)
        self.assertFalse(may_be_tried_again(failure()), "a crash says nothing")

    def test_the_first_rule_holds_and_gives_the_order(self):
        rules = read_schedule("waits a::small\nalone a  # loads\n\nearly d\nearly c\n")
        jobs = scheduled(map(job, ["a::large", "a::small", "b", "c", "d"]), rules)
        self.assertEqual([one.name for one in jobs], ["d", "c", "a::small", "b", "a::large"])
        self.assertIs(jobs[-1].lane, Lane.ALONE)
        self.assertRaises(ValueError, read_schedule, "lonely a")

    def test_a_job_that_loads_runs_alone(self):
        waits, alone = job("waits"), job("alone", Lane.ALONE)
        self.assertTrue(machine.has_room(alone, [], 1))
        self.assertFalse(machine.has_room(alone, [waits], 0))
        self.assertFalse(machine.has_room(waits, [alone], 0))
        self.assertTrue(machine.has_room(waits, [waits] * machine.CORES, 0))
        self.assertFalse(machine.has_room(waits, [waits] * machine.CORES, 1))
        self.assertFalse(machine.has_room(waits, [waits] * machine.MOST_AT_ONCE, 0))

    def test_each_job_gives_its_code_and_its_counts(self):
        said = "echo 'test result: FAILED. 12 passed; 3 failed; 0 ignored'; exit 101"
        jobs = [job("a", Lane.COMPUTES, said), job("b", script="kill -9 $$"), job("c", Lane.ALONE)]
        with tempfile.TemporaryDirectory() as logs:
            found = {one.job.name: (one.code, one.count("passed"), one.count("failed")) for one in machine.run(jobs, Path(logs))}
        self.assertEqual(found, {"a": (101, 12, 3), "b": (-9, 0, 0), "c": (0, 0, 0)})
