// The entry of dist/restore.mjs, which turns a backup into the requests that restore it. It decodes the replicated state
// with the kernel and all modules, so the command line loads it on demand.
import { nodeCodeOf } from '../../../agents/model/node-code.ts';
import type { OperationOf } from '../../../kernel/interface/operation.ts';
import { logVersion } from '../../../kernel/model/settings.ts';
import { ClusterState } from '../../../kernel/state/cluster-state.ts';
import { loadState } from '../../../kernel/state/state-snapshot.ts';
import type { Fields } from '../../../lib/json.ts';
import { rangeOfPiece } from '../../../lib/rows/piece.ts';
import { allKeys, type KeyRange } from '../../../lib/rows/rows.ts';
import { joined, toJson } from '../../../lib/text.ts';
import { CheckpointReader } from '../../../migrations/backups.ts';
import { migrateSnapshot } from '../../../migrations/snapshots.ts';
import { modules } from '../../../modules.ts';
import { gatewayOf, putCommand } from '../../gateway/state.ts';
import { tieBatches } from '../../sites/log/ties.ts';
import { hasKeys, homeOf, sitesOf } from '../../sites/state.ts';
import type { AgentStep } from '../cut/cut.ts';
import { restoreLimits } from '../limits.ts';
import type { RestoreStepType, RowSizes } from '../operations.ts';
import { ArrivingRows } from '../restore/arriving-rows.ts';
import { indexAfterBackup } from '../restore/restore.ts';
import {
  accessBatches,
  type BackupIndex,
  declarationOf,
  declarationsOf,
  lacksCheckpoint,
  mergedAgents,
  recordBatches,
  type SavedStep,
  withoutMessages,
} from '../restore/restore-plan.ts';
import { type BackupSchedule, backupOf } from '../state.ts';
import type { BackupHeader, BackupRecord } from './file/records.ts';

/** A file has the right checksums, but this release cannot restore what is in it. */
export class BackupUnusable extends Error {
  override readonly name = 'BackupUnusable';

  constructor(why: string, next = 'Use the release that wrote it or a later one, or another backup.') {
    super(`The backup cannot be restored: ${why}. Nothing was changed. ${next}`);
  }
}

/** The body of `POST /restore/steps`. */
export type Step = { type: StepOperation['type'] };
type StepOperation = OperationOf<RestoreStepType | 'restoreTies'>;

/** Checks a step as the cluster will, so that no step is refused for its form after others have taken effect. */
function stepOf(operation: StepOperation): Step {
  const wrong = modules.operations.get(operation.type)?.check(operation as unknown as Fields, modules);
  if (wrong !== undefined) throw new BackupUnusable(`it has a wrong ${wrong}`);
  return JSON.parse(toJson(operation));
}

/** The same file always has the same id. */
const idOf = ({ cluster, takenMs }: BackupHeader): string =>
  `backup-${new Date(takenMs).toISOString().replaceAll(/[-:]/g, '')}-${cluster.split('.')[0]}`;

const publicKeysIn = (pem: string): string[] =>
  [...pem.matchAll(/-----BEGIN PUBLIC KEY-----([^-]*)/g)].map(([, key = '']) => key.replaceAll(/\s/g, ''));

function decoded<T>(what: string, decode: () => T): T {
  try {
    return decode();
  } catch (error) {
    throw new BackupUnusable(`${what} cannot be read (${(error as Error).message})`);
  }
}

/** A piece of an agent's rows, as the cluster takes it. */
export interface AgentPiece extends KeyRange {
  name: string;
  piece: Uint8Array;
  isLast: boolean;
}

/** The pieces of all agents, each agent's in order. `onRecord` sees every record. `copiedFlows`: see `oneAgent`. */
export async function* piecesIn(
  records: AsyncIterable<BackupRecord>,
  { onRecord, copiedFlows }: { onRecord?: (record: BackupRecord) => void; copiedFlows?: string | undefined } = {},
): AsyncGenerator<AgentPiece> {
  const checkpoints = new CheckpointReader(copiedFlows);
  let name = '';
  for await (const record of records) {
    onRecord?.(record);
    if (record.kind === 'agent' || record.kind === 'checkpoint') name = record.agent.name;
    const isOfCheckpoint = record.kind === 'checkpoint' || record.kind === 'state';
    const converted = isOfCheckpoint ? decoded(`the state of ${name}`, () => checkpoints.add(record)) : [];
    for (const piece of record.kind === 'rows' ? [record.piece] : converted) {
      const range = rangeOfPiece(piece);
      yield { ...range, name, piece, isLast: range.to === allKeys.to };
    }
  }
}

