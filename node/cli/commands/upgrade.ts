import { setTimeout as delay } from 'node:timers/promises';
import { type Command, Option } from 'commander';
import { deployFlows } from '../../features/flows/cli/deploy-flows.ts';
import { type FlowFolder, flowFolderOf } from '../../features/flows/cli/flow-folder.ts';
import { atOption, upgradeAt } from '../../features/sites/cli/directives.ts';
import type { AnswerOf } from '../../http/json/route-types.ts';
import { partOf } from '../client/agent-path.ts';
import type { Client } from '../client/client.ts';
import type { Session } from '../client/session.ts';
import { whole } from '../options/values.ts';
import { CommandRefused, UsageError } from '../output/command-error.ts';
import { colors, print, tableOf } from '../output/output.ts';
import { codeBody, type Module, noteAgentFile, readModule, typeOf } from '../packaging/bundle.ts';
import { uploadLargeCode } from '../packaging/large-code.ts';

export type TypeJson = AnswerOf<'GET /api/v1/cluster/types/:type'>;

interface UpgradeOptions {
  wait?: boolean;
  cancel?: boolean;
  rollback?: boolean;
  maxFailures?: number;
  settleMs?: number;
  at?: string;
}

const pollMs = 200;
const pathOf = (type: string, rest = ''): string => `/types/${partOf(type)}${rest}`;

/** Registers `conclave upgrade`, `type` and `types`, for versions of agents' code. */
export function registerUpgrade(program: Command, session: Session): void {
  program
    .command('upgrade')
    .argument('<folder-or-type>', 'a folder with the new code; with --cancel or --rollback the type is enough')
    .description('roll out new code to the agents of a type, one after the other')
    .option('--wait', 'wait until the rollout ends, and print the progress; exit code 1 if it is rolled back')
    .option('--cancel', 'roll back a rollout that is in progress')
    .option('--rollback', 'return to the previous version')
    .addOption(new Option('--previous', 'the same as --rollback').implies({ rollback: true }))
    .addOption(new Option(...atOption).conflicts(['wait', 'cancel', 'rollback', 'previous']))
    .option(
      '--max-failures <n>',
      'failures of an agent that are tolerated while it is watched (default: 2)',
      whole(0, 100),
    )
    .option(
      '--settle-ms <ms>',
      'time that each agent has to run well before the next one (default: 10000)',
      whole(1, 3_600_000),
    )
    .addHelpText(
      'after',
      '\nExamples:\n  conclave upgrade examples/trading --wait\n  conclave upgrade trading --cancel\n  conclave upgrade trading --rollback --settle-ms 2000',
    )
    .action((argument: string, options: UpgradeOptions) =>
      session.withClient(async (client, { json }) => {
        const tell = (text: string): void => void session.console.err.write(`${text}\n`);
        const hasNewCode = !options.cancel && !options.rollback;
        if (hasNewCode) noteAgentFile(argument, session.console);
        const flows = hasNewCode ? await flowFolderOf(argument) : undefined;
        if (flows !== undefined) return upgradeFlows(session, client, flows, options);
        if (options.at !== undefined) {
          const module = await readModule(argument);
          return upgradeAt(session, client, options.at, module.type, { ...codeBody(module), ...watchBody(options) });
        }
        const begun = await begin(client, argument, options);
        const answer = options.wait ? await untilOver(client, begun, options.cancel === true, tell) : begun;
        print(session.console, json, answer, () => typeText(answer));
      }),
    );
  program
    .command('type')
    .argument('<type>')
    .description('show the versions of a type, and the progress of a rollout')
    .action((type: string) =>
      session.withClient(async (client, { json }) => {
        const answer = await client.get<TypeJson>(`${pathOf(type)}?consistency=leader`);
        print(session.console, json, answer, () => typeText(answer));
      }),
    );
  program
    .command('types')
    .description('list the types of agents')
    .action(() =>
      session.withClient(async (client, { json }) => {
        const answer = await client.get<{ types: TypeJson[] }>('/types');
        print(session.console, json, answer, () => typesTable(answer.types));
      }),
    );
}

const watchBody = ({ maxFailures, settleMs }: UpgradeOptions) => ({
  ...(maxFailures !== undefined && { max_failures: maxFailures }),
  ...(settleMs !== undefined && { settle_ms: settleMs }),
});

/** Always waits, since the agents of flows need no time to settle. */
async function upgradeFlows(session: Session, client: Client, flows: FlowFolder, options: UpgradeOptions) {
  if ((options.at ?? options.maxFailures ?? options.settleMs) !== undefined) {
    throw new UsageError('--at, --max-failures and --settle-ms are not possible for flows. Nothing was changed.');
  }
  // Only "deploy" creates a type.
  await client.get(`${pathOf(typeOf(flows.folder))}?consistency=leader`);
  await deployFlows(session, client, flows);
}

