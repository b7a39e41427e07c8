import type { Instance } from '../../agents/hosting/instance.ts';
import type { Kept } from '../../agents/replication/holder.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import type { AgentServices, Call, Hooks } from '../../kernel/module.ts';
import { moveLimits } from './model/move.ts';
import type { operations } from './operations.ts';

/** The handlers by which the host of a sealed agent gives out its last step. */
export function sealedReads(
  hosting: AgentServices['hosting'],
): Pick<Hooks<typeof operations>['handle'], 'sealedStep' | 'sealedPiece'> {
  /** The replicas confirm the epoch, and every later epoch is sealed from its start. So the step is the last one. */
  function read<T>(
    agent: string,
    move: number,
    done: Call<T>['done'],
    resultOf: (step: Kept, instance: Instance) => T,
  ) {
    const instance = hosting.get(agent);
    const refuse = (): void => done(refusal(errors.agentNotReady({ agent })));
    if (instance?.seal.sealedFor !== move) return refuse();
    const answer = (step: Kept | undefined): void =>
      step && instance.seal.sealedFor === move ? done({ ok: true, result: resultOf(step, instance) }) : refuse();
    if (!instance.readCheckpoint(answer)) refuse();
  }

  return {
    sealedStep({ agent, move }, { done }) {
      const readStep = (): void =>
        read(agent, move, done, ({ epoch, sequence }, { mailbox }) => ({
          epoch,
          sequence,
          receivers: [...new Set(mailbox.letters.map(({ to }) => to))],
        }));
      if (hosting.get(agent)?.seal.awaitDrain(move, readStep) !== true) readStep();
    },
    sealedPiece: ({ agent, move, epoch, offset }, { done }) =>
      read(agent, move, done, (step, { seal }) => seal.piece({ ...step, epoch }, offset, moveLimits.pieceBytes)),
  };
}
