import type { EventCode } from '../../node/kernel/model/event-codes.ts';
import { type Mark, textIn, textsIn } from './marks.ts';
import type { NodeNames } from './node-names.ts';

type Story = Mark[];

/** The log does not link a suspicion, an election and a death. They are one story if they are this close. */
const closeMs = 30_000;

/** Events about one subject that follow each other; the last code of a row ends the story. */
const series: readonly { by: 'node' | 'agent' | 'type' | 'cluster'; codes: readonly EventCode[] }[] = [
  { by: 'node', codes: ['nodeDegraded', 'nodeWell'] },
  { by: 'node', codes: ['engineLost', 'engineFound'] },
  { by: 'node', codes: ['quorumLost', 'autonomyBegan', 'quorumFound'] },
  { by: 'agent', codes: ['agentFailed', 'taskSetAside', 'agentCrashLooping', 'agentHealed'] },
  { by: 'agent', codes: ['agentDeleted', 'agentGone'] },
  { by: 'agent', codes: ['branchBegan', 'branchFound', 'branchWaits', 'branchEnded'] },
  { by: 'type', codes: ['rolloutBegun', 'rolloutSettled', 'rolloutLeft', 'rolloutTurned', 'rolloutEnded'] },
  { by: 'cluster', codes: ['rebalanceAsked', 'rebalanceBegun', 'rebalanceStopped', 'rebalanceEnded'] },
];
const seriesOf = new Map(series.flatMap((row) => row.codes.map((code) => [code, row] as const)));

/** The steps by which an agent gets to a node, and those that end the way. */
const onTheWay = new Set<EventCode>(['agentPending', 'agentPlaced', 'migrationPrepared', 'handoverPutOff']);
for (const code of ['migrationBegun', 'agentStuck', 'agentRecovered', 'agentWaits'] as const) onTheWay.add(code);
const arrivals = new Set<EventCode>(['agentActive', 'migrationFailed', 'migrationCancelled']);

/**
 * Links events to their causes: a node dies, another is elected, and the agents of the dead node answer elsewhere.
 *
 * The log records no causes. Events are linked by the names in them and by their times, which may be wrong.
 */
export class Stories {
  readonly #names: NodeNames;
  readonly #stories = new Map<Mark, Story>();
  /** The stories that may go on, by their subject. */
  readonly #open = new Map<string, Story>();
  /** The last placement of each agent. */
  readonly #placements = new Map<string, Mark>();
  #election: { mark: Mark; deposed: string | undefined } | undefined;

  constructor(names: NodeNames) {
    this.#names = names;
  }

  of(mark: Mark): readonly Mark[] {
    return this.#stories.get(mark) ?? [mark];
  }

  add(mark: Mark): void {
    const story = this.#inSeries(mark) ?? (mark.agent === undefined ? this.#ofNode(mark) : this.#ofAgent(mark));
    if (story === undefined) return;
    story.push(mark);
    this.#stories.set(mark, story);
  }