async function begin(client: Client, argument: string, options: UpgradeOptions): Promise<TypeJson> {
  const { cancel, rollback } = options;
  if (cancel && rollback) throw new UsageError('Give --cancel or --rollback, not both. Nothing was changed.');
  // A cancellation does not read the folder, whose code may be broken by now.
  if (cancel) return client.delete<TypeJson>(pathOf(typeOf(argument), '/upgrade'));
  const module = rollback ? { type: typeOf(argument), source: undefined } : await readModule(argument);
  const { type, source, container } = module as Module;
  const isCode = source !== undefined || container !== undefined;
  if (!isCode && !rollback) {
    throw new UsageError(
      `Name the folder with the new code of ${type}: conclave upgrade <folder>. Nothing was changed.`,
    );
  }
  await uploadLargeCode(client, module);
  const code = codeBody(module);
  return client.post<TypeJson>(pathOf(type, '/upgrade'), {
    ...(rollback ? { previous: true } : code),
    ...watchBody(options),
  });
}

/**
 * Waits for the end of the rollout, and prints its progress. Throws `CommandRefused` when it was rolled back without a
 * request, or has ended without an agent.
 */
export async function untilOver(
  client: Client,
  first: TypeJson,
  isCancelled: boolean,
  tell: (text: string) => void,
): Promise<TypeJson> {
  const since = first.rollout?.since;
  let answer = first;
  let lastText = '';
  while (answer.rollout !== null && answer.rollout.since === since) {
    const text = rolloutText(answer);
    if (text !== lastText) tell(text);
    lastText = text;
    await delay(pollMs);
    answer = await client.get<TypeJson>(`${pathOf(answer.type)}?consistency=leader`);
  }
  const end = answer.rollout_end;
  if (!isCancelled && end !== null && end.since === since && end.outcome === 'rolledBack') {
    const stays = end.stays.length === 0 ? '' : ` ${end.stays.map(({ agent }) => agent).join(', ')} could not go back.`;
    throw new CommandRefused(
      `Version ${end.to} of ${answer.type} was rolled back: ${end.failed_agent ?? 'it'}: ${end.reason}.${stays} ` +
        'The agents continue with the previous version. Correct the code and upgrade again.',
    );
  }
  if (end !== null && end.since === since && end.left.length > 0) {
    const left = end.left.map(({ agent, reason }) => `${agent} (${reason})`).join(', ');
    throw new CommandRefused(
      `The rollout of version ${end.to} of ${answer.type} has ended without ${left}. All other agents are done. ` +
        `See "conclave type ${answer.type}", correct the cause, and upgrade again.`,
    );
  }
  return answer;
}

function rolloutText({ type, rollout }: TypeJson): string {
  if (rollout === null) return '';
  const counts = Object.entries(rollout.counts).map(([progress, count]) => `${count} ${progress.replace('_', ' ')}`);
  const way = rollout.phase === 'forward' ? 'is rolled out' : `is rolled back (${rollout.reason})`;
  return `version ${rollout.to} of ${type} ${way}: ${counts.join(', ')}`;
}

function typesTable(types: readonly TypeJson[]): string {
  if (types.length === 0) return 'No types yet: conclave deploy trading';
  const rows = types.map(({ type, runtime, version, versions, rollout }) => [
    type,
    runtime,
    String(version),
    versions.map((each) => `${each.agents} on ${each.version}`).join(', '),
    rollout === null ? '-' : colors.yellow(`version ${rollout.to}, ${rollout.phase}`),
  ]);
  return tableOf(['type', 'runtime', 'version', 'agents', 'rollout'], rows);
}

/** Describes a type, and the progress of each agent that does not run the new version yet. */
function typeText(type: TypeJson): string {
  const { rollout, rollout_end: end } = type;
  const lines = [typesTable([type])];
  if (rollout !== null) {
    lines.push(rolloutText(type));
    for (const { agent, version, progress, reason } of rollout.agents) {
      lines.push(
        `  ${agent} (version ${version}): ${progress.replace('_', ' ')}${reason === null ? '' : `: ${reason}`}`,
      );
    }
  } else if (end !== null) {
    const because = end.failed_agent === null ? '' : ` because of ${end.failed_agent}`;
    const how = end.outcome === 'complete' ? 'was rolled out' : `was rolled back${because}: ${end.reason}`;
    lines.push(`version ${end.to} ${how}`);
    for (const { agent, reason } of end.stays) lines.push(`  ${agent} stays on version ${end.to}: ${reason}`);
    for (const { agent, reason } of end.left) lines.push(`  the rollout ended without ${agent}: ${reason}`);
  }
  return lines.join('\n');
}
