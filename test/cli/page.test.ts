import type { Command } from 'commander';
import { expect, it } from 'vitest';
import { createProgram, groupsOf } from '../../node/cli/program.ts';

it('each command except "help" itself is under one heading of "conclave help"', () => {
  const { program } = createProgram({ out: process.stdout, err: process.stderr });
  const commands = program.commands.map((command) => command.name());
  expect([...groupsOf(program).flatMap(([, some]) => some.map((command) => command.name())), 'help'].sort()).toEqual(
    commands.sort(),
  );
});

it('the help of every command fits into 80 columns, except for commands to copy', () => {
  const { program } = createProgram({ out: process.stdout, err: process.stderr });
  const withSubcommands = (command: Command): Command[] => [command, ...command.commands.flatMap(withSubcommands)];
  const long = withSubcommands(program).flatMap((command) => {
    let text = '';
    command.configureOutput({ writeOut: (part) => void (text += part), getOutHelpWidth: () => 80 }).outputHelp();
    return text.split('\n').filter((line) => line.length > 80 && !/^ {2}(conclave|curl) (?!.* {2})/.test(line));
  });
  expect(long).toEqual([]);
});
