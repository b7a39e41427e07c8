import { ReplicaStore } from '../../../node/agents/replication/replica-store.ts';
import { Replication, type Source } from '../../../node/agents/replication/replication.ts';
import { restore, rowsOnDisk } from '../../../node/agents/replication/restored.ts';
import { StateRecovery } from '../../../node/agents/replication/state-recovery.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { Effect } from '../../../node/kernel/interface/effect.ts';
import { defaultSettings, type Settings } from '../../../node/kernel/model/settings.ts';
import { type Message, replicated } from '../../../node/kernel/wire/message.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { allKeys, type RowWriter } from '../../../node/lib/rows/rows.ts';
import { MemoryRows } from '../../../node/store/memory-rows.ts';
import { nodeContext } from '../../kernel/node-context.ts';
import { listed } from '../../lib/rows/model.ts';

export const agent = 'a';

/** So small that a few rows are folded, leave the log, and need a copy in several pieces. */
const smallSettings: Settings = {
  ...defaultSettings,
  stateChunkBytes: 256,
  foldBytes: 1_000,
  foldAfterMs: 1_000,
  keptStepsBytesMax: 4_000,
  copyPieceBytes: 800,
};

/** A node's replicas with its disk, on which writes take effect only in `sync`. */
export class Machine {
  readonly records = new Map<string, Uint8Array>();
  tables = new MemoryRows(200);
  context!: Context;
  store!: ReplicaStore;
  host: Host | undefined;
  roomBytes = Number.POSITIVE_INFINITY;
  readonly reports: string[] = [];
  readonly name: string;
  readonly #group: Group;
  #ordered: Effect[] = [];
  #boot = 0;

  constructor(name: string, group: Group) {
    this.name = name;
    this.#group = group;
    this.restart();
  }

  /** Loses all that is not on disk. */
  restart(): void {
    const { settings, nowMs } = this.#group;
    this.#ordered = [];
    this.host = undefined;
    this.context = nodeContext({ self: this.name, start: `${this.name}/${++this.#boot}`, settings, nowMs });
    this.store = new ReplicaStore(this.context, this.tables, restore(this.records), {
      isOver: () => false,
      roomBytes: () => this.roomBytes,
      placementOf: () => this.#group.placement,
    });
  }

  /** The rows that a restart would find; undefined if the replica has none that it could use. */
  get stored(): string[] | undefined {
    const replica = restore(this.records).replicas.get(agent);
    const found = replica && rowsOnDisk(agent, replica, this.tables);
    return found && listed(found.rows);
  }

  /** Ends a turn. Returns whether the disk has work. */
  flush(): boolean {
    const { out } = this.context;
    this.store.runLater();
    out.runCompletions();
    for (const effect of out.take()) {
      if (effect.type === 'send')
        this.#group.inFlight.push({ from: this.name, to: effect.to, message: effect.message });
      else if (effect.type === 'report') this.reports.push(effect.report.kind);
      else this.#ordered.push(effect);
    }
    return this.#ordered.length > 0;
  }

  /** Carries out the next write. */
  sync(): void {
    const effect = this.#ordered.shift();
    if (effect?.type === 'writeRows') this.store.onRowsWritten(this.tables.write(effect.writes));
    if (effect?.type !== 'persist') return;
    for (const { key, value } of effect.writes) {
      if (value === undefined) this.records.delete(key);
      else this.records.set(key, value);
    }
    this.context.out.persisted(effect.id);
  }

  receive(from: string, message: Message): void {
    const { store, host } = this;
    const send = (answer: Message): void => this.context.out.sendUrgent(from, answer);
    const { type, body } = message;
    if (type === 'seal') store.seal(agent, body.epoch, body.has, (sealed) => send({ type: 'sealed', body: sealed }));
    if (type === 'sealed') host?.recovery?.onSealed(from, body);
    if (type === 'replicate') store.replicate(body, (answer) => send(replicated(answer)));
    if (type === 'stateOffer') store.offer(from, body, (answer) => send(replicated(answer)));
    if (type === 'replicated') host?.replication.onReplicated(from, body);
    if (type === 'stateFetch') send({ type: 'statePiece', body: store.piece(body) });
    if (type === 'statePiece') store.onPiece(from, body);
    const scrubbed = type === 'scrub' ? store.scrub(body) : undefined;
    if (scrubbed !== undefined) send({ type: 'scrubbed', body: scrubbed });
    if (type === 'scrubbed') host?.replication.scrub?.onScrubbed(from, body);
    if (type === 'outvoted') store.onOutvoted(body);
  }
}

