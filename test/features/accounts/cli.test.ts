import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { readPassword } from '../../../node/cli/options/secret-input.ts';
import { keyOfPassword } from '../../../node/features/accounts/http/password-key.ts';
import { atNode } from '../../cli/run.ts';

const here = atNode();

async function saved(content: string | Buffer): Promise<string> {
  const file = join(here.directory, 'password');
  await writeFile(file, content);
  return file;
}

describe('conclave accounts', () => {
  it.each([
    ['without a line end', 'grüne Wiese'],
    ['with a line feed', 'grüne Wiese\n'],
    ['by Notepad', '\ufeffgrüne Wiese\r\n\r\n'],
    ['by PowerShell', Buffer.from('\ufeffgrüne Wiese\r\n', 'utf16le')],
  ])('reads a password that was saved %s', async (_how, content) => {
    expect(await readPassword(await saved(content))).toBe('grüne Wiese');
  });

  it.each([
    ['is empty', '\n'],
    ['has more than one line', 'secret-one\nsecret-two\n'],
    ['is in another encoding', Buffer.from('secret-grün', 'latin1')],
    ['fewer than 8 characters', 'secret'],
  ])('refuses a password file, and says "%s"', async (problem, content) => {
    const { code, err } = await here.conclave('accounts', 'add', 'a', '--password-file', await saved(content));
    expect(code).not.toBe(0);
    expect(err).toContain(problem);
    expect(err).not.toContain('secret');
    expect(here.node.asked).toEqual([]);
  });

  it('the log gets a public key in place of the password, and the answer has neither', async () => {
    const options = ['--role', 'admin', '--password-file', await saved('grüne Wiese\n'), '--json'];
    const { json } = await here.conclave('accounts', 'add', 'admin@trading.system', ...options);
    const name = 'admin@trading.system';
    expect(json()).toEqual({ accounts: [{ name, login: name, role: 'admin', changed_ms: expect.any(Number) }] });
    const { verifier } = here.node.asked.find((one) => one.type === 'addAccount')?.account ?? expect.unreachable();
    expect(JSON.stringify(here.node.asked)).not.toContain('Wiese');
    expect((await keyOfPassword('grüne Wiese'.normalize('NFD'), verifier.salt)).publicKey).toBe(verifier.publicKey);
  });
});
