import type { Command } from 'commander';
import { localEngineSocket } from '../../../docker/agent-programs.ts';
import { FleetError } from '../../../docker/fleet.ts';
import { partOf } from '../../cli/client/agent-path.ts';
import type { Client } from '../../cli/client/client.ts';
import type { Session } from '../../cli/client/session.ts';
import { loadBundle } from '../../cli/commands/load-bundle.ts';
import type { StatusJson } from '../../cli/commands/status.ts';
import { bytesText, type Console, exitCodes, print, tableOf } from '../../cli/output/output.ts';
import { printable, printableJson } from '../../cli/output/terminal-text.ts';
import type { DiscoveryView, FoundProgram } from './discovery.ts';
import type { RegistrantAnswer } from './http.ts';

/** Resources or a load in one line. */
function amountsText(amounts: Readonly<Record<string, number>>): string {
  const textOf = ([name, amount]: [string, number]): string => {
    if (name === 'cpu_count') return `${amount} CPU`;
    return name === 'memory_limit' ? bytesText(amount) : `${name}=${amount}`;
  };
  return Object.entries(amounts).map(textOf).join(', ');
}

/** The reasons stand below the table, since each is a whole sentence with an address. */
function containersTable(containers: readonly RegistrantAnswer[]): string {
  if (containers.length === 0) return 'No container is registered. "conclave api registrants" says how one does that.';
  const rows = containers.map(({ id, state, url, capabilities, resources, score, agents }) =>
    [id, state, url, capabilities.join(', '), amountsText(resources), `${score ?? ''}`, `${agents.length}`].map(
      printable,
    ),
  );
  const table = tableOf(['CONTAINER', 'STATE', 'ADDRESS', 'CAPABILITIES', 'RESOURCES', 'SCORE', 'AGENTS'], rows);
  const reasons = containers.flatMap(({ id, state, reason }) =>
    reason === null ? [] : [printable(`${id} is ${state}: ${reason}`)],
  );
  return [table, ...reasons].join('\n');
}

function containerText(container: RegistrantAnswer): string {
  const { id, state, reason, source, owner, heartbeat_age_ms: ageMs, metadata } = container;
  const heartbeat = ageMs === null ? '' : `, last heartbeat ${(ageMs / 1_000).toFixed(1)} s ago`;
  const fields = {
    name: container.name,
    address: `${container.url} (protocol ${container.protocol})`,
    source: source === 'registered' ? `registered with the token "${owner}"` : source,
    'reached by': container.via.join(', '),
    lease: `${container.lease_ms / 1_000} s${heartbeat}`,
    capabilities: container.capabilities.join(', '),
    resources: amountsText(container.resources),
    score: `${container.score ?? ''}`,
    load: amountsText(container.load ?? {}),
    agents: container.agents.join(', '),
    metadata: Object.keys(metadata).length === 0 ? '' : printableJson(metadata),
  };
  const lines = Object.entries(fields).map(([title, value]) => `  ${title.padEnd(14)}${value || '-'}`);
  return [`${id} is ${state}${reason === null ? '' : `: ${reason}`}`, ...lines].map(printable).join('\n');
}

/** What runs in one place of one machine. `node` is null if the command has asked the user's engine itself. */
interface Survey {
  node: string | null;
  problem: string | null;
  found: readonly FoundProgram[];
}

function surveyOf(node: string | null, place: string, { places, found }: DiscoveryView): Survey {
  return {
    node,
    problem: places.find(({ name }) => name === place)?.problem ?? null,
    found: found.filter(({ networks }) => Object.hasOwn(networks, place)),
  };
}

/** Asks one node of each machine that looks in the place: the nodes of a machine share its engine. */
async function askNodes(client: Client, nodes: StatusJson['nodes'], place: string): Promise<Survey[]> {
  const looking = nodes.filter((node) => node.status === 'active' && node.capabilities.includes(`discovery:${place}`));
  const byMachine = new Map(looking.toReversed().map((node) => [`${node.site}/${node.machine}`, node]));
  const ask = async ({ id, name }: StatusJson['nodes'][number]): Promise<Survey> =>
    surveyOf(name, place, await client.get<DiscoveryView>(`/proxy/nodes/${partOf(id)}/api/v1/cluster/discovery`));
  return Promise.all([...byMachine.values()].map(ask));
}

