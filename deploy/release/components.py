#!/usr/bin/env python3
"""Writes what a built program consists of: components.py BINARY DIRECTORY [--arm64].

`sbom.cdx.json` is the bill of materials (CycloneDX 1.6); `THIRD-PARTY.txt` and `RUST-LIBRARY.html` are the licence notices.
BINARY must be built from this clone, for this machine or cross-compiled for arm64. Cargo says which crates are linked. It does not
know the C libraries inside crates, and neither do the tools that build on it, so those are listed here.
"""

import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import time
import uuid
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import quote

ROOT = Path(__file__).resolve().parents[2]
ARM64 = ROOT / "scripts/arm64.sh"
NOTICE = re.compile(r"(licen[sc]e|unlicense|copying|copyright|notice)(?!.*\.rs$)", re.I)


@dataclass
class Library:
    """A C library whose sources come inside a crate. Paths begin in the crate's directory."""

    repository: str  # on GitHub
    licence: str
    header: str
    version: str  # its groups find the parts of the version in the header
    notices: list  # without any, the header has the notice
    tag: str = "v"  # what stands before the version in the repository's tags
    crate: str = ""  # the crate with the sources, if that is another


# Each crate that links native code must have an entry.
BUNDLED = {
    "aws-lc-rs": [],
    # It compiles one file of the librdkafka that rdkafka-sys lists.
    "quartet-kafka-ffi": [],
    "aws-lc-sys": [
        Library("aws/aws-lc", "Apache-2.0 AND ISC AND MIT AND BSD-3-Clause", "aws-lc/include/openssl/base.h",
                r'#define AWSLC_VERSION_NUMBER_STRING "(\d+)\.(\d+)\.(\d+)"', ["aws-lc/LICENSE", "aws-lc/third_party/fiat/LICENSE"]),
    ],
    "libmimalloc-sys": [
        Library("microsoft/mimalloc", "MIT", "mimalloc/include/mimalloc.h",
                r"#define MI_MALLOC_VERSION (\d+)(\d\d)(\d\d)\b", ["mimalloc/LICENSE"]),
    ],
    # RocksDB offers Apache-2.0 or GPL-2.0; Quartet takes the first. The crate's copy of Snappy is not compiled.
    "librocksdb-sys": [
        Library("facebook/rocksdb", "Apache-2.0 AND BSD-3-Clause", "rocksdb/include/rocksdb/version.h",
                r"#define ROCKSDB_MAJOR (\d+)\n.*MINOR (\d+)\n.*PATCH (\d+)", ["rocksdb/LICENSE.Apache", "rocksdb/LICENSE.leveldb"]),
        Library("cyan4973/xxhash", "BSD-2-Clause", "rocksdb/util/xxhash.h",
                r"#define XXH_VERSION_MAJOR +(\d+)\n.*MINOR +(\d+)\n.*RELEASE +(\d+)", []),
    ],
    "libz-sys": [
        Library("madler/zlib", "Zlib", "src/zlib/zlib.h", r'#define ZLIB_VERSION "(\d+)\.(\d+)(?:\.(\d+))?', ["src/zlib/LICENSE"]),
    ],
    "openssl-sys": [
        Library("openssl/openssl", "Apache-2.0", "openssl/VERSION.dat", r"MAJOR=(\d+)\nMINOR=(\d+)\nPATCH=(\d+)",
                ["openssl/LICENSE.txt"], tag="openssl-", crate="openssl-src"),
    ],
    "rdkafka-sys": [
        Library("confluentinc/librdkafka", "BSD-2-Clause AND BSD-3-Clause AND MIT AND Zlib AND Apache-2.0", "Cargo.toml",
                r'\nversion = "[\d.]+\+(\d+)\.(\d+)\.(\d+)"', ["librdkafka/LICENSES.txt"]),
    ],
    # Zstandard offers BSD-3-Clause or GPL-2.0; Quartet takes the first.
    "zstd-sys": [
        Library("facebook/zstd", "BSD-3-Clause", "zstd/lib/zstd.h",
                r"#define ZSTD_VERSION_MAJOR +(\d+)\n.*MINOR +(\d+)\n.*RELEASE +(\d+)", ["zstd/LICENSE"]),
    ],
    "lz4-sys": [
        Library("lz4/lz4", "BSD-2-Clause", "liblz4/lib/lz4.h",
                r"#define LZ4_VERSION_MAJOR +(\d+).*\n.*MINOR +(\d+).*\n.*RELEASE +(\d+)", ["liblz4/lib/LICENSE"]),
    ],
}


