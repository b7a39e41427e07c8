import type { Cut } from '../../../node/features/backup/cut/cut.ts';
import type { RestoreTarget } from '../../../node/features/backup/restore/restore.ts';
import {
  type BackupIndex,
  type Declaration,
  declarationsOf,
  mergedAgents,
  recordBatches,
} from '../../../node/features/backup/restore/restore-plan.ts';
import { isVariable } from '../../../node/features/gateway/state.ts';
import { tieBatches } from '../../../node/features/sites/log/ties.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import type { ErrorBody } from '../../../node/kernel/model/errors.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { applyBatch } from '../../../node/lib/rows/batch.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { pieceAt, rangeOfPiece } from '../../../node/lib/rows/piece.ts';
import { allKeys, noRows, type RowKey, type Rows } from '../../../node/lib/rows/rows.ts';
import { noBytes } from '../../../node/lib/text.ts';
import type { Random } from '../../engine/random.ts';
import { RetryingClient, retried } from '../../world/clients.ts';
import type { World } from '../../world/world.ts';
import type { SavedAgent } from './saved-agent.ts';

/** A backup in memory, with the rows of each agent. */
export interface Backup extends BackupIndex {
  checkpoints: ReadonlyMap<string, SavedAgent>;
}

/** Gets the refusal that ended a restore, or nothing. */
type Ended = (error?: ErrorBody) => void;
type RowsOf = (agent: string) => Rows | undefined;
type Step = (ended: Ended) => void;

/** The version of the log cannot be raised while a node is joining. */
const askedAgain = new Set([...retried, 'commandInvalid'] as const);

const pieceBytesMax = 512 * 1024;

function inTurn([first, ...rest]: readonly Step[], ended: Ended): void {
  if (first === undefined) ended();
  else first((error) => (error === undefined ? inTurn(rest, ended) : ended(error)));
}

/** An operator who restores, with the operations that `conclave restore` sends, each through any node. */
export class Restorer {
  readonly #world: World;
  readonly #client: RetryingClient;
  readonly #random: Random;

  constructor(world: World, random: Random, entryNodes = (): readonly NodeId[] | undefined => undefined) {
    this.#world = world;
    this.#random = random;
    this.#client = new RetryingClient({ world, random, askedAgain, entryNodes });
  }

  /** Restores single agents, and resumes each after `pauseMs`. */
  running(declaration: Declaration, rowsOf: RowsOf, ended: Ended, pauseMs = 0): void {
    const resumptions = declaration.agents.map(
      ({ name }): Step =>
        (next) =>
          this.endPause('restoreResume', declaration.id, name, next),
    );
    const restore: Step = (next) => this.agents(declaration, rowsOf, next);
    inTurn([restore, (next) => this.#world.timeline.after(pauseMs, () => next()), ...resumptions], ended);
  }

  /** Resumes or abandons the restore of a cluster, or of one agent unless that is gone or replaced by now. */
  endPause(type: 'restoreResume' | 'restoreAbandon', id: string, agent: string | undefined, ended: Ended): void {
    const end = (target: RestoreTarget): void => this.#step({ type, ...target })(ended);
    if (agent === undefined) return end({ id });
    this.#client.ask({ type: 'restoreStatus', name: agent, consistency: 'linearizable' }, (outcome) => {
      if (!outcome.ok) return ended(outcome.error);
      const { origin, created } = (outcome.result as Results['restoreStatus']).agent ?? {};
      if (origin === id) end({ id, name: agent, created });
      else ended();
    });
  }

