import type { FleetNode } from '../../../docker/fleet.ts';
import type { Status, StatusNode } from '../local-cluster/bring-up.ts';
import { colors, tableOf } from './output.ts';
import { namesText } from './program-text.ts';

/** Returns the end of a peer id, because all ids begin alike. */
export function shortId(id: string): string {
  return id.slice(-8);
}

/** Returns the role of a node in consensus. */
export function roleOf(node: Pick<StatusNode, 'leader' | 'voter'>): 'leader' | 'voter' | 'learner' {
  if (node.leader) return 'leader';
  return node.voter ? 'voter' : 'learner';
}

/** Formats the members of a cluster as a table, sorted by name. */
export function clusterTable(status: Status): string {
  const rows = inOrder(status.nodes.filter(({ membership }) => membership !== 'left')).map((node) => {
    const role = roleOf(node);
    return [
      node.name,
      shortId(node.id),
      role === 'leader' ? colors.green(role) : role,
      node.status === 'active' ? node.status : colors.yellow(node.status),
      String(node.agents),
      node.admin,
    ];
  });
  return tableOf(['node', 'id', 'role', 'status', 'agents', 'admin address'], rows);
}

function inOrder(nodes: readonly StatusNode[]): StatusNode[] {
  return [...nodes].sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
}

/** Warns of nodes whose API other machines may reach without TLS; no line if there are none. */
export function plainApiLines(nodes: readonly Pick<StatusNode, 'name' | 'membership' | 'plain_api'>[]): string[] {
  const names = nodes.filter((node) => node.plain_api && node.membership === 'alive').map(({ name }) => name);
  if (names.length === 0) return [];
  return [
    `Warning: the API of ${namesText(names)} is open to the network without HTTPS, so tokens ` +
      'travel in clear text. Use "conclave up --https --rolling", or remove CONCLAVE_UNSAFE_PLAIN_HTTP from a node.',
  ];
}

/** Returns the text below the table: the leader, an address, and commands to try. */
export function afterUp(status: Status, nodes: readonly FleetNode[], name: string): string {
  const leader = status.leader?.name ?? 'nobody';
  const admin = nodes[0]?.admin ?? '';
  const option = name === 'conclave' ? '' : ` --name ${name}`;
  return [
    `${colors.bold(leader)} leads. Every node answers; the first is at ${colors.cyan(admin)}`,
    '',
    'Try next:',
    `  npx conclave deploy trading --count 5${option}`,
    `  npx conclave task trading-1 '{"symbol":"MSFT","price":39.81}'${option}`,
    `  npx conclave kill ${leader}${option}`,
    ...(nodes[0]?.joinAddress === undefined ? [] : [`  npx conclave invite${option}`]),
  ].join('\n');
}

/** Returns the text after a join: the node, and how to use the cluster from this host. */
export function afterJoin(node: FleetNode, name: string): string {
  const option = name === 'conclave' ? '' : ` --name ${name}`;
  return [
    `${node.name} is a member. It answers at ${node.admin}`,
    '',
    'Try next, with a token that "conclave token" prints where the cluster was started:',
    `  npx conclave status --token <token>${option}`,
    `  npx conclave logs ${node.name}${option}`,
  ].join('\n');
}