@dataclass
class Component:
    """A crate or a library in the program. Our own have no package URL: a registry's crate of that name would be another."""

    name: str
    version: str
    licence: str
    purl: str = ""
    sha256: str = ""
    notices: list = field(default_factory=list)
    uses: set = field(default_factory=set)

    @property
    def reference(self):
        return self.purl or f"{self.name}@{self.version}"


def fail(reason):
    sys.exit(f"quartet: {reason}")


def output(*command):
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, encoding="utf-8")
    if done.returncode:
        fail(f"`{' '.join(map(str, command))}` ended with exit code {done.returncode}")
    return done.stdout.strip()


def read(path):
    return path.read_text(encoding="utf-8", errors="replace").strip("\n")


def find(pattern, path):
    return re.search(pattern, read(path)) or fail(f"{path} does not match `{pattern}`: update BUNDLED in {__file__}")


def linked_crates(target):
    """Name and version of each crate with those that it uses, the program first. Macros and build scripts are not linked."""
    tree = output("cargo", "tree", "--locked", "--package=quartet", "--edges=normal,no-proc-macro", "--prefix=depth", "--color=never",
                  f"--target={target}")
    uses, path = {}, []
    for depth, name, version in re.findall(r"^(\d+)(\S+) v(\S+)", tree, re.M):
        path[int(depth):] = [(name, version)]
        uses.setdefault(path[-1], set())
        if len(path) > 1:
            uses[path[-2]].add(path[-1])
    return uses


def crate_notices(package, rust_documents):
    directory = Path(package["manifest_path"]).parent
    files = sorted([*directory.iterdir(), *directory.glob("src/**/*")])
    if texts := [read(file) for file in files if NOTICE.match(file.name) and file.is_file()]:
        return texts
    # A few crates name their licence and leave out its text.
    choices = re.split(r" OR |/", package["license"])
    if "Apache-2.0" in choices:
        return [read(rust_documents / "licenses/Apache-2.0.txt")]
    if "MIT" in choices:
        authors = ", ".join(package["authors"]) or f"the authors of {package['name']}"
        return [read(rust_documents / "licenses/MIT.txt").replace("<year> <copyright holders>", authors)]
    fail(f"{directory} has no text of its licence, {package['license']}: add a source for it in {__file__}")


def crate(package, checksum, rust_documents):
    name, version = package["name"], package["version"]
    if not package["license"]:
        fail(f"the crate {name} {version} names no licence, so it cannot be distributed: replace it")
    # Older crates write a slash for OR.
    licence = re.sub(r" */ *", " OR ", package["license"])
    if not package["source"]:
        return Component(name, version, licence)
    return Component(name, version, licence, f"pkg:cargo/{name}@{quote(version)}", checksum, crate_notices(package, rust_documents))


def bundled(package, packages):
    if package["links"] and package["name"] not in BUNDLED:
        fail(f"the crate {package['name']} links native code: add its libraries to BUNDLED in {__file__}")
    for library in BUNDLED.get(package["name"], []):
        source = next((other for other in packages if other["name"] == library.crate), package)
        directory = Path(source["manifest_path"]).parent
        header = directory / library.header
        version = ".".join(str(int(part)) for part in find(library.version, header).groups() if part)
        notices = [read(directory / file) for file in library.notices] or [find(r"(?s) \* Copyright .*?SUCH DAMAGE\.", header)[0]]
        yield Component(library.repository.split("/")[1], version, library.licence, f"pkg:github/{library.repository}@{library.tag}{version}",
                        notices=notices)


