# The end of a packed program. `_files` comes before it, and has the text of each file by its path.
import importlib.util
import sys


class _Files:
    """Makes the packed files importable, ahead of all others."""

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


if __name__ == "__main__":
    sys.meta_path.insert(0, _Files(globals()["_files"]))
    importlib.import_module("conclave.executor.program").main()
