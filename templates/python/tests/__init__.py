import sys
from pathlib import Path

# The Python package comes with the npm package, so the tests need no "pip install".
sys.path.append(str(Path(__file__).parent.parent / "node_modules/conclave/dist/python"))