  /** Creates agents and sends the rows that the cluster lacks. They stay paused. */
  agents(declaration: Declaration, rowsOf: RowsOf, ended: Ended): void {
    this.#client.ask(declaration, (outcome) => {
      if (!outcome.ok) return ended(outcome.error);
      const { awaited } = outcome.result as Results['restoreAgents'];
      const uploadOf =
        (agent: string): Step =>
        (next) =>
          this.#upload(agent, declaration.id, rowsOf(agent) ?? noRows, allKeys.from, next);
      inTurn(awaited.map(uploadOf), ended);
    });
  }

  /** Leaves the cluster paused. Begins again if replicas are lost before the end, up to `attempts` times. */
  cluster(backup: Backup, ended: Ended, attempts = 5): void {
    const { source, checkpoints } = backup;
    const { id } = source;
    const rowsOf: RowsOf = (agent) => checkpoints.get(agent)?.rows;
    const agents = declarationsOf(backup).map(
      (declaration): Step =>
        (next) =>
          this.agents(declaration, rowsOf, next),
    );
    const merges = mergedAgents(backup).map(
      (agent): Step =>
        (next) =>
          this.#upload(agent, id, rowsOf(agent) ?? noRows, allKeys.from, next),
    );
    const records = recordBatches(backup).map((some, batch) =>
      this.#step({ type: 'restoreRecords', id, batch, records: some }),
    );
    const end = this.#step({ type: 'restoreEnd', id });
    const begin = this.#step({ type: 'restoreBegin', source, types: [...backup.state.types.keys()] });
    inTurn([begin, ...records, ...agents, ...merges, end], (error) =>
      error?.code === 'restoreRefused' && attempts > 1 ? this.cluster(backup, ended, attempts - 1) : ended(error),
    );
  }

  /** Deletes the secrets for which agents wait, as a backup has only their names. */
  deleteLostSecrets(ended: Ended): void {
    this.#client.ask({ type: 'secrets', consistency: 'linearizable' }, (outcome) => {
      if (!outcome.ok) return ended(outcome.error);
      const lost = (outcome.result as Results['secrets']).filter((secret) => secret.isLost && isVariable(secret));
      const deletions = lost.map(
        ({ name, agentType }): Step =>
          (next) =>
            // An attempt whose answer was lost may have deleted the secret.
            this.#step({ type: 'deleteSecret', name, ...(agentType !== undefined && { agentType }) })((error) =>
              next(error?.code === 'secretUnknown' ? undefined : error),
            ),
      );
      inTurn(deletions, ended);
    });
  }

  /** Does what `--take-over` adds to the restore and resumption of a cluster. */
  takeOver(backup: Backup, ended: Ended): void {
    const { id } = backup.source;
    const steps = tieBatches(backup).map((ties) => this.#step({ type: 'restoreTies', id, ties }));
    inTurn(steps, ended);
  }

  #step(operation: Operation): Step {
    return (ended) => this.#client.ask(operation, (outcome: Outcome) => ended(outcome.ok ? undefined : outcome.error));
  }

  /** The pieces have any size, so that a few rows are imported in several as well, and another attempt cuts them elsewhere. */
  #upload(agent: string, id: string, rows: Rows, from: RowKey, ended: Ended): void {
    const rest = from === allKeys.to ? noBytes : pieceAt(rows, from, pieceBytesMax);
    const piece = rest.length === 0 ? rest : pieceAt(rows, from, Math.ceil(rest.length / (1 + this.#random.below(3))));
    this.#client.ask({ type: 'restoreState', agent, id, piece }, (outcome) => {
      if (!outcome.ok) return ended(outcome.error);
      const { next, isStored } = outcome.result as Results['restoreState'];
      if (isStored) ended();
      else this.#upload(agent, id, rows, next, ended);
    });
  }
}

/** All that a backup file would have. */
export interface TakenBackup {
  cut: Cut;
  /** By agent. */
  checkpoints: Map<string, SavedAgent>;
}

/** `error` is the code and message of the refusal, or `lost` if the entry node ended. */
export type Taken = { ok: true; backup: TakenBackup } | { ok: false; error: string };

/** Takes a backup through a node as its HTTP API does, one piece after the other. */
export function takeBackup(world: World, entry: NodeId, done: (taken: Taken) => void, partial = false): void {
  let backup: string | undefined;
  const end = (taken: Taken): void => {
    if (backup !== undefined) world.request(entry, { type: 'backupEnd', backup });
    done(taken);
  };
  const ask = <O extends Operation>(operation: O, then: (result: Results[O['type']]) => void): void =>
    void world.request(entry, operation, (asked) => {
      const outcome = asked.outcome as Outcome<O['type']> | undefined;
      // The next request is an event of its own, as it is for a real client.
      world.timeline.after(0, () => {
        if (outcome?.ok) then(outcome.result);
        else end({ ok: false, error: outcome ? `${outcome.error.code}: ${outcome.error.message}` : 'lost' });
      });
    });

  ask({ type: 'backupBegin', partial, hasLinkKeys: true, ttlMs: 20_000 }, (cut) => {
    backup = cut.backup;
    const checkpoints = new Map<string, SavedAgent>();
    const read = (from: RowKey, rows: Overlay): void => {
      const step = cut.agents[checkpoints.size];
      if (step === undefined) return end({ ok: true, backup: { cut, checkpoints } });
      const { node, name: agent, epoch, sequence } = step;
      ask({ type: 'backupPiece', node, backup: cut.backup, agent, from }, (piece) => {
        const { to } = rangeOfPiece(piece);
        applyBatch(piece, rows);
        if (to !== allKeys.to) return read(to, rows);
        checkpoints.set(agent, { epoch, sequence, rows });
        read(allKeys.from, new Overlay());
      });
    };
    read(allKeys.from, new Overlay());
  });
}
