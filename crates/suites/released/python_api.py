"""Fails if today's Python package lacks something that a released one had: a name, a method, an argument, a default.

Its arguments are the folders of the released commits, as `cargo xtask released source` prints them.
"""

import sys
from collections.abc import Iterator
from pathlib import Path

import griffe

PACKAGE = Path("crates/tidings-python/python")
TODAY = Path(__file__).resolve().parents[3]


def load(repository: Path) -> griffe.Module:
    return griffe.load("tidings", search_paths=[repository / PACKAGE], resolve_aliases=True, allow_inspection=False)


def lost(released: Path) -> Iterator[str]:
    for change in griffe.find_breaking_changes(load(released), load(TODAY)):
        yield f"{change.obj.path}: {change.kind.value} (released in {released.parent.name})"


def main() -> None:
    # The first release has no Python package.
    releases = [folder for folder in map(Path, sys.argv[1:]) if (folder / PACKAGE).is_dir()]
    if not releases:
        sys.exit(f"none of {sys.argv[1:]} has {PACKAGE}")
    found = [line for release in releases for line in lost(release)]
    if found:
        sys.exit("\n".join(["error: the Python package has lost a part of its released API:", *found]))
    print("the Python package has all of", ", ".join(release.parent.name for release in releases))


if __name__ == "__main__":
    main()
