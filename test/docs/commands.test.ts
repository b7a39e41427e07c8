import { Writable } from 'node:stream';
import { type Command, CommanderError } from 'commander';
import { afterAll, expect, test } from 'vitest';
import { trustGiven } from '../../node/cli/local-cluster/trust.ts';
import { standardConsole } from '../../node/cli/output/output.ts';
import { createProgram } from '../../node/cli/program.ts';
import { blocksOf, linesOf, pages } from './manual.ts';

const substitution = /\$\(([^()]*)\)/g;
/** A comment, a redirection with its file, an operator, or a word with its quotes and placeholders. */
const token = /#.*|\d?>>?\s*\S+|<<?<?\s+\S+|<<\S+|[|&;]+|(?:'[^']*'|"(?:\\.|[^"\\])*"|<[^<>]+>|[^\s|&;])+/g;
/** What may stand before the name of a command: a prompt, a variable, or a command that runs another one. */
const prefix = /^(\S*\$|\w+=.*|npx|sudo|env|time|do|then)$/;
/** A value that only the reader has: a placeholder, a variable, or the file of a certificate. */
const placeholder = /^<.*>$|\$|…|\.(pem|crt)$/;

// Parsing `--tls-fingerprint` sets the trust of the whole process.
afterAll(() => trustGiven({ fingerprints: [], ca: undefined }));

/** The arguments of each call of `conclave` in a line of a shell. */
function callsIn(line: string): string[][] {
  const inner = [...line.matchAll(substitution)].flatMap(([, command = '']) => callsIn(command));
  const commands: string[][] = [[]];
  for (const [word] of line.replaceAll(substitution, '$$OUTPUT').matchAll(token)) {
    if (/^[|&;]/.test(word)) commands.push([]);
    else if (!/^(#|\d?>|<+\s|<<)/.test(word)) commands.at(-1)?.push(word.replaceAll(/'([^']*)'|"(.*)"/g, '$1$2'));
  }
  const calls = commands.flatMap((words) => {
    const at = words.indexOf('conclave');
    const isCalled = at >= 0 && (words[at - 1] === '--' || words.slice(0, at).every((word) => prefix.test(word)));
    return isCalled ? [words.slice(at + 1)] : [];
  });
  return [...inner, ...calls];
}

/** Replaces the actions by empty ones, and lets a placeholder pass as any value. */
function disarm(command: Command): void {
  for (const input of [...command.options, ...command.registeredArguments]) {
    const { parseArg } = input;
    if (parseArg) input.parseArg = (value, before) => (placeholder.test(value) ? before : parseArg(value, before));
  }
  if (command.parent !== null) command.action(() => {});
  command.commands.forEach(disarm);
}

/** What the command line says against the calls in a line. */
function problemsOf(line: string): string[] {
  const silent = new Writable({ write: (_chunk, _encoding, done) => done() });
  return callsIn(line).flatMap((words) => {
    const { program } = createProgram({ ...standardConsole, out: silent, err: silent });
    disarm(program);
    try {
      program.parse(words, { from: 'user' });
      return [];
    } catch (error) {
      if (!(error instanceof CommanderError)) throw error;
      return error.exitCode === 0 ? [] : [`${line}: ${error.message}`];
    }
  });
}

test.each(pages)('the command line accepts the commands of %s', (page) => {
  const lines = blocksOf(page)
    .filter(({ language }) => language === 'sh')
    .flatMap(linesOf);
  expect(lines.flatMap(problemsOf)).toEqual([]);
});

test.each([
  ['npx conclave deplyo account', 'unknown command'],
  ['host-1$ A=1 npx conclave up 3 --procesess   # a comment', 'unknown option'],
  ['export T=$(conclave token --role king)', 'Allowed choices'],
  ['printf x | conclave secret put > file', 'missing required argument'],
  ['kubectl exec node-0 -- conclave kill <node> now', 'too many arguments'],
  ['npm ci && conclave up many', 'is invalid'],
])('the check refuses %s', (line, problem) => {
  expect(problemsOf(line)).toEqual([expect.stringContaining(problem)]);
});

test('the check reads quotes and placeholders, and leaves other commands alone', () => {
  expect(callsIn(`conclave task <the agent> '{"a": "b | c"}' < in # conclave x`)).toEqual([
    ['task', '<the agent>', '{"a": "b | c"}'],
  ]);
  expect(callsIn('systemctl enable conclave --now')).toEqual([]);
});
