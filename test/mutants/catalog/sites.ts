import type { Mutant } from '../mutant.ts';

const area = 'sites';

/** Defects between home and its sites. The swarm of sites runs them. */
export const sites: readonly Mutant[] = [
  {
    name: 'new-link-reports-no-outcomes',
    area,
    what: 'The first account of a link has no outcomes, so home numbers applied intents anew and sends them again.',
    file: 'node/core/sites/home-link.ts',
    edits: [
      { from: '({ number }) => number >= outcomesFrom', to: '({ number }) => receipt && number >= outcomesFrom' },
    ],
    foundAfter: 2,
  },
  {
    name: 'sealed-agent-works-on',
    area,
    what: 'The source of a move takes tasks after its checkpoint was read, and their effects stay behind.',
    file: 'node/core/hosting/move-seal.ts',
    edits: [
      { from: 'return this.#move !== undefined && !isReplyTask(task);', to: 'return false;' },
      { from: '    this.#instance.suspend();\n', to: '' },
      { from: 'if (this.#isSealed) this.#instance.resume();', to: '' },
    ],
    foundAfter: 1,
  },
  {
    name: 'site-gives-up-dialling',
    area,
    what: 'A site stops dialling after eight failures in a row, as libp2p does after five.',
    file: 'node/core/sites/home-link.ts',
    edits: [{ from: 'nowMs >= this.#dialAtMs)', to: 'nowMs >= this.#dialAtMs && this.#failures < 8)' }],
  },
  {
    name: 'cut-line-is-not-refused',
    area,
    what: 'A request for a site whose line is cut waits for the line until its time is up.',
    file: 'node/core/requests/requests.ts',
    edits: [
      { from: '    if (link === undefined) {\n', to: '    if (link === undefined) {\n      if (site) return;\n' },
    ],
  },
  {
    name: 'cut-does-not-abort-a-move',
    area,
    what: 'A cut does not abort a move, so its agent stays sealed until the time limit.',
    file: 'node/core/sites/move-controller.ts',
    edits: [{ from: "return 'the line to the site is cut';", to: 'return undefined;' }],
  },
];
