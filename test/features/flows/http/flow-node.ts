import { setTimeout as delay } from 'node:timers/promises';
import { onTestFinished } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { ConclaveError } from '../../../../node/kernel/model/errors.ts';
import type { MemoryNode } from '../../../fixtures/memory-node.ts';
import { SmallCluster } from '../../flows/small-cluster.ts';

/** Puts real journals and executors in front of a node, so that a test can pass flows as functions. Their clock runs by itself until the test ends. */
export function hostFlows(node: MemoryNode): SmallCluster {
  const cluster = new SmallCluster();
  const ask = async (operation: Operation): Promise<never> => {
    const outcome = await cluster.ask(operation);
    if (outcome.ok) return outcome.result as never;
    return new ConclaveError(outcome.error.code, 0, outcome.error.message, outcome.error.details) as never;
  };
  Object.assign(node.intercepts, { nodeCodeTypes: ask, query: ask, task: ask });
  let isOver = false;
  onTestFinished(() => void (isOver = true));
  void (async () => {
    for (; !isOver; await delay(1)) await cluster.pass(20);
  })();
  return cluster;
}
