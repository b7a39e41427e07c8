import { Command, CommanderError } from 'commander';
import { type Console, exitCodes, print } from './output.ts';

/** Commands of other tools. commander suggests by spelling alone, which leads to `state` and `top`. */
const hintsByCommand = new Map([
  ['start', '"conclave up 5" starts a cluster on this machine.'],
  ['stop', '"conclave drain <node>" prepares a node to be switched off. "conclave down" stops the whole cluster.'],
]);

const withSubcommands = (command: Command): Command[] => [command, ...command.commands.flatMap(withSubcommands)];

/**
 * Names a given option that takes a list, such as `--capability`: in `deploy --capability gpu trading` it takes the type
 * as well.
 */
function listOptionIn(program: Command, argv: readonly string[]): string | undefined {
  const options = withSubcommands(program).flatMap((command) => command.options);
  return argv.find((word) => options.some(({ variadic, long }) => variadic && long === word));
}

/** Adds to what commander printed about wrong usage: a hint, and an object for programs. Returns the exit code. */
export function completeUsageError(
  program: Command,
  argv: readonly string[],
  console: Console,
  { code, message }: CommanderError,
): number {
  const listOption = code === 'commander.missingArgument' ? listOptionIn(program, argv) : undefined;
  if (listOption !== undefined) {
    console.err.write(`${listOption} takes every word up to the next option: write the arguments before it.\n`);
  }
  const hint = code === 'commander.unknownCommand' ? hintsByCommand.get(program.args[0] ?? '') : undefined;
  if (hint !== undefined) console.err.write(`${hint}\n`);
  if (argv.includes('--json')) {
    // Without a command, commander prints the help, and its message is no sentence.
    const what = code === 'commander.help' ? 'a command is missing' : message.replace(/^error: /, '');
    print(console, true, { ok: false, error: { message: what } }, () => '');
  }
  return exitCodes.usage;
}

/**
 * Returns "Did you mean …?" for a mistyped name, as after a mistyped command; empty if no candidate is similar.
 * commander does not export its search for similar names, but uses it to refuse an unknown command.
 */
export function similarName(mistyped: string, candidates: Iterable<string>): string {
  const refusing = new Command()
    .helpCommand(false)
    .exitOverride()
    .configureOutput({ writeErr: () => {} });
  for (const candidate of new Set(candidates)) refusing.addCommand(new Command(candidate));
  try {
    refusing.parse(['--', mistyped], { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    return /\((Did you mean .*\?)\)$/.exec(error.message)?.[1] ?? '';
  }
  return '';
}
