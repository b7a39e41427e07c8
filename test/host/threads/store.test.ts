import { describe } from 'vitest';
import { createAgents } from '../agents-kit.ts';
import { RunnerStage } from '../runner-stage.ts';
import { keeperModule } from '../store-agents.ts';
import { storeContract } from '../store-contract.ts';

describe.each(['agent', 'type'] as const)('the store in a thread for each %s', (isolation) => {
  storeContract({
    code: () => ({ source: keeperModule, isolation }),
    create: (directory) =>
      new RunnerStage((onReport, log) => createAgents({ directory, onReport, log, limits: { sparesMax: 0 } })),
  });
});
