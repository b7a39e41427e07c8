import { readFile, stat } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { type Command, Option } from 'commander';
import type { RebalanceJson } from '../../http/json/answers.ts';
import { fileText } from '../../lib/file-text.ts';
import type { Client } from '../client/client.ts';
import type { Session } from '../client/session.ts';
import { type DeployOptions, deploymentOf, withDeployOptions } from '../options/deploy-options.ts';
import { UsageError } from '../output/command-error.ts';
import { exitCodes, print } from '../output/output.ts';
import { type PlanJson, planText } from '../output/plan-text.ts';

/** Size limit that no plan reaches. */
const planBytesMax = 8 * 1024 * 1024;

const examples = `
Examples:
  conclave plan deploy examples/trading --count 50 --resource memory=200
  conclave plan lose node-3
  conclave plan lose --site eu
  conclave plan lose --remote-site eu-1
  conclave plan drain node-3 --json > plan.json && conclave plan apply plan.json

Exit code 1: an agent would have no place.`;

/** Registers `conclave plan`, which shows the effects of a change and can apply it. */
export function registerPlan(program: Command, session: Session): void {
  const plan = program
    .command('plan')
    .description('show what a deployment, drain, rebalance or failure would do, without changing anything')
    .addHelpText('after', examples);
  const ask = async (client: Client, json: boolean | undefined, body: object): Promise<void> => {
    const answer = await client.post<PlanJson>('/plan', body);
    print(session.console, json, answer, () => planText(answer));
    if (answer.unplaced.length > 0) session.exitCode = exitCodes.failed;
  };
  withDeployOptions(plan.command('deploy'))
    .description('show where new agents would be placed')
    .addHelpText('after', '\nExample:\n  conclave plan deploy trading --count 50 --spread')
    .action((argument: string, options: DeployOptions) =>
      session.withClient(async (client, { json }) =>
        ask(client, json, { kind: 'deploy', deploy: await deploymentOf(argument, options) }),
      ),
    );
  plan
    .command('drain')
    .argument('<node>', 'name, id or end of an id')
    .description('show where the agents of a node would move')
    .addHelpText('after', '\nExample:\n  conclave plan drain node-3')
    .action((node: string) => session.withClient((client, { json }) => ask(client, json, { kind: 'drain', node })));
  plan
    .command('lose')
    .argument('[node...]', 'nodes that fail at the same time')
    .option('--site <site...>', 'all nodes of this site')
    .option('--remote-site <site>', 'a remote site with its agents, in place of nodes')
    .description('show what the loss of nodes would do to agents and the majority')
    .addHelpText('after', '\nExamples:\n  conclave plan lose node-3 node-4\n  conclave plan lose --site eu')
    .action((nodes: string[], { site: sites = [], remoteSite }: { site?: string[]; remoteSite?: string }) =>
      session.withClient(async (client, { json }) => {
        if (remoteSite !== undefined && nodes.length + sites.length > 0)
          throw new UsageError('--remote-site is planned alone: leave nodes and --site out. No request was sent.');
        if (remoteSite === undefined && nodes.length + sites.length === 0)
          throw new UsageError('Name the nodes: conclave plan lose <node>. No request was sent.');
        await ask(client, json, { kind: 'lose', nodes, sites, ...(remoteSite && { remote_site: remoteSite }) });
      }),
    );
  plan
    .command('rebalance')
    .description('show which agents a rebalance would move')
    .action(() => session.withClient((client, { json }) => ask(client, json, { kind: 'rebalance' })));
  registerApply(plan, session);
}

interface Applied {
  kind: PlanJson['request']['kind'];
  moves: number;
  agents: { id: string; host_name: string | null; reason: string }[];
}

function registerApply(plan: Command, session: Session): void {
  plan
    .command('apply')
    .argument('<file>', 'output of "conclave plan … --json"; - for standard input')
    .description('carry out a plan, unless the cluster has changed since then')
    .addHelpText('after', '\nExample:\n  conclave plan rebalance --json > plan.json && conclave plan apply plan.json')
    .action((file: string) =>
      session.withClient(async (client, { json }) => {
        const { version, request, moves } = await readPlan(file);
        const steps = moves.map(({ agent, to }) => ({ agent, to }));
        const answer = await client.post<Applied>('/plan/apply', { version, request, moves: steps });
        print(session.console, json, answer, () => appliedText(answer));
      }),
    );
}

function appliedText({ kind, moves, agents }: Applied): string {
  if (kind === 'deploy')
    return agents.map(({ id, host_name: host, reason }) => `${id} on ${host ?? `no node yet: ${reason}`}`).join('\n');
  const what = kind === 'drain' ? 'The drain has begun' : 'The moves have begun';
  return `${what}: ${moves} ${moves === 1 ? 'agent moves' : 'agents move'} as planned. "conclave agents" shows the progress.`;
}

/** Reads a plan from a file. Throws `UsageError` when the file contains none. */
async function readPlan(file: string): Promise<Pick<PlanJson, 'version' | 'request' | 'moves'>> {
  const wrong = (problem: string): UsageError =>
    new UsageError(`${file} ${problem}. Nothing was changed. Make one: conclave plan drain node-3 --json > plan.json`);
  let plan: Partial<PlanJson> | null;
  try {
    if (file !== '-' && (await stat(file)).size > planBytesMax) throw wrong('is too large for a plan');
    const text = fileText(file === '-' ? await buffer(process.stdin) : await readFile(file));
    if (text.trim() === '') throw wrong('is empty');
    plan = JSON.parse(text) as Partial<PlanJson> | null;
  } catch (error) {
    throw error instanceof UsageError ? error : wrong(`cannot be read (${(error as Error).message})`);
  }
  const { version, request, moves } = plan ?? {};
  if (version === undefined || request === undefined || !Array.isArray(moves)) throw wrong('has no plan in it');
  return { version, request, moves };
}

interface RebalanceOptions {
  now?: boolean;
  suspend?: boolean;
  resume?: boolean;
}

const path = '/rebalance';
const pollMs = 100;
const pollsMax = 20;

/**
 * Registers `conclave rebalance`, which shows how evenly agents are spread, and sets whether the cluster may move them.
 */
export function registerRebalance(program: Command, session: Session): void {
  program
    .command('rebalance')
    .description('show how evenly the nodes are used, and control rebalancing')
    .addOption(new Option('--status', 'show the present state (default)').conflicts(['now', 'suspend', 'resume']))
    .addOption(new Option('--now', 'begin at once').conflicts(['suspend', 'resume']))
    .addOption(
      new Option('--suspend', 'stop automatic rebalancing; moves that have begun are completed').conflicts('resume'),
    )
    .option('--resume', 'resume automatic rebalancing')
    .addHelpText(
      'after',
      '\nExamples:\n  conclave rebalance\n  conclave rebalance --now\n  conclave rebalance --suspend',
    )
    .action(({ now, suspend, resume }: RebalanceOptions) =>
      session.withClient(async (client, { json }) => {
        let answer: RebalanceJson;
        if (now) answer = await client.post<RebalanceJson>(path, {});
        else if (suspend || resume) answer = await client.put<RebalanceJson>(path, { suspended: suspend === true });
        else answer = await client.get<RebalanceJson>(path);
        for (let polls = 0; answer.phase === 'due' && polls < pollsMax; polls++) {
          await delay(pollMs);
          answer = await client.get<RebalanceJson>(path);
        }
        print(session.console, json, answer, () => `Rebalancing: ${answer.text}.`);
      }),
    );
}
