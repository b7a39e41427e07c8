// The entry of dist/restore.mjs, which turns a backup into the requests that restore it. It decodes the replicated state
// with the kernel and all modules, so the command line loads it on demand.
import { decodeMailbox } from '../../../agents/model/mailbox.ts';
import { nodeCodeOf } from '../../../agents/model/node-code.ts';
import type { OperationOf } from '../../../kernel/interface/operation.ts';
import { logVersion, replicatedBytesMax } from '../../../kernel/model/settings.ts';
import { ClusterState } from '../../../kernel/state/cluster-state.ts';
import { loadState } from '../../../kernel/state/state-snapshot.ts';
import { Checkpoint } from '../../../kernel/wire/messages.ts';
import type { Fields } from '../../../lib/json.ts';
import { joined, toJson } from '../../../lib/text.ts';
import { migrateSnapshot } from '../../../migrations/snapshots.ts';
import { modules } from '../../../modules.ts';
import { journalOfCopy } from '../../flows/journal/links.ts';
import { gatewayOf, putCommand } from '../../gateway/state.ts';
import { tieBatches } from '../../sites/log/ties.ts';
import { hasKeys, homeOf, sitesOf } from '../../sites/state.ts';
import type { RestoreStepType } from '../operations.ts';
import { indexAfterBackup } from '../restore/restore.ts';
import {
  accessBatches,
  type BackupIndex,
  type Declaration,
  declarationOf,
  declarationsOf,
  lacksCheckpoint,
  recordBatches,
  type SavedStep,
  savedStepOf,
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

export interface AgentCheckpoint {
  name: string;
  checkpoint: Checkpoint;
  /** The checkpoint as the cluster takes it. */
  encoded(): Uint8Array;
}

/** Joins the parts of each agent's checkpoint. `onRecord` sees every record. */
export async function* checkpointsIn(
  records: AsyncIterable<BackupRecord>,
  onRecord?: (record: BackupRecord) => void,
): AsyncGenerator<AgentCheckpoint> {
  let open: { name: string; checkpoint: Checkpoint; length: number } | undefined;
  for await (const record of records) {
    onRecord?.(record);
    if (record.kind === 'agent') {
      const { name, epoch, sequence, stateBytes } = record.agent;
      const { results } = Checkpoint.decode(record.results);
      open = { name, checkpoint: { epoch, sequence, state: new Uint8Array(stateBytes), results }, length: 0 };
    } else if (record.kind === 'state' && open !== undefined) {
      open.checkpoint.state.set(record.bytes, open.length);
      open.length += record.bytes.byteLength;
    }
    if (open === undefined || open.length < open.checkpoint.state.byteLength) continue;
    const { name, checkpoint } = open;
    open = undefined;
    yield { name, checkpoint, encoded: () => Checkpoint.encode(checkpoint) };
  }
}

/** Collects all of a backup but its checkpoints. */
class Collector {
  header: BackupHeader | undefined;
  tokenKeys: string[] = [];
  missing = new Set<string>();
  readonly stateParts: Uint8Array[] = [];

  add(record: BackupRecord): void {
    if (record.kind === 'header') this.header = record.header;
    if (record.kind === 'header' && record.header.logVersion > logVersion)
      throw new BackupUnusable(`it needs a program of log version ${record.header.logVersion}`);
    if (record.kind === 'keys') this.tokenKeys = publicKeysIn(record.keys.tokenPublicKeysPem);
    if (record.kind === 'cluster') this.stateParts.push(record.bytes);
    if (record.kind === 'agent' && record.agent.stateBytes > replicatedBytesMax)
      throw new BackupUnusable(`the state of ${record.agent.name} is too large`);
    if (record.kind === 'trailer') this.missing = new Set(record.missing.map(({ name }) => name));
  }
}

/** A backup that was read to its end. Of the checkpoints, only that of one chosen agent stays in memory. */
export class OpenedBackup {
  readonly #index: BackupIndex;
  readonly #tokenKeys: string[];
  readonly #checkpoint: Checkpoint | undefined;

  private constructor(index: BackupIndex, tokenKeys: string[], checkpoint: Checkpoint | undefined) {
    this.#index = index;
    this.#tokenKeys = tokenKeys;
    this.#checkpoint = checkpoint;
  }

  /** Throws `BackupUnusable`, and the errors of the reader. */
  static async read(records: AsyncIterable<BackupRecord>, chosen?: string): Promise<OpenedBackup> {
    const collector = new Collector();
    const steps = new Map<string, SavedStep>();
    let kept: Checkpoint | undefined;
    for await (const { name, checkpoint } of checkpointsIn(records, (record) => collector.add(record))) {
      const step = decoded(`the state of ${name}`, () => savedStepOf(checkpoint));
      steps.set(name, step);
      if (name === chosen) kept = checkpoint;
    }
    const { header, tokenKeys, missing, stateParts } = collector;
    if (header === undefined) throw new BackupUnusable('it has no header');
    const state = new ClusterState(modules);
    decoded("the cluster's state", () => loadState(state, migrateSnapshot(joined(stateParts))));
    const { cluster, index, takenMs } = header;
    const source = { id: decoded('its time', () => idOf(header)), cluster, index, takenMs };
    return new OpenedBackup({ source, state, steps, missing }, tokenKeys, kept);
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
   * The steps of a cluster restore. The agents' checkpoints are due before `end`. The steps in `access` make the old
   * cluster's tokens and accounts valid.
   */
  wholeCluster(): { agents: string[]; begin: Step; contents: Step[]; end: Step; access: Step[] } {
    const { source, state } = this.#index;
    const { id } = source;
    const declarations = declarationsOf(this.#index);
    const records = recordBatches(this.#index).map((some, batch) =>
      stepOf({ type: 'restoreRecords', id, batch, records: some }),
    );
    const keys = { verifying: this.#tokenKeys, retired: [...state.keys.retired] };
    return {
      agents: declarations.flatMap(({ agents }) => agents.map(({ name }) => name)),
      begin: stepOf({ type: 'restoreBegin', source, types: [...state.types.keys()] }),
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

  /** The chosen agent, to be created under the name `as`. */
  oneAgent(name: string, as: string) {
    const { source, state } = this.#index;
    const record = state.agents.get(name);
    const checkpoint = this.#checkpoint;
    if (record === undefined)
      throw new BackupUnusable(`it has no agent "${name}"`, 'See its agents with "--dry-run --json".');
    if (checkpoint === undefined) throw new BackupUnusable(`it has no state of "${name}"`, 'Use another backup.');
    const declaration = declarationOf(this.#index, record, as);
    /** The log of the backup's own cluster is above all its epochs anyway. */
    const step = (cluster: string, replaces: number | undefined): Step => {
      const above = cluster === source.cluster ? source.index : indexAfterBackup(source, Date.now());
      return stepOf({ ...declaration, above, replaces });
    };
    const bytes = Checkpoint.encode(as === name ? checkpoint : this.#copyOf(checkpoint, declaration.code, as));
    return { id: declaration.id, type: record.type, checkpoint: bytes, step };
  }

  /** The same file always gives the same bytes, because a restore that is resumed sends only the rest of them. */
  #copyOf(original: Checkpoint, { type, source }: Declaration['code'], agent: string): Checkpoint {
    const copy = withoutMessages(original);
    if (nodeCodeOf(source) !== 'flows') return copy;
    const { length } = decodeMailbox(copy.state);
    const init = { agent, type, nowMs: () => this.#index.source.takenMs };
    const journal = decoded('the journal of the agent', () => journalOfCopy(copy.state.subarray(0, length), init));
    return { ...copy, state: joined([journal, copy.state.subarray(length)]) };
  }
}
