import { spawnSync } from 'node:child_process';
import { PassThrough } from 'node:stream';
import { describe, expect, it, onTestFinished } from 'vitest';
import { CommandRefused } from '../../../node/cli/output/command-error.ts';
import { confirm } from '../../../node/cli/output/confirm.ts';
import { type Console, print, printError, tableOf } from '../../../node/cli/output/output.ts';
import { progressOn } from '../../../node/cli/output/progress-view.ts';
import { Printed } from '../run.ts';

describe('control characters', () => {
  it("an agent's error in an answer or a refusal neither clears the terminal nor sets its title", () => {
    let written = '';
    const stream = { write: (text: string) => (written += text) };
    const console = { out: stream, err: stream } as unknown as Console;
    const text = '\u001b[31mfailed\u001b[39m:\n\t\u001b[2J\u001b]0;title\u0007\r';
    print(console, false, {}, () => text);
    printError(console, false, new CommandRefused(text));
    expect(written).toBe('\u001b[31mfailed\u001b[39m:\n\t [2J ]0;title  \n'.repeat(2));
  });
});

describe('tables', () => {
  const head = ['agent', 'status', 'host', 'why there'];
  const rows = [
    ['a-1', 'active', 'node-1', 'moved by an operator'],
    ['a-2', 'pending', '-', 'no node\ncan take it'],
  ];

  it('a table keeps its columns on a terminal that is wide enough', () => {
    const width = tableOf(head, rows).indexOf('\n');
    expect(tableOf(head, rows, width)).toMatch(/^┌.*\n│ agent │ status /);
    expect(tableOf(head, rows, width - 1)).not.toContain('│');
  });

  it('on a narrow terminal each row is a paragraph with all its cells, and no line is too long', () => {
    expect(tableOf(head, rows, 34).split('\n')).toEqual([
      'a-1',
      '  status: active, host: node-1,',
      '  why there: moved by an operator',
      'a-2',
      '  status: pending, host: -,',
      '  why there: no node can take it',
    ]);
    expect(tableOf(head, rows, 30)).toMatch(/^a-1\n {2}status: active,\n {2}host: node-1,\n/);
  });

  it('the table of "conclave up" has no colours in the log of a CI job, which is no terminal', () => {
    const node = {
      id: 'a',
      name: 'node-1',
      admin: 'http://127.0.0.1:1',
      status: 'active',
      membership: 'alive',
      agents: 0,
    };
    const source = new URL('../../../node/cli/output/cluster-table.ts', import.meta.url);
    const script = `import { clusterTable } from '${source}'; console.log(clusterTable({ nodes: [${JSON.stringify(node)}] }));`;
    // The library reads the variable when it is loaded.
    const env = { ...process.env, CI: 'true', NO_COLOR: '', FORCE_COLOR: '' };
    const { stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', script], { env, encoding: 'utf8' });
    expect(stdout).toContain('node-1');
    expect(stdout).not.toContain('\u001b');
  });
});

describe('progress', () => {
  it('a terminal with 0 columns gets plain lines of progress', async () => {
    const { isTTY, columns } = process.stdout;
    onTestFinished(() => void Object.assign(process.stdout, { isTTY, columns }));
    const err = new PassThrough();
    const out = Object.assign(process.stdout, { isTTY: true, columns: 0 });
    const view = progressOn({ out, err } as unknown as Console, false);
    view.report({ phase: 'nodes', text: 'starting' });
    await view.end();
    expect(String(err.read())).toBe('starting\n');
  });
});

describe('confirmations', () => {
  /** Asks on a terminal where the user presses these keys; returns the name and exit code of the error, if there is one. */
  async function askWith(keys: string) {
    const input = Object.assign(new PassThrough(), { isTTY: true });
    const err = Object.assign(new Printed(), { isTTY: true });
    const asked = confirm('This deletes 2 agents with their states.', {}, { err }, input);
    input.write(keys);
    const error = await asked.catch((thrown: Error & { exitCode?: number }) => thrown);
    expect(err.text).toContain('This deletes 2 agents with their states. Continue? [y/N] ');
    return error && [error.name, error.exitCode, error.message];
  }

  it.each(['y\r', 'YES\r'])('the answer %j agrees to the deletion', async (keys) => {
    expect(await askWith(keys)).toBeUndefined();
  });

  it.each(['\r', 'n\r', 'yo\r', '\u0004'])('the answer %j, also Ctrl-D, changes nothing', async (keys) => {
    expect(await askWith(keys)).toEqual(['Unconfirmed', undefined, 'Nothing was changed.']);
  });

  it('Ctrl-C at the question ends the command as interrupted', async () => {
    expect(await askWith('\u0003')).toEqual(['FleetError', 130, 'Interrupted. Nothing was changed.']);
  });
});
