import { Argument, type Command } from 'commander';
import type { TimeoutsJson } from '../../../http/routes/timeout-routes.ts';
import type { Session } from '../../client/session.ts';
import { print } from '../../output/output.ts';

const uses: Record<TimeoutsJson['profile'], string> = {
  lan: 'nodes in one data centre (the default)',
  wan: 'nodes in several regions, with round trips of up to 300 ms',
  busy: 'machines whose processors or disks are overloaded',
};

const help = `
Profiles:
${Object.entries(uses)
  .map(([name, use]) => `  ${name.padEnd(6)}${use}`)
  .join('\n')}

Examples:
  conclave timeouts
  conclave timeouts wan`;

const seconds = (ms: number): string => `${ms / 1_000} s`;

function textOf(timeouts: TimeoutsJson): string {
  const { profile, patience } = timeouts;
  return [
    `The timeout profile is "${profile}".`,
    `A silent leader is replaced after ${timeouts.election_min_ms / 1_000} to ${seconds(timeouts.election_max_ms)}, ` +
      `and a silent host loses its agents after ${seconds(timeouts.host_silent_ms)} at the latest.`,
    ...(patience > 1
      ? [
          `The leader runs late or shares its machine with many nodes, so replacing it takes ${patience} times as long at present.`,
        ]
      : []),
  ].join('\n');
}

/** Registers `conclave timeouts`, which shows and changes the timeout profile. */
export function registerTimeouts(program: Command, session: Session): void {
  program
    .command('timeouts')
    .addArgument(new Argument('[profile]', 'the new profile').choices(Object.keys(uses)))
    .description('show or change the timeouts of elections and failure detection')
    .addHelpText('after', help)
    .action((profile: string | undefined) =>
      session.withClient(async (client, { json }) => {
        const timeouts = await (profile === undefined
          ? client.get<TimeoutsJson>('/timeouts')
          : client.put<TimeoutsJson>('/timeouts', { profile }));
        print(session.console, json, timeouts, () => textOf(timeouts));
      }),
    );
}