async function askEngine(network: string): Promise<Survey> {
  const { survey } = await loadBundle<{ survey(socket: string, network: string): Promise<DiscoveryView> }>(
    'survey.mjs',
  );
  return surveyOf(null, network, await survey(await localEngineSocket('--discover'), network));
}

function surveyText({ node, problem, found }: Survey, place: string): string {
  const where = printable(`${place}, as ${node ?? "this machine's Docker engine"} sees it`);
  const trouble = problem === null ? [] : [`${where}: ${printable(problem)}`];
  if (found.length === 0) return trouble[0] ?? `${where}: nothing was found`;
  const rows = found.map(({ name, usable, url, capabilities, resources: { cpu_count, memory_limit }, score }) => {
    const size = amountsText({ ...(cpu_count && { cpu_count }), ...(memory_limit && { memory_limit }) });
    return [name, usable ? 'yes' : 'no', url ?? '', capabilities.join(', '), size, url ? `${score}` : ''].map(
      printable,
    );
  });
  const table = tableOf(['CONTAINER', 'USABLE', 'ADDRESS', 'CAPABILITIES', 'RESOURCES', 'SCORE'], rows);
  const reasons = found.flatMap(({ name, reason }) => (reason === null ? [] : [printable(`${name}: ${reason}`)]));
  return [trouble[0] ?? `${where}:`, table, ...reasons].join('\n');
}

/** `conclave containers --discover`: what runs on a Docker network or in a subnet, and whether it can run agents. Returns the exit code. */
async function discover(client: Client, place: string, console: Console, json?: boolean): Promise<number> {
  const { nodes } = await client.get<Pick<StatusJson, 'nodes'>>('/nodes');
  const ofNodes = await askNodes(client, nodes, place);
  const isWatched = ofNodes.length > 0;
  if (!isWatched && place.includes('/')) {
    const advice =
      'Only nodes with a subnet in CONCLAVE_DISCOVERY_SCAN scan it; "conclave nodes --json" has their capabilities';
    throw new FleetError(`No running node scans ${printable(place)}. Nothing was scanned. ${advice}.`);
  }
  const surveys = isWatched ? ofNodes : [await askEngine(place)];
  const advice =
    `No node watches this network, so the cluster uses none of these. New nodes do that with ` +
    `"conclave up <count> --discover ${printable(place)}"; one is enough.`;
  const needsAdvice = !isWatched && surveys.some(({ found }) => found.length > 0);
  print(console, json, { place, watched: isWatched, surveys }, () =>
    [...surveys.map((one) => surveyText(one, place)), ...(needsAdvice ? [advice] : [])].join('\n\n'),
  );
  return surveys.every(({ problem }) => problem !== null) ? exitCodes.failed : exitCodes.ok;
}

const examples = `
Discovery adds the capability gpu_compute for a GPU, high_memory for a memory
limit above 8 GiB, and storage for a mount at /data.

Examples:
  conclave containers
  conclave containers worker-1 --json
  conclave containers --discover trading-network
  conclave containers remove worker-1`;

const pathOf = (container: string): string => `/registrants/${partOf(container)}`;

/** Registers `conclave containers`. */
export function registerContainers(program: Command, session: Session): void {
  const { console } = session;
  const containers = program
    .command('containers')
    .argument('[container]', 'name or id')
    .description('list the containers that work for the cluster, or show one')
    .option('--discover <network>', 'show what runs on a Docker network or in a scanned subnet, and what is usable')
    .addHelpText('after', examples)
    .action((container: string | undefined, options: { discover?: string }) =>
      session.withClient(async (client, { json }) => {
        if (options.discover !== undefined) {
          session.exitCode = await discover(client, options.discover, console, json);
          return;
        }
        if (container !== undefined) {
          const one = await client.get<RegistrantAnswer>(pathOf(container));
          return print(console, json, one, () => containerText(one));
        }
        const answer = await client.get<{ registrants: RegistrantAnswer[] }>('/registrants');
        print(console, json, answer, () => containersTable(answer.registrants));
      }),
    );
  containers
    .command('remove')
    .argument('<container>', 'name or id')
    .description('deregister a container; its agents are recovered elsewhere')
    .action((container: string) =>
      session.withClient(async (client, { json }) => {
        const { id } = await client.get<RegistrantAnswer>(pathOf(container));
        const answer = await client.delete<{ registrant: string }>(pathOf(id));
        const text = `${id} is removed. It can register again until its token is revoked ("conclave tokens").`;
        print(console, json, answer, () => text);
      }),
    );
}
