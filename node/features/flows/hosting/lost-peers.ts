import { after, type RowKey } from '../../../lib/rows/rows.ts';
import { extending } from '../../../lib/rows/tuple.ts';
import type { Peer } from '../journal/head.ts';
import type { Journal } from '../journal/journal.ts';
import { keyIn } from '../journal/layout.ts';
import { pingPeer } from '../journal/links.ts';
import type { Run } from '../journal/run.ts';
import type { FlowPorts } from './ports.ts';

const lookEveryMs = 5_000;
/** A look takes this many runs. If more are left, the next one follows after a pause. */
const page = { length: 64, pauseMs: 50 };

/** Finds the agents that runs need and that seem to be deleted, and lets each of those runs ask. */
export class LostPeers {
  readonly #journal: Journal;
  readonly #ports: Pick<FlowPorts, 'types' | 'later'>;
  readonly #settle: () => void;
  /** The agents at the last look. Each run asks once for each change of them. */
  #seen = '';
  /** By lost peer: where its range of the index goes on, until all its runs have asked. */
  #unasked = new Map<Peer, RowKey>();
  #cancelLook: (() => void) | undefined;

  /** `settle`: the journal may have new records. */
  constructor(journal: Journal, ports: Pick<FlowPorts, 'types' | 'later'>, settle: () => void) {
    this.#journal = journal;
    this.#ports = ports;
    this.#settle = settle;
  }

  /** Plans the next look, if any run needs another agent. */
  watch(): void {
    if (this.#journal.counters.all('peers').size === 0) return;
    this.#cancelLook ??= this.#ports.later(this.#unasked.size > 0 ? page.pauseMs : lookEveryMs, () => {
      this.#cancelLook = undefined;
      this.#look();
      this.watch();
      this.#settle();
    });
  }

  stop(): void {
    this.#cancelLook?.();
  }

  #look(): void {
    const { runs, counters } = this.#journal;
    runs.index();
    const entries = this.#ports.types().flatMap((type) => type.agents);
    const exists = ([agent, created]: Peer): boolean =>
      entries.some((entry) => entry.id === agent && (created === 0 || created === entry.created));
    const lost = [...counters.all('peers').keys()]
      .map((name) => JSON.parse(name) as Peer)
      .filter((peer) => !exists(peer));
    // An agent that was created and deleted since the last look has left the list as it was.
    const seen = JSON.stringify([entries.map(({ id, created }) => [id, created]), lost.toSorted()]);
    if (seen !== this.#seen) this.#unasked = new Map(lost.map((peer) => [peer, keyIn('byPeer', ...peer)]));
    this.#seen = seen;
    for (const [peer, from] of this.#unasked) {
      const { to } = extending(keyIn('byPeer', ...peer));
      const ids = runs.idsIn({ from, to }).take(page.length).toArray();
      for (const id of ids) pingPeer(this.#journal, runs.get(id) as Run, peer);
      if (ids.length < page.length) this.#unasked.delete(peer);
      else this.#unasked.set(peer, after(keyIn('byPeer', ...peer, ids.at(-1) as string)));
    }
  }
}
