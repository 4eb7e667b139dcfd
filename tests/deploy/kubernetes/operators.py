"""What the guide's readers have in their cluster besides: the kinds of cert-manager and of Prometheus's operator, and certificates.

cert-manager itself is played: whatever a Certificate asks for is made with openssl, and put where the Certificate says.
"""

import json
import pathlib
import subprocess
import tempfile
import threading
import time

from cluster import apply, run

KINDS = [
    ("cert-manager.io", "Issuer", "issuers"),
    ("cert-manager.io", "Certificate", "certificates"),
    ("monitoring.coreos.com", "PodMonitor", "podmonitors"),
    ("monitoring.coreos.com", "PrometheusRule", "prometheusrules"),
]
# The authority's, the nodes' and the clients'.
CERTIFICATES = 3
KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-days", "1"]


def install():
    """From then on the cluster knows the kinds, and certificates are made."""
    any_object = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    apply(*(
        {
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": f"{plural}.{group}"},
            "spec": {
                "group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural, "singular": kind.lower()},
                "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": any_object}}],
            },
        }
        for group, kind, plural in KINDS
    ))
    threading.Thread(target=make_certificates, daemon=True).start()


def make_certificates():
    authority, made = pathlib.Path(tempfile.mkdtemp()), set()
    run("openssl", "req", "-x509", *KEY, "-subj", "/CN=authority", "-keyout", authority / "ca.key", "-out", authority / "ca.crt")
    while len(made) < CERTIFICATES:
        words = ["kubectl", "get", "certificates.cert-manager.io", "--all-namespaces", "--output=json"]
        asked = subprocess.run(words, capture_output=True, text=True).stdout
        for certificate in json.loads(asked or "{}").get("items", []):
            if certificate["metadata"]["uid"] not in made:
                make(certificate, authority)
                made.add(certificate["metadata"]["uid"])
        time.sleep(1)


def make(certificate, authority):
    spec = certificate["spec"]
    names = [f"URI:{uri}" for uri in spec.get("uris", [])] + [f"DNS:{name}" for name in spec.get("dnsNames", [])]
    if not names:
        return                                   # the authority's own
    uses = ",".join({"server auth": "serverAuth", "client auth": "clientAuth"}[use] for use in spec["usages"] if "auth" in use)
    key, signed = authority / "tls.key", authority / "tls.crt"
    run("openssl", "req", "-x509", *KEY, "-subj", "/", "-CA", authority / "ca.crt", "-CAkey", authority / "ca.key", "-keyout", key, "-out", signed,
        "-addext", f"subjectAltName=critical,{','.join(names)}", "-addext", f"extendedKeyUsage={uses}", "-addext", "basicConstraints=CA:FALSE")
    apply({
        "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls",
        "metadata": {"name": spec["secretName"], "namespace": certificate["metadata"]["namespace"]},
        "stringData": {file: (authority / file).read_text() for file in ("tls.crt", "tls.key", "ca.crt")},
    })