/** What an instance does with recovery and replication, without tasks and code. */
export class Host implements Source {
  readonly epoch: number;
  readonly replication: Replication;
  readonly recovery: StateRecovery | undefined;
  sequence = 0;
  isNew = false;
  phase: 'sealing' | 'copying' | 'active' | 'ended' = 'sealing';
  #open = new Overlay();

  constructor(
    machine: Machine,
    epoch: number,
    holders: string[],
    previousReplicas: string[] | undefined,
    onCopied: () => boolean,
  ) {
    const { context, store: replicaStore } = machine;
    const onDeposed = (): void => this.end();
    const common = { context, replicaStore, agent, epoch, onDeposed };
    const onProgress = (): void => {
      if (this.phase !== 'copying' || this.replication.durableSequence() < 0 || !onCopied()) return;
      this.phase = 'active';
      this.replication.activate();
    };
    const begin = (sequence: number): void => {
      this.sequence = sequence;
      this.phase = 'copying';
      replicaStore.open(agent).attach(onDeposed);
      this.replication.begin((node) => this.recovery?.reportedBy(node));
    };
    this.epoch = epoch;
    this.replication = new Replication({ ...common, holders, source: this, onProgress });
    if (previousReplicas === undefined) {
      this.isNew = true;
      this.#open.deleteRange(allKeys);
      begin(0);
      return;
    }
    this.recovery = new StateRecovery({
      ...common,
      previousReplicas,
      onBehind: () => {},
      onFound: (step) => step && begin(step.sequence),
    });
    this.recovery.begin();
  }

  step(write: (to: RowWriter) => void): void {
    write(this.#open);
    this.sequence += 1;
    this.replication.pump();
  }

  cut(bytesWanted: number): Uint8Array[] {
    const batches = this.#open.batches(bytesWanted);
    this.#open = new Overlay();
    this.isNew = false;
    return batches;
  }

  end(): void {
    this.phase = 'ended';
    this.recovery?.end();
    this.replication.end();
  }
}

interface Sent {
  from: string;
  to: string;
  message: Message;
}

/** The replicas of one agent on four nodes. The test plays the network, the disks and the replicated log. */
export class Group {
  readonly settings: Settings;
  readonly machines: Record<'n1' | 'n2' | 'n3' | 'n4', Machine>;
  readonly inFlight: Sent[] = [];
  readonly delivered: Sent[] = [];
  /** Nodes that neither get nor send messages. */
  readonly away = new Set<string>();
  nowMs = 0;
  placement: { host: string; epoch: number } | undefined;
  #activeHolders: string[] | undefined;

  constructor(settings: Partial<Settings> = {}) {
    this.settings = { ...smallSettings, ...settings };
    const machine = (name: string): Machine => new Machine(name, this);
    this.machines = { n1: machine('n1'), n2: machine('n2'), n3: machine('n3'), n4: machine('n4') };
  }

  get all(): Machine[] {
    return Object.values(this.machines);
  }

  place(machine: Machine, holders = ['n1', 'n2', 'n3']): Host {
    const placement = { host: machine.name, epoch: (this.placement?.epoch ?? 0) + 1 };
    this.placement = placement;
    machine.host?.end();
    machine.host = new Host(machine, placement.epoch, holders, this.#activeHolders, () => {
      if (this.placement === placement) this.#activeHolders = holders;
      return this.placement === placement;
    });
    return machine.host;
  }

  deliver(sent: Sent): void {
    if (this.away.has(sent.from) || this.away.has(sent.to)) return;
    this.delivered.push(sent);
    this.all.find(({ name }) => name === sent.to)?.receive(sent.from, sent.message);
  }

  /** Lets disks and the network work until nothing is left, or `isEnough`. */
  settle(isEnough = (): boolean => false): void {
    for (let round = 0; !isEnough(); round++) {
      if (round > 20_000) throw new Error('the replicas never come to rest');
      const writing = this.all.filter((machine) => machine.flush());
      for (const machine of writing) machine.sync();
      const sent = this.inFlight.shift();
      if (sent !== undefined) this.deliver(sent);
      else if (writing.length === 0) return;
    }
  }

  tick(ms = this.settings.holderRetryMs): void {
    this.nowMs += ms;
    for (const { context, store, host } of this.all) {
      context.nowMs = this.nowMs;
      store.tick();
      host?.recovery?.tick();
      host?.replication.pump();
    }
  }

  /** Lets time pass while everything works. */
  run(ms: number, isEnough = (): boolean => false): void {
    this.settle(isEnough);
    for (const untilMs = this.nowMs + ms; this.nowMs < untilMs && !isEnough(); this.settle(isEnough)) this.tick();
  }

  /** The delivered messages of a type since `delivered` was last emptied. */
  count(type: Message['type']): number {
    return this.delivered.filter(({ message }) => message.type === type).length;
  }
}
