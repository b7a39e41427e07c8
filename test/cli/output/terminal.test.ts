import { spawnSync } from 'node:child_process';
import { PassThrough } from 'node:stream';
import { describe, expect, it, onTestFinished } from 'vitest';
import { CommandRefused } from '../../../node/cli/output/command-error.ts';
import { confirm } from '../../../node/cli/output/confirm.ts';
import { brief, type Console, print, printError, tableOf } from '../../../node/cli/output/output.ts';
import { progressOn } from '../../../node/cli/output/progress-view.ts';
import { columnsOf } from '../../../node/cli/output/terminal-text.ts';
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
  const reason = 'the node has neither the memory nor the capability';

  it('a table keeps its columns on a terminal that is wide enough', () => {
    const lines = [
      '┌───────┬─────────┬────────┬──────────────────────┐',
      '│ agent │ status  │ host   │ why there            │',
      '│ a-1   │ active  │ node-1 │ moved by an operator │',
      '│ a-2   │ pending │ -      │ no node              │',
      '│       │         │        │ can take it          │',
      '└───────┴─────────┴────────┴──────────────────────┘',
    ];
    expect(tableOf(head, rows, { width: 51 }).split('\n')).toEqual(lines);
    expect(tableOf(head, rows, { width: 50 })).not.toContain('│');
  });

  it('a text is wrapped before an optional column is left out', () => {
    const long = [['a-1', 'pending', '-', reason]];
    expect(
      tableOf(head, long, { width: 54, optional: ['host'] })
        .split('\n')
        .slice(1, -1),
    ).toEqual([
      '│ agent │ status  │ host │ why there                 │',
      '│ a-1   │ pending │ -    │ the node has neither the  │',
      '│       │         │      │ memory nor the capability │',
    ]);
    const narrow = tableOf(head, long, { width: 44, optional: ['host', 'status'] });
    expect(narrow).toMatch(/│ agent │ status {2}│ why there +│/);
    expect(narrow.split('\n').at(-1)).toBe('A wider terminal also shows: host');
  });

  it('a table fits every width, with wide characters and colours, and cuts no id', () => {
    const id = 'order-2027-01-09-000017';
    const wide = [
      [id, '\u001b[32mactive\u001b[39m', '東京-1', '節点のメモリーが足りないので別の節点へ移動しました'],
      ['a-2', 'pending', '🙂', reason],
    ];
    for (let width = 30; width <= 120; width++) {
      const text = tableOf(head, wide, { width, optional: ['host'] });
      const widths = text.split('\n').map(columnsOf);
      expect(Math.max(...widths), text).toBeLessThanOrEqual(width);
      expect(new Set(text.match(/^[┌│└].*/gm)?.map(columnsOf)).size, text).toBeLessThanOrEqual(1);
      expect(text).toContain(id);
    }
  });

  it('nothing is wrapped or cut when the output is no terminal', () => {
    const long = reason.repeat(10);
    expect(tableOf(head, [['a-1', 'active', '-', brief(long, 20)]], { optional: ['host'] })).toContain(
      `│ -    │ ${long} │`,
    );
  });

  it('on a narrow terminal each row is a paragraph with all its cells, and no line is too long', () => {
    expect(tableOf(head, rows, { width: 34 }).split('\n')).toEqual([
      'a-1',
      '  status: active, host: node-1,',
      '  why there: moved by an operator',
      'a-2',
      '  status: pending, host: -,',
      '  why there: no node can take it',
    ]);
    expect(tableOf(head, rows, { width: 30 })).toMatch(/^a-1\n {2}status: active,\n {2}host: node-1,\n/);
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
