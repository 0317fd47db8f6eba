"""Type-checks and runs the Python code in the README and docs/python.md."""

import re
import subprocess
import sys
from pathlib import Path

from conftest import PATIENCE

PACKAGE = Path(__file__).parent.parent
PAGES = [PACKAGE / "README.md", PACKAGE.parent.parent / "docs" / "python.md"]


def run(*arguments: str | Path) -> str:
    result = subprocess.run(
        [sys.executable, *arguments], capture_output=True, text=True, timeout=PATIENCE, check=False, cwd=PACKAGE
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def test_programs_in_the_manual_run(tmp_path: Path) -> None:
    programs = []
    for page in PAGES:
        for number, text in enumerate(re.findall("```python\n(.*?)```", page.read_text(), re.DOTALL)):
            # A block that starts with a file name is a recipe, which `recipes/test_recipes.py` tests.
            if re.match(r"# \S+\.py\n", text):
                continue
            programs.append(tmp_path / f"{page.stem.lower()}_{number}.py")
            programs[-1].write_text(text)
    assert len(programs) >= len(PAGES)
    run("-m", "mypy", *programs)
    for program in ("python_0.py", "readme_1.py"):
        assert run(tmp_path / program) == "db-1 serves the database at 10.0.0.5:5432\n"


def test_table_of_service_calls_runs_from_top_to_bottom() -> None:
    section = PAGES[1].read_text().split("\n## Services\n")[1].split("\n#")[0]
    calls = re.findall("`(.*?)`", "".join(re.findall(r"^\| (.*?) \|", section, re.MULTILINE)))
    assert len(calls) > 10
    lines = ["import asyncio, tidings", "async def main():", "  async with tidings.Cluster('one') as cluster:"]
    run("-c", "\n".join([*lines, *(f"    {call}" for call in calls), "asyncio.run(main())"]))


def test_the_readme_works_on_its_own() -> None:
    links = re.findall(r"\]\((.*?)\)", PAGES[0].read_text())
    assert [link for link in links if not link.startswith("https://")] == []
