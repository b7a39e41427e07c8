import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { readWebhookKeys } from '../../../node/features/webhook/host.ts';
import { newSecret } from './receiver.ts';

const directory = mkdtempSync(join(tmpdir(), 'conclave-webhook-'));
afterAll(() => rmSync(directory, { recursive: true }));

function keysIn(text: string): Promise<Uint8Array[]> {
  writeFileSync(join(directory, 'secret'), text);
  return readWebhookKeys(join(directory, 'secret'));
}

test('a file may have two secrets, also with the line ends of Windows', async () => {
  expect((await keysIn(`${newSecret()}\r\n${newSecret()}\r\n`)).map(({ length }) => length)).toEqual([32, 32]);
});

test.each([
  ['nothing', ''],
  ['a short secret', 'whsec_hunter22'],
  ['a secret without its prefix', 'hunter22'.repeat(5)],
  ['three secrets', `whsec_${'hunter22'.repeat(5)}\n`.repeat(3)],
])('a file with %s is refused without its content', async (_name, text) => {
  await expect(keysIn(text)).rejects.toThrow(/^CONCLAVE_WEBHOOK_SECRET_FILE names a file that is not (?!.*hunter)/);
});
