"""Whether each document has the shape that its API server insists on: unknown fields are faults."""

import functools

import jsonschema
import kubernetes_validate

# The oldest release that has all we use, and the newest that has schemas here.
RELEASES = ("1.32", "1.37")

# The library would parse its megabyte of definitions again for each document.
kubernetes_validate.utils.schema_contents = functools.cache(kubernetes_validate.utils.schema_contents)


def closed(required=(), **properties):
    """An object with these fields and no others."""
    return {"type": "object", "properties": properties, "required": list(required), "additionalProperties": False}


TEXT = {"type": "string", "minLength": 1}
TEXTS = {"type": "array", "items": TEXT, "minItems": 1}
WORDS = {"type": "object", "additionalProperties": {"type": "string"}}
DURATION = {"type": "string", "pattern": r"^([0-9]+(ms|[smhdwy]))+$"}
ISSUER = closed(["name"], name=TEXT, kind={"enum": ["Issuer", "ClusterIssuer"]}, group=TEXT)
RULE = closed(["expr"], alert=TEXT, record=TEXT, expr=TEXT, labels=WORDS, annotations=WORDS, **{"for": DURATION})

# Custom resources: the part of their definitions that we use.
SPECS = {
    "cert-manager.io/v1 Issuer": {
        **closed(selfSigned=closed(), ca=closed(["secretName"], secretName=TEXT)),
        "minProperties": 1,
        "maxProperties": 1,
    },
    "cert-manager.io/v1 Certificate": closed(
        ["issuerRef", "secretName"],
        secretName=TEXT,
        issuerRef=ISSUER,
        isCA={"type": "boolean"},
        commonName={"type": "string", "maxLength": 64},
        dnsNames=TEXTS,
        uris=TEXTS,
        duration=DURATION,
        renewBefore=DURATION,
        privateKey=closed(
            algorithm={"enum": ["RSA", "ECDSA", "Ed25519"]},
            size={"type": "integer"},
            rotationPolicy={"enum": ["Never", "Always"]},
        ),
        usages={"type": "array", "items": {"enum": ["digital signature", "server auth", "client auth"]}},
    ),
    "monitoring.coreos.com/v1 PodMonitor": closed(
        ["selector", "podMetricsEndpoints"],
        selector=closed(["matchLabels"], matchLabels=WORDS),
        podMetricsEndpoints={
            "type": "array",
            "minItems": 1,
            "items": closed(
                ["port"],
                port=TEXT,
                path=TEXT,
                interval=DURATION,
                authorization=closed(["credentials"], credentials=closed(["name", "key"], name=TEXT, key=TEXT)),
            ),
        },
    ),
    "monitoring.coreos.com/v1 PrometheusRule": closed(
        ["groups"],
        groups={"type": "array", "items": closed(["name", "rules"], name=TEXT, rules={"type": "array", "items": RULE})},
    ),
}


def faults(rendered):
    for document in rendered:
        named = f"{document['kind']}/{document['metadata']['name']}"
        spec = SPECS.get(f"{document['apiVersion']} {document['kind']}")
        try:
            if spec:
                jsonschema.validate(document["spec"], spec)
                continue
            for release in RELEASES:
                kubernetes_validate.validate(document, release, strict=True)
        except jsonschema.ValidationError as error:
            where = ".".join(str(part) for part in error.absolute_path)
            yield f"{named}: {where}: {error.message}"
        except kubernetes_validate.SchemaNotFoundError as error:
            yield f"{named}: {error.message}"
