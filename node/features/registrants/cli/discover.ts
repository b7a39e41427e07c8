import { localEngineSocket } from '../../../../docker/agent-programs.ts';
import { FleetError } from '../../../../docker/fleet.ts';
import { partOf } from '../../../cli/client/agent-path.ts';
import type { Client } from '../../../cli/client/client.ts';
import { loadBundle } from '../../../cli/commands/load-bundle.ts';
import type { StatusJson } from '../../../cli/commands/status.ts';
import { type Console, exitCodes, print, tableOf } from '../../../cli/output/output.ts';
import { printable } from '../../../cli/output/terminal-text.ts';
import type { DiscoveryView, FoundProgram } from '../discovery.ts';
import { amountsText } from './containers-text.ts';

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
export async function discover(client: Client, place: string, console: Console, json?: boolean): Promise<number> {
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