def components(rust_documents, target):
    """The program, and all that is in it."""
    rust = dict(re.findall(r"^(\w+): (.+)", output("rustc", "-vV"), re.M))
    target = target or rust["host"]
    metadata = json.loads(output("cargo", "metadata", "--locked", "--format-version=1", f"--filter-platform={target}"))
    packages = {(package["name"], package["version"]): package for package in metadata["packages"]}
    locked = re.findall(r'name = "(.+)"\nversion = "(.+)"\nsource = .+\nchecksum = "(.+)"', read(ROOT / "Cargo.lock"))
    checksums = {(name, version): checksum for name, version, checksum in locked}

    uses = linked_crates(target)
    crates = {key: crate(packages[key], checksums.get(key, ""), rust_documents) for key in uses}
    program, *parts = crates.values()
    for key, user in crates.items():
        libraries = list(bundled(packages[key], packages.values()))
        user.uses = {crates[used].reference for used in uses[key]} | {library.reference for library in libraries}
        parts += libraries
    standard = Component("rust-std", rust["release"], "MIT OR Apache-2.0", f"pkg:github/rust-lang/rust@{rust['release']}#library",
                         notices=["The notices of Rust's standard library are in RUST-LIBRARY.html, beside this file."])
    gcc = output("cc", "-dumpversion") if target == rust["host"] else output(ARM64, "gcc", "-dumpversion")
    cxx = Component("libstdc++", gcc, "GPL-3.0-or-later WITH GCC-exception-3.1", f"pkg:github/gcc-mirror/gcc@{gcc}#libstdc%2B%2B-v3",
                    notices=["The GCC Runtime Library Exception allows programs under any licence to contain this library."])
    program.uses |= {standard.reference, cxx.reference}
    return program, sorted([*parts, standard, cxx], key=lambda part: (part.name, part.version))


def bill(program, parts, seconds):
    def entry(part, kind):
        return {
            "type": kind,
            "bom-ref": part.reference,
            "name": part.name,
            "version": part.version,
            "licenses": [{"expression": part.licence}],
            **({"purl": part.purl} if part.purl else {}),
            **({"hashes": [{"alg": "SHA-256", "content": part.sha256}]} if part.sha256 else {}),
        }

    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "serialNumber": uuid.uuid5(uuid.NAMESPACE_OID, f"{program.sha256} {seconds}").urn,
        "version": 1,
        "metadata": {"timestamp": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds)), "component": entry(program, "application")},
        "components": [entry(part, "library") for part in parts],
        "dependencies": [{"ref": part.reference, "dependsOn": sorted(part.uses)} for part in (program, *parts)],
    }


def third_party(parts):
    """Each text once, below the components that it belongs to."""
    owners = {}
    for part in parts:
        for text in dict.fromkeys(part.notices):
            owners.setdefault(text, []).append(f"{part.name} {part.version} ({part.licence})")
    lines = ["Quartet contains the following software of others."]
    for text, names in owners.items():
        lines += ["", "=" * 80, *names, "-" * 80, text]
    return "\n".join(lines) + "\n"


def main():
    if len(sys.argv) < 3 or sys.argv[3:] not in ([], ["--arm64"]):
        fail("usage: deploy/release/components.py BINARY DIRECTORY [--arm64]")
    binary, directory = (Path(argument).resolve() for argument in sys.argv[1:3])
    target, emulator = (output(ARM64, "target"), [ARM64, "run"]) if sys.argv[3:] else ("", [])
    rust_documents = Path(output("rustc", "--print=sysroot")) / "share/doc/rust"
    rust_notices = rust_documents / "COPYRIGHT-library.html"
    if not rust_notices.exists():
        fail(f"{rust_notices} is missing, which has the notices of Rust's standard library: install Rust with rustup")
    program, parts = components(rust_documents, target)
    if (built := output(*emulator, binary, "--version")).split()[:2] != ["quartet", program.version]:
        fail(f"the program says `{built}`, and the sources are of quartet {program.version}: run `make build`")
    program.sha256 = hashlib.sha256(binary.read_bytes()).hexdigest()
    seconds = int(os.environ.get("SOURCE_DATE_EPOCH") or time.time())

    directory.mkdir(parents=True, exist_ok=True)
    (directory / "sbom.cdx.json").write_text(json.dumps(bill(program, parts, seconds), indent=2) + "\n")
    (directory / "THIRD-PARTY.txt").write_text(third_party(parts), encoding="utf-8")
    shutil.copyfile(rust_notices, directory / "RUST-LIBRARY.html")


if __name__ == "__main__":
    main()