  #keep(key: string, story: Story = []): Story {
    this.#open.set(key, story);
    return story;
  }

  #close(key: string): Story | undefined {
    const story = this.#open.get(key);
    this.#open.delete(key);
    return story;
  }

  #inSeries(mark: Mark): Story | undefined {
    const row = seriesOf.get(mark.code);
    if (row === undefined) return undefined;
    const subject = { node: mark.node, agent: mark.agent, type: textIn(mark.source.details.type), cluster: '' }[row.by];
    const key = `${row.codes[0]} ${subject}`;
    return mark.code === row.codes.at(-1) ? this.#close(key) : this.#keep(key, this.#open.get(key));
  }

  /** The story of a node that is gone, or was suspected a moment ago. */
  #outage(node: string | undefined, atMs: number): Story | undefined {
    const suspicion = this.#open.get(`suspected ${node}`);
    const isRecent = atMs - (suspicion?.at(-1)?.atMs ?? Number.NEGATIVE_INFINITY) < closeMs;
    return this.#open.get(`gone ${node}`) ?? (isRecent ? suspicion : undefined);
  }

  #ofNode(mark: Mark): Story | undefined {
    const { code, node, atMs } = mark;
    const drain = this.#open.get(`drain ${node}`);
    switch (code) {
      case 'agentsCreated': {
        const story: Story = [];
        for (const agent of textsIn(mark.source.details.agents)) this.#keep(`agent ${agent}`, story);
        return story;
      }
      case 'nodeSuspected':
        return this.#keep(`suspected ${node}`, this.#outage(node, atMs) ?? this.#deposal(node, atMs));
      case 'memberDead':
      case 'memberLeft': {
        const cause = code === 'memberLeft' ? drain : undefined;
        return this.#keep(`gone ${node}`, cause ?? this.#outage(node, atMs) ?? this.#deposal(node, atMs));
      }
      case 'nodeEnded':
      case 'nodeStopped':
        return this.#outage(node, atMs);
      case 'memberJoined':
        this.#close(`suspected ${node}`);
        if (mark.source.details.draining !== true) this.#close(`drain ${node}`);
        return this.#close(`gone ${node}`);
      case 'leaderElected': {
        const deposed = this.#election?.mark.node;
        this.#election = { mark, deposed };
        return this.#outage(deposed, atMs) ?? this.#open.get(`drain ${deposed}`) ?? [];
      }
      case 'drainBegun':
        return this.#keep(`drain ${node}`, drain);
      case 'drainOverdue':
      case 'drainDone':
      case 'stopWaits':
        return drain;
      case 'drainUndone':
        return this.#close(`drain ${node}`);
      case 'voterChosen':
        return this.#keep('voters', this.#open.get(`gone ${node}`) ?? drain);
      case 'votersChanged':
        return this.#close('voters');
      default:
        return undefined;
    }
  }

  /** The story of the election that replaced this node a moment ago: it often comes before the node's death. */
  #deposal(node: string | undefined, atMs: number): Story | undefined {
    const election = this.#election;
    if (election === undefined || election.deposed !== node || atMs - election.mark.atMs >= closeMs) return undefined;
    return this.#stories.get(election.mark);
  }

  #ofAgent(mark: Mark): Story | undefined {
    const key = `agent ${mark.agent}`;
    if (arrivals.has(mark.code)) return this.#close(key);
    if (!onTheWay.has(mark.code)) return undefined;
    const story = this.#keep(key, this.#open.get(key) ?? this.#causeOf(mark));
    if (mark.code === 'agentPlaced') this.#placements.set(mark.agent ?? '', mark);
    return story;
  }

  /** The story that sets an agent in motion: of its host or one of its holders, of a rebalance, or of a rollout. */
  #causeOf({ code, node, agent = '', source: { details } }: Mark): Story | undefined {
    if (code === 'migrationBegun') {
      if (details.drains === true) return this.#open.get(`drain ${node}`);
      if (details.rebalances === true) return this.#open.get('rebalanceAsked ');
      if (details.version === undefined) return this.#open.get(`nodeDegraded ${node}`);
      // The event does not name the agent's type, so a rollout is certain only if it is the only one.
      const rollouts = [...this.#open].filter(([key]) => key.startsWith('rolloutBegun '));
      return rollouts.length === 1 ? rollouts[0]?.[1] : undefined;
    }
    const before = this.#placements.get(agent);
    const kept = textsIn(details.holders);
    const lost = textsIn(before?.source.details.holders).filter((id) => !kept.includes(id));
    // Where the earlier placement is forgotten, only the reason names the host.
    const host = before?.node ?? /^its host (\S+)/.exec(textIn(details.reason) ?? '')?.[1];
    for (const each of [host, ...lost.map((id) => this.#names.of(id))]) {
      const story = this.#open.get(`gone ${each}`) ?? this.#open.get(`drain ${each}`);
      if (story !== undefined) return story;
    }
    return undefined;
  }
}
