// Writes the table of commands in docs/cli.md from the definitions of the command line: `node scripts/cli-page.js`.
import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { createProgram, groupsOf } from '../node/cli/program.ts';

const page = new URL('../docs/cli.md', import.meta.url);
const begin = '<!-- commands: written by scripts/cli-page.js -->';
const end = '<!-- end of commands -->';

const cell = (text) => text.replaceAll('|', '\\|').replaceAll('\n', ' ');

/** One row for a command that does something itself, and one for each of its subcommands. */
function rowsOf(command, parents = '') {
  const name = `${parents}${command.name()}`;
  const children = command.commands.flatMap((child) => rowsOf(child, `${name} `));
  if (children.length > 0 && !command._actionHandler) return children;
  const args = command.registeredArguments.map((argument) => {
    const dots = argument.variadic ? '…' : '';
    return argument.required ? ` <${argument.name()}${dots}>` : ` [${argument.name()}${dots}]`;
  });
  return [`| \`${name}${args.join('')}\` | ${cell(command.description())} |`, ...children];
}

/** The page's text with a table that matches the program. */
export function withCommands(text) {
  const silent = { out: process.stdout, err: process.stderr };
  const { program } = createProgram(silent);
  const rows = groupsOf(program).flatMap(([heading, commands]) => [
    `| **${heading}** | |`,
    ...commands.flatMap((command) => rowsOf(command)),
  ]);
  const table = ['| command | does |', '| --- | --- |', ...rows].join('\n');
  const [before, rest] = text.split(begin);
  const after = rest?.split(end)[1];
  if (after === undefined) throw new Error(`docs/cli.md lacks the lines "${begin}" and "${end}"`);
  return `${before}${begin}\n\n${table}\n\n${end}${after}`;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(page, withCommands(readFileSync(page, 'utf8')));
