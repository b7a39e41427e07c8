import type { EventCode } from '../../node/kernel/model/event-codes.ts';
import type { Move, Span, SpanKind } from '../../timeline/model/history.ts';
import type { ClusterNode } from '../client/answers.ts';
import { Absences } from './absences.ts';
import { type Mark, textIn, textsIn } from './marks.ts';
import type { NodeNames } from './node-names.ts';

/** An agent and the id of its node, as the lists of agents have them. */
export interface Hosted {
  id: string;
  host: string | null;
}

const lasting = Number.POSITIVE_INFINITY;
/** A node keeps these events beyond its log, so older ones than the others say nothing about a gap in between. */
const keptLonger = /^(member|drain|votersChanged$|\w+Recovered$)/;
/** Events may be missing before these. The page makes `eventsMissed` itself. */
const afterGap = new Set(['logPassedOver', 'clusterRecovered', 'eventsMissed']);

/** A suspicion that is older than this at a node's death or restart had another cause. */
const suspicionMsMax = 30_000;

/** The same name gets the same colour in every browser. */
function colourOf(agent: string): number {
  let hash = 0;
  for (let at = 0; at < agent.length; at++) hash = (Math.imul(hash, 31) + agent.charCodeAt(at)) | 0;
  return hash;
}

/** Derives the states of nodes and the stays of agents from events, which it takes in the order of the log. */
export class Spans {
  readonly moves: Move[] = [];
  readonly absences = new Absences();
  /** When a node first became a member, where that is remembered. */
  readonly joinedMs = new Map<string, number>();
  readonly #names: NodeNames;
  readonly #spans: Span[] = [];
  /** The last span of each node and kind; null where an event only showed that the state does not hold. */
  readonly #states = new Map<string, Span | null>();
  /** The last stay of each agent; null for an agent that is known to be on no node. */
  readonly #stays = new Map<string, Span | null>();
  readonly #lastingStays = new Map<string, Set<Span>>();
  /** The latest time in which each node did not answer this one, or the page. */
  readonly #silences = new Map<string, { fromMs: number; toMs: number }>();
  /** These agents stay away until they are healed, whatever placements become active meanwhile. */
  readonly #crashLooping = new Set<string>();
  readonly #boots = new Map<string, unknown>();
  /** The spans that only the lists tell of, by the same keys. They are kept, since the user may have selected one. */
  #listed = new Map<string, Span>();
  #leading: Span | undefined;
  /** The time from which no event is missing. */
  #completeFromMs: number | undefined;

  constructor(names: NodeNames) {
    this.#names = names;
  }

  hostOf(agent: string): string | undefined {
    return this.#stays.get(agent)?.node;
  }

