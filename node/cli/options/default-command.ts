import type { Command } from 'commander';
import { similarName } from '../output/wrong-usage.ts';

/**
 * Adds the subcommand that runs when none is named. commander would take a mistyped subcommand for an argument of this
 * one, and complain of too many arguments.
 */
export function defaultCommand(parent: Command, name: string): Command {
  return parent
    .command(name, { isDefault: true })
    .allowExcessArguments()
    .hook('preAction', (command) => {
      const [word] = command.args;
      if (word === undefined) return;
      const names = parent.commands.map((one) => one.name());
      const similar = similarName(word, names);
      command.error(`error: unknown command '${word}'${similar === '' ? '' : `\n(${similar})`}`);
    });
}
