import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { settingNames } from '../../docker/node-settings.ts';
import { settingRows } from '../../node/host/features.ts';

const root = join(import.meta.dirname, '..', '..');
const rows = settingRows();
const declared = new Set(rows.map(({ variable }) => variable));

test('declares each setting once, with one sentence of description', () => {
  expect(declared.size).toBe(rows.length);
  expect(rows.filter(({ description }) => !/^[A-Z](?!.*\. ).*\.$/.test(description))).toEqual([]);
});

test('shows the range and the default that the check uses', () => {
  const voters = rows.find(({ variable }) => variable === 'CONCLAVE_VOTERS');
  expect(voters).toMatchObject({ section: 'Cluster', type: '3 to 7', default: '`5`' });
});

test('declares every variable that up passes on, or that the host of a node names', () => {
  const patterns = [
    'node/{main,live-node}.ts',
    'node/{config,host,outgoing}/**/*.ts',
    'node/features/*/host{,/**/*}.ts',
  ];
  const named = globSync(patterns, { cwd: root }).flatMap(
    (file) => readFileSync(join(root, file), 'utf8').match(/\bCONCLAVE_[A-Z_]*[A-Z]\b/g) ?? [],
  );
  const ofOthers = [
    // Of a discovered container, of an executor, and of the command line or a file of secrets.
    'CONCLAVE_AGENT_SECRET',
    'CONCLAVE_COMPILED',
    'CONCLAVE_BACKUP_PASSPHRASE',
    // The prefix of a pattern.
    'CONCLAVE_OTLP',
  ];
  const all = new Set([...named, ...settingNames.filter((name) => name.startsWith('CONCLAVE_'))]);
  expect([...all.difference(declared)].toSorted()).toEqual(ofOthers.toSorted());
});
