"""Files in deploy/ that are made from others there, so that nothing has to be said twice. With QUARTET_BLESS=1 they are written."""

import os

import yaml

import rendered

ALERTS = rendered.KUBERNETES / "monitoring/alerts.yaml"
CHART = rendered.DEPLOY / "helm/quartet/manifests.yaml"
OWN_AUTHORITY = rendered.DEPLOY / "helm/quartet/own-authority.yaml"
HEAD = "# Made from {} by `QUARTET_BLESS=1` and the test `manifests_are_right`.\n"


def alerts():
    """The rules as Prometheus's operator takes them."""
    groups = yaml.safe_load((rendered.DEPLOY / "prometheus/quartet.rules.yml").read_text())["groups"]
    rule = {
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "PrometheusRule",
        "metadata": {"name": "quartet", "labels": {"app.kubernetes.io/name": "quartet"}},
        "spec": {"groups": groups},
    }
    return HEAD.format("deploy/prometheus/quartet.rules.yml") + yaml.safe_dump(rule, sort_keys=False, width=140)


def chart():
    """The manifests under the chart's values: all but the dashboard, which is Grafana's own file."""
    kept = list(rendered.kustomized(rendered.KUBERNETES / "production", rendered.KUBERNETES / "tls", rendered.KUBERNETES / "backup"))
    # Without the patches of these components: the templates make those changes only on demand.
    for file in "monitoring/pod-monitor.yaml", "monitoring/alerts.yaml", "http/network-policy.yaml", "http-tls/certificate.yaml":
        kept += rendered.documents((rendered.KUBERNETES / file).read_text())
    return HEAD.format("deploy/kubernetes") + yaml.safe_dump_all(kept, sort_keys=False, width=140)


def own_authority():
    """The variables that the component of that name gives a pod, for the chart to add."""
    plain, with_it = (
        rendered.kustomized(rendered.KUBERNETES / "production", *components).container()["env"]
        for components in ((), (rendered.KUBERNETES / "own-authority",))
    )
    added = [variable for variable in with_it if variable not in plain]
    return HEAD.format("deploy/kubernetes/own-authority") + yaml.safe_dump(added, sort_keys=False, width=140)


def faults():
    # In this order: the chart holds the alerts too.
    for path, make in ((ALERTS, alerts), (CHART, chart), (OWN_AUTHORITY, own_authority)):
        text = make()
        if path.exists() and path.read_text() == text:
            continue
        if "QUARTET_BLESS" in os.environ:
            path.write_text(text)
        else:
            yield f"{path.relative_to(rendered.DEPLOY.parent)} is not what it is made from: run this with QUARTET_BLESS=1"
