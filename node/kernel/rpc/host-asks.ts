import type { Hosting } from '../../agents/hosting/hosting.ts';
import type { Instance } from '../../agents/hosting/instance.ts';
import type { Kept } from '../../agents/replication/holder.ts';
import type { Done, OperationOf, Results } from '../interface/operation.ts';
import { errors, refusal } from '../model/errors.ts';

export class HostAsks {
  readonly #hosting: Pick<Hosting, 'get'>;

  constructor(hosting: Pick<Hosting, 'get'>) {
    this.#hosting = hosting;
  }

  readSealedStep(asked: OperationOf<'sealedStep'>, done: Done<'sealedStep'>): void {
    const read = (): void =>
      this.#readSealed<'sealedStep'>(asked, done, ({ epoch, sequence }, { mailbox }) => {
        return { epoch, sequence, receivers: [...new Set(mailbox.letters.map(({ to }) => to))] };
      });
    if (this.#hosting.get(asked.agent)?.seal.awaitDrain(asked.move, read) !== true) read();
  }

  readSealedPiece(asked: OperationOf<'sealedPiece'>, done: Done<'sealedPiece'>): void {
    const { epoch, offset } = asked;
    this.#readSealed<'sealedPiece'>(asked, done, (step, { seal }) => seal.piece({ ...step, epoch }, offset));
  }

  /** The holders confirm the epoch, and every later epoch is sealed from its begin. So the step is the last one. */
  #readSealed<T extends 'sealedStep' | 'sealedPiece'>(
    { agent, move }: OperationOf<'sealedStep' | 'sealedPiece'>,
    done: Done<T>,
    resultOf: (step: Kept, instance: Instance) => Results[T],
  ): void {
    const instance = this.#hosting.get(agent);
    const refuse = (): void => done(refusal(errors.agentNotReady({ agent })));
    if (instance?.seal.sealedFor !== move) return refuse();
    const answer = (step: Kept | undefined): void =>
      step && instance.seal.sealedFor === move ? done({ ok: true, result: resultOf(step, instance) }) : refuse();
    if (!instance.readCheckpoint(answer)) refuse();
  }
}
