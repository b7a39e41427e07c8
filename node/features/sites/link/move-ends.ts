import type { CheckpointPiece } from '../../../agents/hosting/move-seal.ts';
import { originOf } from '../../../agents/model/federation.ts';
import type { Operation, Outcome, Results } from '../../../kernel/interface/operation.ts';
import { isIndex } from '../../../kernel/interface/operation-check.ts';
import { type ErrorBody, errors, refusal } from '../../../kernel/model/errors.ts';
import { type Fields, isWhole } from '../../../lib/json.ts';
import { restoreLimits } from '../../backup/limits.ts';
import type { SiteCall } from '../model/account.ts';
import { moveLimits, type SiteMove } from '../model/move.ts';
import type { Ask } from './call-scope.ts';

export type Reply<T> = (outcome: { ok: true; result: T } | { ok: false; error: ErrorBody }) => void;

/** Time limit of one question or piece, ms. The controller asks again. */
const ttlMs = 10_000;
/** The same for a piece on the line, where it may wait behind those of all other moves. */
const lineTtlMs = 30_000;

const isStep = ({ epoch, sequence, receivers }: Fields): boolean =>
  isIndex(epoch) && isIndex(sequence) && Array.isArray(receivers);
const isStored = ({ next, isStored }: Fields): boolean => isIndex(next) && typeof isStored === 'boolean';
const isPiece = ({ total, bytes }: Fields): boolean =>
  isWhole(total, 0, restoreLimits.checkpointBytesMax) &&
  bytes instanceof Uint8Array &&
  bytes.byteLength <= moveLimits.pieceBytes;

/** The source and the target of a move, as home's leader reaches them: one by operations, the other by calls. */
export class MoveEnds {
  readonly #ask: Ask;
  readonly #site: string;
  readonly #isOut: boolean;
  readonly #of: { agent: string; move: number };

  constructor(ask: Ask, { id, agent, site, direction }: SiteMove) {
    this.#ask = ask;
    this.#site = site;
    this.#isOut = direction === 'out';
    this.#of = { agent, move: id };
  }

  /** Calls the site, and passes its answer on if that has the right form. */
  call<T = Fields>(call: SiteCall, isRight: (value: Fields) => boolean, done: Reply<T>): void {
    const site = this.#site;
    const limit = { ttlMs: 'offset' in call ? lineTtlMs : ttlMs };
    this.#ask({ type: 'siteCall', site, call: { ...this.#of, ...limit, ...call }, ...limit }, (answer) => {
      const outcome = answer as Outcome<'siteCall'>;
      if (!outcome.ok) return done(outcome);
      const { value } = outcome.result;
      done(isRight(value) ? { ok: true, result: value as T } : refusal(errors.siteAnswerInvalid({ site })));
    });
  }

  #atHome<T>(operation: Operation, done: Reply<T>): void {
    this.#ask(operation, done as (outcome: Outcome) => void);
  }

  /** Answered once the source is sealed. A site adds the code that the agent has run there. */
  readStep(done: Reply<Results['sealedStep'] & { code?: unknown }>): void {
    if (this.#isOut) this.#atHome({ type: 'sealedStep', ...this.#of, ttlMs }, done);
    else this.call({ kind: 'sealedStep' }, isStep, done);
  }

  /**
   * Copies the piece at `offset` from the source to the target, which says where to go on. Nothing is kept in between,
   * so a new leader on either side only has to ask.
   */
  copyPiece(epoch: number, offset: number, done: Reply<{ next: number; isStored: boolean }>): void {
    const store: Reply<CheckpointPiece> = (read) => {
      if (!read.ok) return done(read);
      const { total, bytes } = read.result;
      // A recovered source may have forgotten some old results, and then has a shorter checkpoint.
      if (offset + bytes.byteLength > total) return done({ ok: true, result: { next: 0, isStored: false } });
      const { agent, move } = this.#of;
      if (this.#isOut) this.call({ kind: 'storePiece', offset, total, bytes }, isStored, done);
      else this.#atHome({ type: 'restoreState', agent, id: originOf(move), offset, total, bytes }, done);
    };
    if (this.#isOut) this.#atHome({ type: 'sealedPiece', ...this.#of, epoch, offset, ttlMs }, store);
    else this.call({ kind: 'sealedPiece', epoch, offset }, isPiece, store);
  }
}
