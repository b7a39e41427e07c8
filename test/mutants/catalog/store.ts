import { hasStrike, type Mutant } from '../mutant.ts';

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
  {
    name: 'missing-page-read-as-empty',
    area,
    what: 'A gap between the pages of a table reads as a range without rows, as a lost table file does in LevelDB.',
    file: 'node/store/row-tables.ts',
    edits: [
      {
        from: '    if (record === undefined || page === undefined || page.text < end)\n',
        to: '    if (page !== undefined && page.text < end) {\n      const [next] = this.#records.keysIn(pageKeys(table, { from: end, to: allKeys.to }));\n      return { from: page.text, to: next?.slice(prefix.length) ?? allKeys.to, puts: new Uint8Array() };\n    }\n    if (record === undefined || page === undefined)\n',
      },
    ],
    checker: 'anytime-same-rows',
    needs: (plan) => hasStrike(plan, 'damagedPage'),
    foundAfter: 21,
  },
  {
    name: 'reverse-scan-shows-overwritten-row',
    area,
    what: 'A reverse scan merges newer writes with stored rows as if no key were in both, so it shows the old value as well.',
    file: 'node/lib/rows/overlay.ts',
    edits: [{ from: 'reverse ? other.value.key >= key :', to: 'reverse ? other.value.key > key :' }],
    checker: 'eventually-rows-linearizable',
    needs: (plan) => plan.rows !== undefined,
    foundAfter: 9,
  },
  {
    name: 'full-disk-refuses-messages',
    area,
    what: 'A full disk refuses messages like new work, so outboxes cannot drain.',
    file: 'node/agents/parts.ts',
    edits: [{ from: ' || !isNewWork(task.task)', to: '' }],
    checker: 'eventually-full-disks',
    needs: (plan) => plan.fullDisks !== undefined,
    foundAfter: 24,
  },
];
