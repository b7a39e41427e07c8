import type { Mutant } from '../mutant.ts';

const area = 'sites';

/** Defects between home and its sites. The swarm of sites runs them. */
export const sites: readonly Mutant[] = [
  {
    name: 'new-link-reports-no-outcomes',
    area,
    what: 'The first status report of a link has no outcomes, so home numbers applied directives anew and sends them again.',
    file: 'node/features/sites/link/home-link.ts',
    edits: [
      { from: '({ number }) => number >= outcomesFrom', to: '({ number }) => receipt && number >= outcomesFrom' },
    ],
    foundAfter: 2,
  },
  {
    name: 'sealed-agent-works-on',
    area,
    what: 'The source of a move takes tasks after its checkpoint was read, and their effects stay behind.',
    file: 'node/agents/hosting/move-seal.ts',
    edits: [
      { from: "return this.#move !== undefined && type !== 'reply';", to: 'return false;' },
      { from: '    this.#instance.suspend();\n', to: '' },
      { from: 'if (this.#isSealed) this.#instance.resume();', to: '' },
    ],
    foundAfter: 1,
  },
];
