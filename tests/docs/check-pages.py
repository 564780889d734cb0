# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""check-pages.py DIRECTORY: check the manual and examples of a checkout or an installed package.

Relative links in Markdown and links between our man pages lead somewhere.  No example starts an
nbdkit that everybody on the network can use, or ends processes by name.
"""

import pathlib
import re
import sys

PAGES = ["*.md", "docs/*.md", "docs/*.pod", "lib/**/*.pod", "plugin/**/*.pod", "tests/*.md"]
EXAMPLES = ["examples/*.sh", "examples/**/*.yml", "examples/failover/dmio", "examples/systemd/*"]

FENCED = re.compile(r"^```.*?^```", re.M | re.S)
PLUGIN = r"""(dmio|dmio-leg|file|memory|null|\S+\.so|"?\$(dmio|plugin)"?)"""
SERVER = re.compile(rf"\bnbdkit +(?=-|{PLUGIN} )(.* )?{PLUGIN} +\S.*")
# The resource agent requires $listen, and dmio@.service gets a Unix socket from dmio@.socket.
RESTRICTED = re.compile(r" (-U|-i|--tls=require|--dump-plugin|\$listen|-P /run/dmio/%i/pid)\s")


def anchors(page):
    headings = re.findall(r"^#+ (.*)", FENCED.sub("", page.read_text(encoding="utf-8")), re.M)
    return [re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings]


def markdown_links(page, text):
    for link in re.findall(r"\]\(([^):]+)\)", FENCED.sub("", text)):
        path, _, anchor = link.partition("#")
        target = page.parent / path if path else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            yield f"broken link: {link}"


def pod_links(page, text, pods):
    for link in re.findall(r"L<(?:[^|>]*\|)?([^>]*)>", text):
        name, _, section = " ".join(link.split()).partition("/")
        name = name.partition("(")[0] or page.stem
        if "dmio" not in name and name not in pods:
            continue
        if name not in pods or (section and not re.search(
                rf"^=head\d {re.escape(section)}$", pods[name].read_text(encoding="utf-8"), re.M)):
            yield f"broken link: {link}"


def code_lines(page, text):
    """What a reader may copy, with a line for each command."""
    if page.suffix == ".md":
        text = "\n".join(FENCED.findall(text) + re.findall(r"`([^`]+)`", FENCED.sub("", text)))
    elif page.suffix == ".pod":
        text = "\n".join(re.findall(r"^ .*", text, re.M) + re.findall(r"C<([^>]*)>", text))
    elif page.suffix == ".yml":
        text = re.sub(r"- nbdkit(\n *- .*)+", lambda m: re.sub(r"\n *- ", " ", m[0]), text)
    return text.replace("\\\n", " ").splitlines()


def unsafe_commands(page, text):
    for line in code_lines(page, text):
        server = SERVER.search(line)
        if server and not RESTRICTED.search(server[0] + " "):
            yield f"a server without -U, -i or TLS: {line.strip()}"
        if re.search(r"\b(pidof|pkill|killall) +\w", line):
            yield f"processes are chosen by name: {line.strip()}"


def main():
    root = pathlib.Path(sys.argv[1])
    files = sorted(file for pattern in PAGES + EXAMPLES for file in root.glob(pattern))
    pods = {file.stem: file for file in files if file.suffix == ".pod"}
    findings = [] if files else [f"{root}: no pages"]
    for file in files:
        text = file.read_text(encoding="utf-8")
        found = list(unsafe_commands(file, text))
        if file.suffix == ".md":
            found += markdown_links(file, text)
        elif file.suffix == ".pod":
            found += pod_links(file, text, pods)
        findings += [f"{file}: {finding}" for finding in found]
    sys.exit("\n".join(findings) or None)


if __name__ == "__main__":
    main()
