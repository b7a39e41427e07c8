import { type Command, Help } from 'commander';
import { createProgram, groupsOf } from '../../node/cli/program.ts';
import { anchorOf, blocks, code, prose, sentence, table } from './markdown.ts';

const help = new Help();

const nameOf = (command: Command): string =>
  command.parent === null ? command.name() : `${nameOf(command.parent)} ${command.name()}`;

const withSubcommands = (command: Command): Command[] => [command, ...command.commands.flatMap(withSubcommands)];

function optionsTable({ options }: Command): string {
  const rows = options
    .filter(({ hidden }) => !hidden)
    // Commander names an option's variable only while it is set, and the page must not depend on the environment.
    .map((option) => [code(option.flags), prose(help.optionDescription(option).replace(/ \(env: \w+\)$/, ''))]);
  return table(['option', 'meaning'], rows);
}

function argumentsTable({ registeredArguments }: Command): string {
  const rows = registeredArguments
    .filter(({ description }) => description !== '')
    .map((argument) => [code(argument.name()), prose(help.argumentDescription(argument))]);
  return table(['argument', 'meaning'], rows);
}

/** The explanations and examples that `--help` prints below the options. */
function notesOf(command: Command): string {
  let text = '';
  command
    .configureHelp({ formatHelp: () => '' })
    .configureOutput({ writeOut: (part) => void (text += part) })
    .outputHelp();
  const notes = text.replace(/^\n+/, '').trimEnd();
  return notes === '' ? '' : `\`\`\`text\n${notes}\n\`\`\``;
}

const sectionOf = (command: Command): string =>
  blocks(
    `### ${nameOf(command)}`,
    sentence(command.description()),
    code(`${nameOf(command)} ${command.usage()}`.trimEnd()),
    argumentsTable(command),
    optionsTable(command),
    notesOf(command),
  );

/** Every command with its arguments, options and examples, under the headings of `conclave help --all`. */
export function commandsPart(): string {
  const { program } = createProgram({ out: process.stdout, err: process.stderr });
  const groups = groupsOf(program);
  const link = (command: Command): string => `[${code(command.name())}](#${anchorOf(nameOf(command))})`;
  const overview = groups.map(([heading, commands]) => [heading, commands.map(link).join(', ')]);
  return blocks(
    table(['subject', 'commands'], overview),
    '## Options of every command',
    optionsTable(program),
    ...groups.flatMap(([heading, commands]) => [`## ${heading}`, ...commands.flatMap(withSubcommands).map(sectionOf)]),
  );
}
