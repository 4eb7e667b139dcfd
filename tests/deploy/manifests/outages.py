"""Each alert has a test in ../alerts.yml, and fires without a pause for as long as its cause lasts."""

import pathlib
import subprocess
import tempfile

import yaml
from observed import RULES

TESTS = pathlib.Path(__file__).resolve().parents[1] / "alerts.yml"

# What a node tells during each trouble: a value, and what is added at each step.
CAUSES = {
    "QuartetNoLeader": {"raft_has_leader": "0"},
    "QuartetMemberMissing": {'alarm kind="node-down"': "1"},
    "QuartetNodeNotServing": {'alarm kind="not-serving"': "1"},
    "QuartetCriticalAlarm": {'alarm severity="critical"': "1"},
    "QuartetAlarm": {'alarm severity="warning"': "1"},
    "QuartetElectionsRepeat": {"raft_term": "1+2"},
    "QuartetMemberBehind": {"raft_replication_lag_entries": "20000"},
    "QuartetSlowDisk": {'fsync_seconds_bucket le="1"': "0+9", 'fsync_seconds_bucket le="+Inf"': "0+9"},
    "QuartetDiskNearReserve": {"disk_room_bytes": "0", "disk_reserve_bytes": "9"},
    "QuartetCertificateEnds": {"certificate_not_before_seconds": "0", "certificate_not_after_seconds": "1000"},
    "QuartetBacklogRoomEnds": {"backlog_seconds_left": "0"},
    "QuartetPublishersDenied": {"publishes_denied_total": "0+1"},
    "QuartetMessagesUndelivered": {'messages_undelivered_total reason="too_large"': "0+1"},
    "QuartetMemoryAtMark": {"memory_used_bytes": "9", "memory_mark_bytes": "9"},
    "QuartetStateDiffers": {"digests_differing_total": "0+1"},
    "QuartetAccountWrong": {"faults_total": "0+1"},
    "QuartetLinkLags": {"link_lag_seconds": "0+120"},
    "QuartetLinkLeavesMessagesOut": {"link_dropped_total": "0+1", "link_refused_total": "0"},
}

# A month in steps of an hour: the alert, the story, its series, and the first and last hour of the alert.
LEADS, BACKUP = "quartet_raft_is_leader", "quartet_last_backup_timestamp_seconds"
BEGINS, ENDS = "quartet_certificate_not_before_seconds", "quartet_certificate_not_after_seconds"
DAY = 86400
MONTH = [
    ("QuartetNoLeader", "all nodes stay down", {LEADS: "1x9", "up": "1x9 0x710"}, (11, 720)),
    ("QuartetNoLeader", "all nodes return", {LEADS: "1x9 _x290 1x420", "up": "1x9 0x289 1x420"}, (11, 299)),
    ("QuartetNoLeader", "all pods are deleted", {LEADS: "1x9", "up": "1x9"}, (11, 176)),
    ("QuartetNoLeader", "another program is down", {"up": "0x720"}, None),
    ("QuartetBackupOld", "never a backup", {LEADS: "1x720", BACKUP: "0x720"}, None),
    ("QuartetBackupOld", "nightly backups", {LEADS: "1x720", BACKUP: " ".join(f"{1 + day * DAY} 0x22" for day in range(31))}, None),
    ("QuartetBackupOld", "one backup and restarts", {LEADS: "1x99 _x9 1x611", BACKUP: "1x3 0x95 _x9 0x611"}, (37, 720)),
    ("QuartetBackupOld", "another node makes one", {LEADS: "1x720", BACKUP: "1x720", f'{BACKUP} pod="b"': f"0x695 {29 * DAY}"}, (37, 695)),
    ("QuartetBackupOld", "the cluster is removed", {LEADS: "1x9", BACKUP: "1x9"}, (37, 177)),
    ("QuartetCertificateEnds", "six days", {BEGINS: "0x720", ENDS: f"{6 * DAY}x720"}, (108, 720)),
    ("QuartetCertificateEnds", "ninety days", {BEGINS: f"{-70 * DAY}x720", ENDS: f"{20 * DAY}x720"}, (313, 720)),
    ("QuartetCertificateEnds", "a node of 0.5.0", {ENDS: f"{20 * DAY}x720"}, (313, 720)),
]


def promtool(stories, minutes, since):
    """Plays the stories side by side, each as a job, for 720 steps. From the step `since` on, each alert must fire just when they say."""
    series, checks = [], []
    for alert, job, told, span in stories:
        for metric, values in told.items():
            name, _, labels = metric.partition(" ")
            series.append({"series": f'{name}{{job="{job}",instance="a",{labels}}}', "values": values})
        spans = [(since, 720, span[1] - span[0] + 1), (*span, span[1] - span[0] + 1)] if span else [(since, 720, 0)]
        for first, last, count in spans:
            firing = f'ALERTS{{alertname="{alert}",job="{job}",alertstate="firing"}}[{(last - first) * minutes + 1}m]'
            checks.append({
                "expr": f"sum(count_over_time({firing})) or vector(0)",
                "eval_time": f"{last * minutes}m",
                "exp_samples": [{"labels": "{}", "value": count}],
            })
    test = {"interval": f"{minutes}m", "input_series": series, "promql_expr_test": checks}
    with tempfile.NamedTemporaryFile("w") as file:
        yaml.safe_dump({"rule_files": [str(RULES)], "evaluation_interval": f"{minutes}m", "tests": [test]}, file)
        done = subprocess.run(["promtool", "test", "rules", file.name], capture_output=True, text=True, timeout=200, check=False)
    if done.returncode:
        yield f"an alert is wrong in a long outage: {done.stdout}{done.stderr}"


def faults():
    alerts = {rule["alert"] for group in yaml.safe_load(RULES.read_text())["groups"] for rule in group["rules"] if "alert" in rule}
    tests = yaml.safe_load(TESTS.read_text())["tests"]
    fired = {check["alertname"] for test in tests for check in test["alert_rule_test"] if check["exp_alerts"]}
    yield from (f"{alert} fires in no test of {TESTS.name}" for alert in sorted(alerts - fired))
    day = [(alert, alert, {f"quartet_{name}": f"{value}x720" for name, value in told.items()}, (15, 720)) for alert, told in CAUSES.items()]
    lasting = {alert for alert, _, _, span in day + MONTH if span}
    yield from (f"{alert} has no long outage in outages.py" for alert in sorted(alerts - lasting))
    yield from promtool(day, minutes=2, since=15)
    yield from promtool(MONTH, minutes=60, since=0)
