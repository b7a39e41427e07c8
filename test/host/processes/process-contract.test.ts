import { describe } from 'vitest';
import { createProcesses } from '../agents-kit.ts';
import { contract, restLimits } from '../contract.ts';
import { processCents, processCounter } from '../process-agents.ts';
import { RunnerStage } from '../runner-stage.ts';

describe('the runtime process', () => {
  contract({
    code: (source) => ({ source, interpreter: 'node' }),
    counter: processCounter,
    cents: processCents,
    broken: 'throw new Error("no desk")',
    slow: 'for (;;) {}',
    create: (directory, { memoryMb, restMsMax, ...limits }) =>
      new RunnerStage((onReport, log) =>
        createProcesses({
          directory,
          onReport,
          log,
          interpreters: new Map([['node', process.execPath]]),
          limits: { ...limits, ...restLimits(restMsMax), ...(memoryMb !== undefined && { memoryMbMax: memoryMb }) },
        }),
      ),
  });
});
