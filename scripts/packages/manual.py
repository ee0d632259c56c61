#!/usr/bin/env python3
"""Writes a man page for `baton` and for each of its subcommands, from their `--help`.

manual.py DIRECTORY VERSION COMMAND...
"""

import gzip
import os
import re
import subprocess
import sys
import time
from pathlib import Path

HEADING = re.compile(r"([A-Z][a-z]+(?: commands)?)(?: \((.*)\))?:$")
# A flag, an argument or a subcommand, and its description if that is on the same line.
ENTRY = re.compile(r" {2,6}(\S.*?)(?: {2,}(.*))?$")


def escape(text: str) -> str:
    """Converts a line of help to roff, with `code` in bold."""
    text = text.replace("\\", r"\e").replace("-", r"\-")
    text = re.sub(r"`([^`]*)`", r"\\fB\1\\fR", text)
    text = re.sub(r"[^\x00-\x7f]", lambda match: rf"\[u{ord(match[0]):04X}]", text)
    return r"\&" + text if text.startswith((".", "'")) else text


def convert(words: list[str], text: str, version: str) -> tuple[str, list[str]]:
    """Returns the page of a command, and the names of its subcommands."""
    about, _, rest = text.partition("\nUsage: ")
    usage, _, body = rest.partition("\n\n")
    name = "-".join(words)
    date = time.strftime("%Y-%m-%d", time.gmtime(int(os.environ["SOURCE_DATE_EPOCH"])))
    summary = re.split(r"\. |\n", about)[0].replace("`", "")
    page = [f'.TH {name.upper()} 1 {date} "Baton {version}" "Baton Manual"', ".nh", ".ad l"]
    page += [".SH NAME", rf"{name} \- {escape(summary)}", ".SH SYNOPSIS"]
    page += [f"{escape(line.strip())}\n.br" for line in usage.splitlines()]
    page += [".SH DESCRIPTION", "\n.PP\n".join(escape(part) for part in about.strip().split("\n\n"))]
    section = ""
    subcommands = []
    for line in filter(str.strip, body.splitlines()):
        if heading := HEADING.match(line):
            section = heading[1]
            page.append(f".SH {section.upper()}")
            if heading[2]:
                page.append(escape(f"({heading[2]})"))
        elif entry := ENTRY.match(line):
            page += [".TP", rf"\fB{escape(entry[1])}\fR"]
            if entry[2]:
                page.append(escape(entry[2]))
            if section.lower().endswith("commands") and entry[1] != "help":
                subcommands.append(entry[1])
        else:
            page += [escape(line.strip()), ".br"]
    related = ["-".join(words[:-1])] if words[:-1] else []
    related += [f"{name}-{subcommand}" for subcommand in subcommands]
    page += [".SH SEE ALSO", ", ".join(rf"\fB{escape(other)}\fR(1)" for other in related)]
    page += [".PP", r"The guides are in \fIshare/doc/baton\fR, below \fI/usr\fR or \fI/usr/local\fR."]
    return "\n".join(page) + "\n", subcommands


def main() -> None:
    directory, version, *command = sys.argv[1:]
    Path(directory).mkdir()
    # The help shows the values of environment variables.
    environment = {"PATH": os.environ["PATH"]}
    pending = [["baton"]]
    while pending:
        words = pending.pop()
        text = subprocess.check_output([*command, *words[1:], "--help"], env=environment, encoding="utf-8")
        page, subcommands = convert(words, text, version)
        Path(directory, "-".join(words) + ".1.gz").write_bytes(gzip.compress(page.encode(), mtime=0))
        pending += [[*words, subcommand] for subcommand in subcommands]


if __name__ == "__main__":
    main()
