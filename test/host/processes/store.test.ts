import { copyFile, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe } from 'vitest';
import { readModule } from '../../../node/cli/packaging/bundle.ts';
import { findPython } from '../../python.ts';
import { createProcesses } from '../agents-kit.ts';
import { RunnerStage } from '../runner-stage.ts';
import { keeperInPython, keeperProgram } from '../store-agents.ts';
import { storeContract } from '../store-contract.ts';

const python = findPython();
const library = new URL('../../../examples/trading-python/conclave_agent.py', import.meta.url);
const interpreters = new Map([
  ['node', process.execPath],
  ['python3', python?.program ?? ''],
]);
const create = (directory: string) =>
  new RunnerStage((onReport, log) => createProcesses({ directory, onReport, log, interpreters }));

describe('the store of a process', () => {
  storeContract({ create, code: () => ({ source: keeperProgram, interpreter: 'node' }) });
});

describe.skipIf(python === undefined)('the store in Python, where there is python3', () => {
  storeContract({
    create,
    async code(directory) {
      const folder = join(directory, 'keeper');
      await mkdir(folder);
      await copyFile(library, join(folder, 'conclave_agent.py'));
      await writeFile(join(folder, 'agent.py'), `${keeperInPython}\nfrom conclave_agent import run\nrun(Keeper())`);
      const { source = '', interpreter } = await readModule(folder);
      return { source, interpreter };
    },
  });
});