  add(mark: Mark): void {
    if (!keptLonger.test(mark.code)) this.#completeFromMs ??= mark.atMs;
    if (afterGap.has(mark.code)) this.#forget(mark.atMs);
    for (const agent of textsIn(mark.source.details[mark.code === 'agentsCreated' ? 'agents' : 'gave_way'])) {
      this.#beginAbsence(agent, mark.atMs, 'it was preempted');
      this.#leave(agent, mark.atMs);
      if (!this.#stays.has(agent)) this.#stays.set(agent, null);
    }
    if (mark.agent !== undefined) this.#ofAgent(mark, mark.agent);
    else if (mark.node !== undefined) this.#ofNode[mark.code]?.(mark, mark.node);
  }

  /** The spans of the events, and those of states in the lists that no remembered event began. */
  all(nodes: readonly ClusterNode[], agents: readonly Hosted[], lastMs: number): Span[] {
    const fromMs = this.#completeFromMs ?? lastMs;
    const listed = new Map<string, Span>();
    const assume = (key: string, kind: SpanKind, node: string, text: string, agent?: string): void => {
      const before = this.#listed.get(key);
      if (before?.node === node && before.text === text && before.fromMs <= fromMs) listed.set(key, before);
      else listed.set(key, { ...spanOf(kind, node, fromMs, text, agent), beganEarlier: true });
    };
    for (const { id, membership, leader, drain, health } of nodes) {
      const node = this.#names.of(id);
      const state = (kind: SpanKind, text: string): void => {
        if (!this.#states.has(`${kind} ${node}`)) assume(`${kind} ${node}`, kind, node, text);
      };
      if (membership !== 'alive') state('off', membership);
      else if (drain !== null) state('draining', drain.done ? 'drained' : '');
      if (membership === 'alive' && health?.degraded_since_ms) state('degraded', health.reason);
      if (leader && this.#leading === undefined) state('leading', '');
    }
    for (const { id, host } of agents) {
      if (host !== null && !this.#stays.has(id)) assume(id, 'agent', this.#names.of(host), '', id);
    }
    this.#listed = listed;
    return [...listed.values()].concat(this.#spans);
  }

  readonly #ofNode: Partial<Record<EventCode | 'nodeSilent', (mark: Mark, node: string) => void>> = {
    nodeSuspected: ({ atMs }, node) => this.#silences.set(node, { fromMs: atMs, toMs: atMs }),
    nodeSilent: ({ atMs, source }, node) =>
      this.#silences.set(node, { fromMs: atMs, toMs: atMs + Number(source.details.ms) }),
    leaderElected: ({ atMs, source }, node) => {
      end(this.#leading, atMs);
      this.#leading = this.#begin('leading', node, atMs, String(source.details.term ?? ''));
    },
    memberJoined: ({ atMs, source: { details } }, node) => {
      if (details.boot === 1 && !this.#boots.has(node)) this.joinedMs.set(node, atMs);
      // A node may restart before anybody declares it dead; its agents ended all the same.
      if (this.#boots.has(node) && this.#boots.get(node) !== details.boot)
        this.#evacuate(node, atMs, 'its host restarted');
      this.#boots.set(node, details.boot);
      this.#end('off', node, atMs);
      if (details.draining !== true) this.#end('draining', node, atMs);
      else if (this.#states.get(`draining ${node}`)?.toMs !== lasting) this.#begin('draining', node, atMs);
    },
    memberDead: ({ atMs }, node) => this.#switchOff(node, atMs, 'dead'),
    memberLeft: ({ atMs }, node) => this.#switchOff(node, atMs, 'left'),
    memberRemoved: ({ atMs }, node) => this.#switchOff(node, atMs, 'left'),
    drainBegun: ({ atMs }, node) => this.#begin('draining', node, atMs),
    drainDone: ({ atMs }, node) => this.#begin('draining', node, atMs, 'drained'),
    drainUndone: ({ atMs }, node) => this.#end('draining', node, atMs),
    nodeDegraded: ({ atMs, source }, node) => this.#begin('degraded', node, atMs, textIn(source.details.reason)),
    nodeWell: ({ atMs }, node) => this.#end('degraded', node, atMs),
    quorumLost: ({ atMs }, node) => this.#begin('cut', node, atMs, 'the majority'),
    quorumFound: ({ atMs }, node) => this.#end('cut', node, atMs),
    stoodStill: ({ atMs, source: { details } }, node) => {
      const toMs = typeof details.last_ms === 'number' ? details.last_ms : atMs;
      if (typeof details.ms !== 'number') return;
      end(this.#begin('paused', node, toMs - details.ms), toMs);
      this.absences.addOfNode({ node, fromMs: toMs - details.ms, toMs, text: 'its host stood still' });
    },
  };

  #beginAbsence(agent: string, fromMs: number, text: string): void {
    const stay = this.#stays.get(agent);
    if (stay) this.absences.begin(agent, { node: stay.node, fromMs, text });
  }

  #noteAbsence({ code, atMs, source }: Mark, agent: string): void {
    if (code === 'agentCrashLooping') {
      this.#crashLooping.add(agent);
      this.#beginAbsence(agent, atMs, 'it keeps failing');
    } else if (code === 'agentPlaced')
      this.#beginAbsence(agent, atMs, textIn(source.details.reason) ?? 'it is placed again');
    else if (code === 'branchBegan') this.absences.addBranch(agent, atMs);
    else if (
      code === 'agentHealed' ||
      code === 'agentDeleted' ||
      (code === 'agentActive' && !this.#crashLooping.has(agent))
    ) {
      this.#crashLooping.delete(agent);
      this.absences.end(agent, atMs);
    }
  }

  #ofAgent(mark: Mark, agent: string): void {
    const { code, atMs, node } = mark;
    this.#noteAbsence(mark, agent);
    const last = this.#stays.get(agent);
    if (code === 'agentDeleted' || code === 'agentGone') {
      this.#leave(agent, atMs);
      this.#stays.set(agent, null);
    } else if (node === undefined) return;
    else if (code === 'agentPlaced') {
      // Other holders begin a new epoch, but the agent stays.
      if (last?.node === node && last.toMs === lasting) return;
      this.#leave(agent, atMs);
      const stay = this.#arrive(agent, node, atMs);
      if (last && last.node !== node) this.moves.push({ from: last, to: stay });
    } else if (last === undefined && (code === 'migrationBegun' || code === 'agentActive')) {
      this.#arrive(agent, node, this.#completeFromMs ?? atMs).beganEarlier = true;
    }
  }

  #arrive(agent: string, node: string, atMs: number): Span {
    const stay = spanOf('agent', node, atMs, '', agent);
    this.#spans.push(stay);
    this.#stays.set(agent, stay);
    this.#lastingStays.set(node, (this.#lastingStays.get(node) ?? new Set<Span>()).add(stay));
    return stay;
  }

  #leave(agent: string, atMs: number): void {
    const stay = this.#stays.get(agent);
    end(stay, atMs);
    if (stay) this.#lastingStays.get(stay.node)?.delete(stay);
  }

  #evacuate(node: string, atMs: number, text: string): void {
    // The list will soon have these agents elsewhere, so their stays are kept like those of events.
    for (const { agent, node: host, fromMs } of this.#listed.values()) {
      if (agent !== undefined && host === node && !this.#stays.has(agent)) {
        this.#arrive(agent, node, fromMs).beganEarlier = true;
      }
    }
    // The log learns of a failure seconds after it has happened.
    const silence = this.#silences.get(node);
    const sinceMs = silence !== undefined && atMs - silence.toMs < suspicionMsMax ? silence.fromMs : undefined;
    for (const stay of this.#lastingStays.get(node) ?? []) {
      const fromMs = Math.max(stay.fromMs, sinceMs ?? atMs);
      this.absences.begin(stay.agent ?? '', { node, fromMs, text, beganEarlier: sinceMs === undefined });
      end(stay, atMs);
    }
    this.#silences.delete(node);
    this.#lastingStays.delete(node);
  }

  #switchOff(node: string, atMs: number, text: string): void {
    this.#evacuate(node, atMs, text === 'dead' ? 'its host died' : 'its host left');
    for (const kind of ['leading', 'draining', 'degraded', 'cut'] as const) this.#end(kind, node, atMs);
    this.#begin('off', node, atMs, text);
  }

  #begin(kind: SpanKind, node: string, atMs: number, text = ''): Span {
    this.#end(kind, node, atMs);
    const span = spanOf(kind, node, atMs, text);
    this.#spans.push(span);
    this.#states.set(`${kind} ${node}`, span);
    return span;
  }

  #end(kind: SpanKind, node: string, atMs: number): void {
    const key = `${kind} ${node}`;
    end(this.#states.get(key), atMs);
    this.#states.set(key, null);
  }

  /** After a gap in the events, only the lists tell which states still hold. */
  #forget(atMs: number): void {
    for (const span of this.#spans) end(span, atMs);
    for (const each of [this.#states, this.#stays, this.#lastingStays, this.#listed]) each.clear();
    this.#crashLooping.clear();
    this.absences.endAll(atMs);
    this.#leading = undefined;
    this.#completeFromMs = atMs;
  }
}

function spanOf(kind: SpanKind, node: string, fromMs: number, text: string, agent?: string): Span {
  const span: Span = { kind, node, fromMs, toMs: lasting, text };
  return agent === undefined ? span : Object.assign(span, { agent, colour: colourOf(agent) });
}

/** The clocks of two leaders may differ, so an end is never put before the start. */
function end(span: Span | null | undefined, atMs: number): void {
  if (span?.toMs === lasting) span.toMs = Math.max(span.fromMs, atMs);
}
