"""A client: `python3 ask.py "tidal power"` deploys this folder, and shows the report as it is written."""

import sys
from pathlib import Path

import conclave

cluster = conclave.connect()
deployed = cluster.deploy(Path(__file__).parent)
run = cluster.start(deployed["type"], sys.argv[1])
print(f'The run {run.id} has started. After its report, "conclave approvals" shows its question.')
for piece in run.text(on_restart=lambda name: print(f"\n[{name} begins again]")):
    print(piece, end="", flush=True)
print(f"\n{run.result()}")
