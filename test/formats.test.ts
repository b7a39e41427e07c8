import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { backupFormat } from '../node/features/backup/host/file/frames.ts';
import { linkProtocol } from '../node/features/sites/host/protocol.ts';
import { siteFrameVersion } from '../node/features/sites/link/frames.ts';
import { protocolVersion } from '../node/host/json-rpc/process-protocol.ts';
import { joinPreamble } from '../node/host/network/join-preamble.ts';
import { wireVersion } from '../node/kernel/interface/codec.ts';
import { logVersion } from '../node/kernel/model/settings.ts';
import { recordVersion } from '../node/store/record.ts';

const page = readFileSync(new URL('../node/migrations/README.md', import.meta.url), 'utf8');
const rows = page.slice(page.indexOf('## Formats')).split('\n\n')[1]?.split('\n') ?? [];

const numberIn = (name: string | Buffer): number => Number(/\d+$/.exec(String(name))?.[0]);

test.each([
  ['disk', recordVersion],
  ['wire', wireVersion],
  ['log version', logVersion],
  ['JSON-RPC', protocolVersion],
  ['join exchange', numberIn(joinPreamble)],
  ['backup', backupFormat],
  ["site's link", numberIn(linkProtocol)],
  ['its frames', siteFrameVersion],
])('the table of formats has the present number of: %s', (format, number) => {
  const cells = rows.map((row) => row.split(' | ')).findLast(([name]) => name?.includes(format));
  expect(Number(cells?.[1])).toBe(number);
});
