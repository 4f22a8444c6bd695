"""The pytest fixture `lab`: a new cluster of three members for each test."""

import json
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest


def do(*actions: str) -> None:
    subprocess.run(["raft-lab", "do", *actions], check=True)


@pytest.fixture
def lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[..., None]]:
    """Sets $ENDPOINTS, and gives a function that performs actions of scenario files."""
    folder = tmp_path / "lab"
    monkeypatch.setenv("RAFTLAB_DIR", str(folder))
    up = ["raft-lab", "up", f"--dir={folder}", "--port=0", "--no-open", "--no-workload"]
    with subprocess.Popen(up, stdin=subprocess.DEVNULL, cwd=tmp_path) as process:
        try:
            while not all((folder / name).exists() for name in ("token", "running.json")):
                assert process.poll() is None, "the lab has ended"
                time.sleep(0.05)
            do("wait until all agree within 30s")
            members = json.loads(subprocess.check_output(["raft-lab", "env", "--json"]))["members"]
            links = [member["link_url"].removeprefix("http://") for member in members]
            monkeypatch.setenv("ENDPOINTS", ",".join(links))
            yield do
        finally:
            process.terminate()
