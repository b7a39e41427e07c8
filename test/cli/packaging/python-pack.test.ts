import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { packPython } from '../../../node/cli/packaging/python-pack.ts';

// Do not update this text. A cluster compares it with the code that an earlier release has deployed, so after any change
// `apply` would roll out every unchanged Python folder as a new version, and its agents would run `migrate` again.
const released = String.raw`import importlib.util, sys
_modules = {"agent":"import conclave_agent\nprint(\"é\")\n","conclave_agent":"pass\n"}
class _Folder:
    def find_spec(self, name, path=None, target=None):
        return importlib.util.spec_from_loader(name, self) if name in _modules else None
    def create_module(self, spec):
        return None
    def exec_module(self, module):
        _run(module.__name__, module.__dict__)
def _run(name, namespace):
    exec(compile(_modules[name], name + ".py", "exec"), namespace)
sys.meta_path.insert(0, _Folder())
_run("agent", {"__name__": "__main__", "__builtins__": __builtins__})
`;

test('an unchanged Python folder is packed into the same text as by earlier releases', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'python-pack-'));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  await writeFile(join(folder, 'conclave_agent.py'), 'pass\n');
  await writeFile(join(folder, 'agent.py'), 'import conclave_agent\r\nprint("é")\n');
  await writeFile(join(folder, 'notes.txt'), 'not packed');
  expect(await packPython(folder)).toBe(released);
});
