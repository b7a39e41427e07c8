import { setTimeout as delay } from 'node:timers/promises';
import { onTestFinished } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { ConclaveError } from '../../../../node/kernel/model/errors.ts';
import type { FakeNode } from '../../../http/fake-node.ts';
import { SmallCluster } from '../../flows/small-cluster.ts';

/** Puts real journals and executors behind a fake node. Their clock runs by itself until the test ends. */
export function hostFlows(node: FakeNode): SmallCluster {
  const cluster = new SmallCluster();
  const ask = async (operation: Operation): Promise<never> => {
    const outcome = await cluster.ask(operation);
    if (outcome.ok) return outcome.result as never;
    return new ConclaveError(outcome.error.code, 0, outcome.error.message, outcome.error.details) as never;
  };
  Object.assign(node.answers, { nodeCodeTypes: ask, query: ask, task: ask });
  let isOver = false;
  onTestFinished(() => void (isOver = true));
  void (async () => {
    for (; !isOver; await delay(1)) await cluster.pass(20);
  })();
  return cluster;
}
