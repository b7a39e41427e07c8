"""Imports modules from their texts. The build puts `_files`, this package, before this file: that is dist/executor.py."""

import importlib.util
import json
import os
import sys


class _Files:
    """Makes files importable, ahead of all others. `files` has the text of each file by its path."""

    def __init__(self, files):
        self._files = files

    def _path_of(self, name):
        stem = name.replace(".", "/")
        return next((path for path in (f"{stem}/__init__.py", f"{stem}.py") if path in self._files), None)

    def find_spec(self, name, path=None, target=None):
        found = self._path_of(name)
        return found and importlib.util.spec_from_loader(name, self, is_package=found.endswith("/__init__.py"))

    def create_module(self, spec):
        return None

    def exec_module(self, module):
        module.__file__ = path = self._path_of(module.__name__)
        exec(compile(self._files[path], path, "exec"), module.__dict__)

    def get_source(self, name):
        return self._files[self._path_of(name)]


def add_deployed_code(file: str) -> None:
    """Makes the modules of deployed code importable. Its first line is `_files = <JSON>`, and is read, not executed.

    Code that an earlier release packed also has that release's package `conclave` and its loader. Both are ignored.
    """
    with open(file, "rb") as code:
        files = json.loads(code.readline().removeprefix(b"_files = "))
    sys.meta_path.insert(0, _Files({path: text for path, text in files.items() if not path.startswith("conclave/")}))


if __name__ == "__main__":
    # The folder of this program has the node's other files, which are no modules of a flow.
    sys.path[:] = [folder for folder in sys.path if folder != os.path.dirname(os.path.realpath(__file__))]
    sys.meta_path.insert(0, _Files(globals()["_files"]))
    importlib.import_module("conclave.executor.program").main()
