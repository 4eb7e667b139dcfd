"""Manifests as a cluster gets them: rendered by kustomize or helm, then looked at by kind and name."""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

import yaml

TOOLS = pathlib.Path(sys.executable).parent
DEPLOY = pathlib.Path(__file__).resolve().parents[3] / "deploy"
KUBERNETES = DEPLOY / "kubernetes"


class Rendered(list):
    """All documents of one rendering."""

    def of(self, kind):
        return [document for document in self if document["kind"] == kind]

    def the(self, kind, name):
        [document] = [document for document in self.of(kind) if document["metadata"]["name"] == name]
        return document

    def workload(self):
        [workload] = self.of("StatefulSet")
        return workload

    def template(self):
        return self.workload()["spec"]["template"]

    def pod(self):
        return self.template()["spec"]

    def container(self):
        [container] = self.pod()["containers"]
        return container


def run(*command):
    """What a tool prints. It has no network, and needs none."""
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=60)
    if done.returncode:
        sys.exit(f"{' '.join(map(str, command))}: {done.stderr.strip()}")
    return done.stdout


def documents(text):
    return Rendered(document for document in yaml.load_all(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader)) if document)


def kustomized(overlay, *components):
    """An overlay, with these components in the way a user adds them."""
    if not components:
        return documents(run(TOOLS / "kubectl", "kustomize", overlay))
    with tempfile.TemporaryDirectory() as directory:
        # Kustomize takes relative paths alone, from where a directory really is.
        directory = pathlib.Path(directory).resolve()
        relative = lambda path: os.path.relpath(path, directory)
        kustomization = {
            "apiVersion": "kustomize.config.k8s.io/v1beta1",
            "kind": "Kustomization",
            "resources": [relative(overlay)],
            "components": [relative(component) for component in components],
        }
        (directory / "kustomization.yaml").write_text(yaml.safe_dump(kustomization))
        return documents(run(TOOLS / "kubectl", "kustomize", directory))


def guided():
    """What a user gets who copies the `kustomization.yaml` of the guide."""
    guide = (DEPLOY.parent / "docs/kubernetes.md").read_text()
    blocks = guide.split("```yaml\n")[1:]
    [kustomization] = [block.split("```")[0] for block in blocks if "kind: Kustomization" in block]
    with tempfile.TemporaryDirectory() as directory:
        directory = pathlib.Path(directory).resolve()
        shutil.copytree(DEPLOY, directory / "quartet/deploy")
        (directory / "kustomization.yaml").write_text(kustomization)
        (directory / "access-list").write_text("default deny")
        return documents(run(TOOLS / "kubectl", "kustomize", directory))


def helm(action, values):
    """The command that does something to the chart with these values, and asks no cluster."""
    values = (f"--set={value}" for value in values)
    return [str(TOOLS / "helm"), *action, "any-release", "--namespace=mqtt", str(DEPLOY / "helm/quartet"), *values]


def helmed(*values):
    return documents(run(*helm(["template"], values)))


def refused(*values):
    """What the chart says to these values; nothing if it takes them."""
    return subprocess.run(helm(["template"], values), capture_output=True, text=True, timeout=60).stderr


def noted(*values):
    """What whoever installs it with these values is told."""
    return run(*helm(["install", "--dry-run=client"], values)).split("NOTES:")[-1]


def everything():
    """Each rendering that the documents speak of, by a name for messages."""
    one, three = KUBERNETES / "one-node", KUBERNETES / "production"
    tls, monitoring = KUBERNETES / "tls", KUBERNETES / "monitoring"
    return {
        "one-node": kustomized(one),
        "one-machine": kustomized(KUBERNETES / "one-machine"),
        "production, plain-port": kustomized(three, KUBERNETES / "plain-port"),
        "production": kustomized(three),
        "production, own-authority": kustomized(three, KUBERNETES / "own-authority"),
        "production, tls, monitoring": kustomized(three, tls, monitoring),
        "production, tls, http": kustomized(three, tls, KUBERNETES / "http", KUBERNETES / "http-tls"),
        "chart, http": helmed("certManager=true", "http.enabled=true"),
        "docs/kubernetes.md": guided(),
        "production, strict": kustomized(three, KUBERNETES / "strict"),
        "chart, strict": helmed("strict=true"),
        "chart": helmed(),
        "chart, ownAuthority": helmed("ownAuthority=true"),
        "chart with all": helmed(
            "certManager=true", "monitoring=true", "image=registry.example/quartet:0.9.0", "host=mqtt.acme.example", "priorityClass=false"
        ),
    }
