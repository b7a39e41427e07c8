import { type Command, Help } from 'commander';
import { wrapped } from '../output/terminal-text.ts';

type Groups = readonly (readonly [heading: string, commands: readonly Command[]])[];

/** The commands that the overview explains, in the order in which a new user needs them. */
const firstCommands = [
  'init',
  'dev',
  'up',
  'deploy',
  'task',
  'run',
  'approvals',
  'approve',
  'status',
  'logs',
  'open',
  'kill',
  'down',
];

const footer = `"conclave help <command>" explains a command, with its options and examples.
"conclave help --all" describes all commands.
Exit codes: 0 done, 1 refused or failed, 2 wrong usage, 3 the cluster cannot be
reached, 4 states would be deleted, and --yes was not given.
The variables CONCLAVE_ADMIN, CONCLAVE_TOKEN, CONCLAVE_TLS_FINGERPRINT and
CONCLAVE_TLS_CA are the defaults of the options with these names.`;

/** Formats terms with their explanations in a second column. */
function section(heading: string, items: readonly (readonly [term: string, text: string])[], width: number): string {
  const termWidth = Math.max(...items.map(([term]) => term.length));
  const lines = items.flatMap(([term, text]) =>
    wrapped(text, width - termWidth - 4).map((line, at) => `  ${(at === 0 ? term : '').padEnd(termWidth)}  ${line}`),
  );
  return [`${heading}:`, ...lines].join('\n');
}

const described = (command: Command) => [command.name(), command.summary() || command.description()] as const;

/** The help of the program itself. Unless `isFull`, it explains the first commands and only names the others. */
function programHelp(program: Command, groups: Groups, width: number, isFull: boolean): string {
  const first = firstCommands.flatMap((name) => program.commands.filter((command) => command.name() === name));
  const names = groups.map(([heading, some]) => [heading, some.map((each) => each.name()).join(', ')] as const);
  const commands = isFull
    ? groups.map(([heading, some]) => section(heading, some.map(described), width))
    : [section('First steps', first.map(described), width), section('All commands', names, width)];
  const helper = new Help();
  const options = helper.visibleOptions(program).map((each) => [each.flags, helper.optionDescription(each)] as const);
  const head = `Usage: ${program.name()} <command> [options]\n${program.description()}`;
  return `${[head, ...commands, section('Options', options, width), footer].join('\n\n')}\n`;
}

/**
 * Registers `conclave help`, which explains a command as `--help` does. The help command of commander reads one name
 * only, and explains the group `plan` for `conclave help plan lose`. Call it last: commands that are added to the program
 * afterwards would inherit the overview as their help.
 */
export function registerHelp(program: Command, groupsOf: (program: Command) => Groups): void {
  let isFull = false;
  program
    .command('help')
    .argument('[command...]')
    .description('display help for command')
    .option('--all', 'describe all commands')
    // The names may be followed by the rest of a command line.
    .allowUnknownOption()
    .action(async (words: string[], { all }: { all?: boolean }) => {
      isFull = all === true;
      let command = program;
      for (const word of words) {
        if (command.commands.length === 0 || word.startsWith('-')) break;
        const named = command.commands.find((each) => each.name() === word);
        // The command refuses the unknown name, and suggests a similar one.
        if (named === undefined) return void (await command.parseAsync([word], { from: 'user' }));
        command = named;
      }
      command.help();
    });
  program.configureHelp({
    formatHelp: (_, { helpWidth = 80 }) => programHelp(program, groupsOf(program), helpWidth, isFull),
  });
}
