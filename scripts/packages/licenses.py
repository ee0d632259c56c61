#!/usr/bin/env python3
"""Prints the third-party code in the `baton` program, with its licence texts. Fails if a text is missing.

licenses.py VERSION
"""

import json
import re
import subprocess
import sys
from dataclasses import dataclass
from html import unescape
from pathlib import Path
from typing import Any

TARGETS = ["--target=x86_64-unknown-linux-gnu", "--target=aarch64-unknown-linux-gnu"]
LICENSE_FILE = re.compile(r"(?i)((un)?licen[sc]e|copying|notice|copyright)(?!.*\.(rs|yml)$)")

# C and C++ libraries inside crates: name, licence, and the files with its text. Their directories also hold the licences
# of programs and tests that are not linked, so only these files count.
BUNDLED = {
    "librocksdb-sys": [
        ("RocksDB", "Apache-2.0 AND BSD-3-Clause", ["rocksdb/LICENSE.Apache", "rocksdb/LICENSE.leveldb"]),
        ("xxHash", "BSD-2-Clause", ["rocksdb/util/xxhash.h"]),
        ("PerconaFT's lock tree", "Apache-2.0", ["rocksdb/utilities/transactions/lock/range/range_tree/lib/COPYING.APACHEv2"]),
    ],
    "lz4-sys": [("LZ4", "BSD-2-Clause", ["liblz4/lib/LICENSE"])],
    "libmimalloc-sys": [("mimalloc", "MIT", ["mimalloc/LICENSE"])],
    "secp256k1-sys": [("libsecp256k1", "MIT", ["depend/secp256k1/COPYING"])],
    "ring": [
        ("BoringSSL", "Apache-2.0 AND ISC", ["LICENSE-BoringSSL"]),
        ("fiat-crypto", "Apache-2.0", ["third_party/fiat/LICENSE"]),
    ],
    "aws-lc-sys": [
        ("AWS-LC", "ISC AND Apache-2.0 AND MIT AND BSD-3-Clause", ["aws-lc/LICENSE"]),
        ("fiat-crypto", "MIT", ["aws-lc/third_party/fiat/LICENSE"]),
    ],
    "mcl_rust": [("mcl and Xbyak", "BSD-3-Clause", ["mcl/COPYRIGHT"])],
    "blst": [("blst", "Apache-2.0", ["blst/src/server.c"])],
}


@dataclass
class Component:
    name: str
    license: str
    credit: str
    texts: list[str]


def output(*command: str) -> str:
    return subprocess.check_output(command, cwd=Path(__file__).parents[2], encoding="utf-8")


def read(path: Path) -> str:
    """Returns a licence file, or the first comment with a copyright in a C file."""
    text = path.read_text(encoding="utf-8", errors="replace")
    if path.suffix in (".c", ".h"):
        return next(comment for comment in re.findall(r"(?s)/\*.*?\*/", text) if "Copyright" in comment)
    return text


def linked_crates() -> list[dict[str, Any]]:
    """Returns the metadata of the crates in the program, without macros and build dependencies."""
    tree = output("cargo", "tree", "--locked", "--package=baton", "--edges=normal,no-proc-macro", "--prefix=none", *TARGETS)
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    platforms = [target.replace("--target", "--filter-platform") for target in TARGETS]
    crates = json.loads(output("cargo", "metadata", "--locked", "--format-version=1", *platforms))["packages"]
    return [crate for crate in crates if crate["source"] and (crate["name"], "v" + crate["version"]) in linked]


def components_of(crate: dict[str, Any], standard: dict[str, str]) -> list[Component]:
    """Returns a crate and the libraries that it bundles."""
    directory = Path(crate["manifest_path"]).parent
    name = f"{crate['name']} {crate['version']}"
    bundled = BUNDLED.get(crate["name"], [])
    if crate["links"] and not bundled and any(directory.rglob("*.c")):
        sys.exit(f"licenses.py: {name} contains C code: add it to BUNDLED")
    files = [*directory.glob("*"), *directory.glob("src/**/*")] if bundled else directory.rglob("*")
    texts = [read(path) for path in sorted(files) if LICENSE_FILE.match(path.name) and path.is_file()]
    if not texts:
        # The crate was published without its licence files, so the standard texts apply.
        texts = [standard[word] for word in re.findall(r"[\w.-]+", crate["license"] or "") if word in standard]
    if not texts:
        sys.exit(f"licenses.py: there is no text for {name}, which has the licence {crate['license']}")
    authors = ", ".join(re.sub(r"\s*<.*>", "", author) for author in crate["authors"])
    credit = "; ".join(filter(None, [authors, crate["repository"]]))
    libraries = [
        Component(f"{library}, in {name}", license, "", [read(directory / path) for path in paths])
        for library, license, paths in bundled
    ]
    return [Component(name, crate["license"] or "see the text", credit, texts), *libraries]


def toolchain(documents: Path, standard: dict[str, str]) -> list[Component]:
    """Returns the runtime libraries that the compilers link statically."""
    notices = unescape(re.sub(r"<[^>]*>", "", (documents / "COPYRIGHT-library.html").read_text(encoding="utf-8")))
    notices = re.sub(r"\n\s*\n", "\n\n", notices)
    llvm = [standard["Apache-2.0"], standard["LLVM-exception"]]
    return [
        Component("Rust's standard library", "MIT OR Apache-2.0", "The Rust Project Developers", [standard["MIT"], notices]),
        Component("libc++, libc++abi and libunwind", "Apache-2.0 WITH LLVM-exception", "The LLVM Project", llvm),
        Component("Zig's compiler runtime", "MIT", "Zig contributors", [standard["MIT"]]),
    ]


def main() -> None:
    documents = Path(output("rustc", "--print=sysroot").strip(), "share/doc/rust")
    standard = {path.stem: read(path) for path in documents.glob("licenses/*.txt")}
    if not standard:
        sys.exit(f"licenses.py: {documents} has no licence texts: install Rust with rustup")
    standard["CC0-1.0"] = read(Path("/usr/share/common-licenses/CC0-1.0"))
    components = [component for crate in linked_crates() for component in components_of(crate, standard)]
    components += toolchain(documents, standard)

    print(f"Third-party software in Baton {sys.argv[1]}\n\nThe numbers in brackets refer to the texts after the list.\n")
    # Texts that differ only in white space are printed once.
    texts: dict[str, tuple[int, str]] = {}
    for component in components:
        numbers = {texts.setdefault(" ".join(text.split()), (len(texts) + 1, text))[0] for text in component.texts}
        print(f"{component.name}: {component.license} {sorted(numbers)}")
        if component.credit:
            print(f"    {component.credit}")
    for number, text in texts.values():
        print(f"\n{'=' * 36} [{number}] {'=' * 36}\n\n{text.strip(chr(10))}")


if __name__ == "__main__":
    main()
