import type { Mutant } from '../mutant.ts';

const area = 'store';

/** Defects in the code that guards the records on a disk. */
export const store: readonly Mutant[] = [
  {
    name: 'older-record-accepted',
    area,
    what: 'The checksum of each record is verified, but not the one over all of them, so a record may be an older version.',
    file: 'node/store/ledger.ts',
    edits: [
      {
        from: 'if (this.#sum !== head.sum) return',
        to: 'if (this.#sum !== head.sum && count === 0) return',
      },
    ],
    foundAfter: 3,
  },
];
