"""Whether the Compose project holds together: its schema, the files it mounts, and the names that its parts have for each other."""

import json
import pathlib
import re
import subprocess
import tomllib

import compose
import jsonschema
import yaml

import rendered

DOCKER = rendered.DEPLOY / "docker"


def of_the_readme(services):
    """The README's project has the same nodes and balancer, and opens nothing to other machines."""
    file = re.search(r"docker compose -f (\S+) up", (rendered.DEPLOY.parent / "README.md").read_text())[1]
    local = yaml.safe_load((rendered.DEPLOY.parent / file).read_text())["services"]
    for name, service in local.items():
        inherited = services[service["extends"]["service"]].get("ports", []) if "extends" in service else []
        if not all(port.startswith("127.0.0.1:") for port in service["ports"] + inherited):
            yield f"{file}: {name} is open to other machines"
    if local["balancer"] != services["balancer"]:
        yield f"{file}: its balancer is not that of compose.yaml"


def faults():
    project = yaml.safe_load((DOCKER / "compose.yaml").read_text())
    schema = json.loads((pathlib.Path(list(compose.__path__)[0]) / "config/compose_spec.json").read_text())
    # The schema is older than a project's name.
    known = {key: value for key, value in project.items() if key != "name"}
    for error in jsonschema.Draft7Validator(schema).iter_errors(known):
        yield f"compose.yaml: {'.'.join(map(str, error.absolute_path))}: {error.message}"
    services, volumes = project["services"], set(project["volumes"])
    yield from of_the_readme(services)
    for name, service in services.items():
        if not re.search(r":v?\d+\.\d+[^/]*$", service["image"]):
            yield f"compose.yaml: {name}: image {service['image']} has no version"
        if not all(port.startswith("127.0.0.1:") for port in service.get("ports", [])):
            yield f"compose.yaml: {name} is open to other machines"
        for mount in service.get("volumes", []):
            source = mount.split(":")[0]
            if not (source in volumes or source.startswith(".") and (DOCKER / source).is_file()):
                yield f"compose.yaml: {name}: there is no {source}"
        if "build" in service and not (DOCKER / service["build"]["context"] / service["build"]["dockerfile"]).is_file():
            yield f"compose.yaml: {name}: there is no {service['build']['dockerfile']}"
    nodes = {name for name in services if name.startswith("node-")}
    if len(builders := [name for name, service in services.items() if "build" in service]) != 1:
        yield f"compose.yaml: one service must build the image, and {builders} do"
    key = pathlib.Path(tomllib.loads((DOCKER / "node.toml").read_text())["cluster"]["shared_key"])
    if not all(f"key:{key.parent}" in services[name]["volumes"] for name in nodes):
        yield f"compose.yaml: the nodes do not share the directory of {key}"
    for file, pattern in {
        "haproxy.cfg": r"^ *server \S+ ([\w-]+):",
        "prometheus.yml": r'"([\w-]+):9884"',
        "node.toml": r'"[\w-]+=([\w-]+):2883"',
    }.items():
        named = set(re.findall(pattern, (DOCKER / file).read_text(), re.M))
        if named != nodes:
            yield f"{file} names {sorted(named)}, the nodes are {sorted(nodes)}"
    published = {port.split(":")[-1] for port in services["balancer"]["ports"]}
    bound = set(re.findall(r"bind :(\d+)", (DOCKER / "haproxy.cfg").read_text()))
    if published != bound:
        yield f"the balancer publishes {sorted(published)} and listens at {sorted(bound)}"
    dockerfile, root = (DOCKER / "Dockerfile").read_text(), rendered.DEPLOY.parent
    for directory, source in re.findall(r"^COPY (?!--from)(\S+) (\S+)$", dockerfile, re.M):
        if directory != "." and not (root / directory).exists():
            yield f"Dockerfile: there is no {directory} to copy to {source}"
    metadata = subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version", "1"], cwd=root)
    packages = {package["name"]: package["targets"] for package in json.loads(metadata)["packages"]}
    package, program = (re.search(pattern, dockerfile)[1] for pattern in (r"cargo build .*-p (\S+)", r"/target/release/(\S+)"))
    if not any(target["name"] == program and "bin" in target["kind"] for target in packages.get(package, [])):
        yield f"Dockerfile: the package {package} has no program {program}"
    sent = re.findall(r"^!(\S+)$", (DOCKER / "Dockerfile.dockerignore").read_text(), re.M)
    for name, targets in packages.items():
        if not any(targets[0]["src_path"].startswith(f"{root.resolve() / path}/") for path in sent):
            yield f"Dockerfile.dockerignore: the package {name} is left out, and cargo needs all of the workspace"
