import type { Operation, Outcome } from '../../node/kernel/interface/operation.ts';
import type { ErrorCode } from '../../node/kernel/model/errors.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { Violation } from '../engine/checker.ts';
import type { Random } from '../engine/random.ts';
import type { World } from '../world/world.ts';

/** Errors that no well-formed request deserves, whatever fails. */
const defects: ReadonlySet<ErrorCode> = new Set<ErrorCode>(['internal', 'bodyMalformed']);

/** Throws a violation of `checker` if a node answers with an error that is a defect. */
export function expectNoDefect(checker: string, node: NodeId, { type }: Operation, outcome: Outcome | undefined): void {
  if (outcome?.ok === false && defects.has(outcome.error.code))
    throw new Violation(checker, `${node} answers ${type} with: ${outcome.error.message}`);
}

/** `done` is not called if no node runs, or if the node does not answer. */
export type AskOnce = (operation: Operation, done?: (outcome: Outcome) => void) => void;

/** Returns a function that sends an operation once, to any node that runs. `checker` reports an error that is a defect. */
export function askingOnce(world: World, random: Random, checker: string): AskOnce {
  return (operation, done) => {
    const { running } = world;
    if (running.length === 0) return;
    world.request(random.pick(running), operation, ({ node, outcome }) => {
      expectNoDefect(checker, node, operation, outcome);
      if (outcome !== undefined) done?.(outcome);
    });
  };
}
