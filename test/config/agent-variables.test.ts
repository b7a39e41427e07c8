import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { readAgentVariables } from '../../node/config/agent-variables.ts';

let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'variables-'));
});
afterAll(() => rm(directory, { recursive: true, force: true }));

test('variables for agents are read from lines, with comments and quotes', async () => {
  const file = join(directory, 'agents.env');
  await writeFile(file, '# of the model\nMODEL_KEY=abc=\nNAME="two words"\n\n');
  expect(await readAgentVariables(file)).toEqual({ MODEL_KEY: 'abc=', NAME: 'two words' });
  expect(await readAgentVariables(undefined)).toEqual({});
});

test('variables for agents are the same in every encoding and line ending', async () => {
  const file = join(directory, 'saved.env');
  const text = 'NAME=Zürich\nNOTHING=\nKEY=abc\n';
  const read = { NAME: 'Zürich', NOTHING: '', KEY: 'abc' };
  const saved = [
    `\ufeff${text}`,
    text.replaceAll('\n', '\r\n'),
    text.replaceAll('\n', '\r'),
    text.replaceAll('\n', ' \t\n'),
    Buffer.from(`\ufeff${text}`, 'utf16le'),
    Buffer.from(`\ufeff${text}`, 'utf16le').swap16(),
  ];
  for (const one of saved) {
    await writeFile(file, one);
    expect(await readAgentVariables(file)).toEqual(read);
  }
  await writeFile(file, text, 'latin1');
  await expect(readAgentVariables(file)).rejects.toThrow(/not UTF-8, as the variable NAME shows: save it as UTF-8/);
});

test('an unknown time zone for agents is refused at the start of the node', async () => {
  const file = join(directory, 'zone.env');
  for (const zone of ['Asia/Kolkata', 'UTC', 'EST5EDT', '<+0330>-3:30', '']) {
    await writeFile(file, `TZ=${zone}\n`);
    expect(await readAgentVariables(file)).toEqual({ TZ: zone });
  }
  await writeFile(file, 'TZ=Europe/Berln\n');
  await expect(readAgentVariables(file)).rejects.toThrow(/has TZ=Europe\/Berln, which is no time zone/);
});

test('an unusable file is named, without its content', async () => {
  const file = join(directory, 'large.env');
  await writeFile(file, `KEY=${'secret'.repeat(20_000)}`);
  await expect(readAgentVariables(file)).rejects.toThrow(
    /^CONCLAVE_AGENT_ENV_FILE names a file of more than 65536 bytes/,
  );
  await expect(readAgentVariables(join(directory, 'none'))).rejects.toThrow(/cannot be read .*Nothing was started/);
});