/** Collects all of a backup but the agents' rows. */
class Collector {
  header: BackupHeader | undefined;
  tokenKeys: string[] = [];
  missing = new Set<string>();
  /** The agent whose rows are being read. */
  agent: AgentStep | undefined;
  readonly stateParts: Uint8Array[] = [];

  add(record: BackupRecord): void {
    if (record.kind === 'header') this.header = record.header;
    if (record.kind === 'header' && record.header.logVersion > logVersion)
      throw new BackupUnusable(`it needs a program of log version ${record.header.logVersion}`);
    if (record.kind === 'keys') this.tokenKeys = publicKeysIn(record.keys.tokenPublicKeysPem);
    if (record.kind === 'cluster') this.stateParts.push(record.bytes);
    if (record.kind === 'agent' || record.kind === 'checkpoint') this.agent = record.agent;
    if (record.kind === 'trailer') this.missing = new Set(record.missing.map(({ name }) => name));
  }
}

/** A backup that was read to its end. The agents' rows are checked, and have to be read again to be sent. */
export class OpenedBackup {
  readonly #index: BackupIndex;
  readonly #tokenKeys: string[];
  /** The size of each agent's pieces. */
  readonly #bytes: ReadonlyMap<string, number>;

  private constructor(index: BackupIndex, tokenKeys: string[], bytes: ReadonlyMap<string, number>) {
    this.#index = index;
    this.#tokenKeys = tokenKeys;
    this.#bytes = bytes;
  }

  /** Throws `BackupUnusable`, and the errors of the reader. */
  static async read(records: AsyncIterable<BackupRecord>): Promise<OpenedBackup> {
    const collector = new Collector();
    const steps = new Map<string, SavedStep>();
    const bytes = new Map<string, number>();
    let rows = new ArrivingRows();
    for await (const { name, piece, isLast } of piecesIn(records, { onRecord: (record) => collector.add(record) })) {
      if (piece.length > restoreLimits.pieceBytesMax) throw new BackupUnusable(`a row of ${name} is too large`);
      decoded(`the state of ${name}`, () => rows.add(piece));
      bytes.set(name, (bytes.get(name) ?? 0) + piece.length);
      if (!isLast) continue;
      const { epoch, sequence } = collector.agent as AgentStep;
      steps.set(name, { epoch, sequence, version: rows.version });
      rows = new ArrivingRows();
    }
    const { header, tokenKeys, missing, stateParts } = collector;
    if (header === undefined) throw new BackupUnusable('it has no header');
    const state = new ClusterState(modules);
    decoded("the cluster's state", () => loadState(state, migrateSnapshot(joined(stateParts))));
    const { cluster, index, takenMs } = header;
    const source = { id: decoded('its time', () => idOf(header)), cluster, index, takenMs };
    return new OpenedBackup({ source, state, steps, missing }, tokenKeys, bytes);
  }

  #sizesOf(agents: Iterable<string>): RowSizes {
    const sizes = { largestBytes: 0, bytes: 0, replicaBytes: 0 };
    for (const agent of agents) {
      const bytes = this.#bytes.get(agent) ?? 0;
      sizes.largestBytes = Math.max(sizes.largestBytes, bytes);
      sizes.bytes += bytes;
      sizes.replicaBytes += bytes * (this.#index.state.agents.get(agent)?.holdersWanted ?? 0);
    }
    return sizes;
  }

  get id(): string {
    return this.#index.source.id;
  }

