import { beforeAll, describe } from 'vitest';
import { createContainerRunner } from '../../../node/host/containers/container-runner.ts';
import { describeWithDocker } from '../../docker-engine.ts';
import { contract, restLimits } from '../contract.ts';
import { processCents, processCounter } from '../process-agents.ts';
import { RunnerStage } from '../runner-stage.ts';
import { keeperProgram } from '../store-agents.ts';
import { storeContract } from '../store-contract.ts';
import { containerOf, engineSocket, nodeImage } from './container-image.ts';

describeWithDocker('the runtime container', () => {
  let image = '';
  /** A runner removes containers of its node that it does not know. */
  let nodes = 0;
  beforeAll(async () => {
    image = await nodeImage();
  });
  describe('the store', () => {
    storeContract({
      code: () => ({ source: '', container: containerOf(image, keeperProgram) }),
      create: (directory) =>
        new RunnerStage((onReport, log) =>
          createContainerRunner({
            directory,
            node: `contract-${process.pid}-${++nodes}`,
            socketPath: engineSocket,
            images: [image],
            onReport,
            log,
          }),
        ),
    });
  });
  contract({
    counter: processCounter,
    cents: processCents,
    broken: 'throw new Error("no desk")',
    slow: 'for (;;) {}',
    sharesProtocol: true,
    code: (source, memoryMb) => ({ source: '', container: { ...containerOf(image, source), memoryMb } }),
    create: (directory, { memoryMb: _memoryMb, restMsMax, ...limits }) =>
      new RunnerStage((onReport, log) =>
        createContainerRunner({
          directory,
          node: `contract-${process.pid}-${++nodes}`,
          socketPath: engineSocket,
          images: [image],
          onReport,
          log,
          limits: { ...limits, ...restLimits(restMsMax) },
        }),
      ),
  });
});