  /** The agents that had a state which the backup lacks. */
  get lacking(): string[] {
    const agents = [...this.#index.state.agents.values()];
    return agents.filter((agent) => lacksCheckpoint(this.#index, agent)).map(({ id }) => id);
  }

  /** The commands that give the backup's secrets their values again. */
  get secretCommands(): string[] {
    return gatewayOf(this.#index.state).secrets.map(putCommand);
  }

  /**
   * The steps of a cluster restore. The rows of `agents` and `merged` are due before `end`. The steps in `access` make
   * the old cluster's tokens and accounts valid.
   */
  wholeCluster(): { agents: string[]; merged: string[]; begin: Step; contents: Step[]; end: Step; access: Step[] } {
    const { source, state } = this.#index;
    const { id } = source;
    const declarations = declarationsOf(this.#index);
    const records = recordBatches(this.#index).map((some, batch) =>
      stepOf({ type: 'restoreRecords', id, batch, records: some }),
    );
    const keys = { verifying: this.#tokenKeys, retired: [...state.keys.retired] };
    const sizes = this.#sizesOf(this.#bytes.keys());
    return {
      agents: declarations.flatMap(({ agents }) => agents.map(({ name }) => name)),
      merged: mergedAgents(this.#index),
      begin: stepOf({ type: 'restoreBegin', source, types: [...state.types.keys()], sizes }),
      contents: [...records, ...declarations.map(stepOf)],
      end: stepOf({ type: 'restoreEnd', id }),
      // The keys come last, so that no token counts before it is listed.
      access: [
        ...accessBatches(this.#index).map((some) => stepOf({ type: 'restoreAccess', id, records: some })),
        stepOf({ type: 'restoreAccess', id, records: [], keys }),
      ],
    };
  }

  /**
   * What only one cluster may have, in words, and the steps by which the restored one takes it over. `keyless`: the links
   * that cannot be taken over, because the file was written without their keys.
   */
  ties(): { what: string[]; keyless: string[]; steps: Step[]; schedule: BackupSchedule | undefined } {
    const { state } = this.#index;
    const backups = backupOf(state).scheduled;
    const [table, home] = [sitesOf(state), homeOf(state)];
    const links = (withKeys: boolean): string[] => {
      const names = [...table.values()].filter((site) => hasKeys(site) === withKeys).map(({ name }) => name);
      const { record } = home;
      return [
        ...(names.length > 0 ? [`its sites (${names.join(', ')})`] : []),
        ...(record && hasKeys(record) === withKeys ? [`its place as the site ${record.site} of another cluster`] : []),
      ];
    };
    const what = [
      ...links(true),
      ...(backups === undefined ? [] : [`its schedule of backups to ${backups.schedule.to}`]),
    ];
    const steps = tieBatches(this.#index).map((ties) => stepOf({ type: 'restoreTies', id: this.id, ties }));
    return { what, keyless: links(false), steps, schedule: backups?.schedule };
  }

  /** One agent, to be created under the name `as`. `copiedFlows` is its name if that makes it a copy of flows. */
  oneAgent(name: string, as: string) {
    const { source, state, steps } = this.#index;
    const record = state.agents.get(name);
    if (record === undefined)
      throw new BackupUnusable(`it has no agent "${name}"`, 'See its agents with "--dry-run --json".');
    if (!steps.has(name)) throw new BackupUnusable(`it has no state of "${name}"`, 'Use another backup.');
    const declaration = declarationOf(this.#index, record, as);
    /** The log of the backup's own cluster is above all its epochs anyway. */
    const step = (cluster: string, replaces: number | undefined): Step => {
      const above = cluster === source.cluster ? source.index : indexAfterBackup(source, Date.now());
      return stepOf({ ...declaration, above, replaces, sizes: this.#sizesOf([name]) });
    };
    /** Picks the agent's pieces from those of the file. */
    async function* pieces(all: AsyncIterable<AgentPiece>): AsyncGenerator<AgentPiece> {
      for await (const one of all) {
        if (one.name !== name) continue;
        yield as === name ? one : { ...one, name: as, piece: withoutMessages(one.piece) };
        if (one.isLast) return;
      }
    }
    const copiedFlows = as !== name && nodeCodeOf(declaration.code.source) === 'flows' ? name : undefined;
    return { id: declaration.id, type: record.type, pieces, copiedFlows, step };
  }
}
