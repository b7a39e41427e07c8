import { greet, reachMembers } from '../client/greeting.ts';
import { CallRefused } from '../output/command-error.ts';
import { confinementOf } from '../output/confinement-text.ts';
import { plural } from '../output/output.ts';
import {
  clientOf,
  commandOf,
  failed,
  type NodeJson,
  ok,
  type Phase,
  settled,
  skipped,
  someOf,
  type Trial,
  type Verdict,
  warning,
} from './phase.ts';

/** Number of members whose advertised addresses are tried. */
const membersReachedMax = 16;
const pageItems = 1_000;
/** Time in which a passing suspicion or an election ends. */
const settleMs = 3_000;

/** Reads the nodes that have not left. Pages keep each answer small enough for the leader to forward it. */
export async function readNodes(trial: Trial): Promise<NodeJson[]> {
  const nodes: NodeJson[] = [];
  for (let after = ''; ;) {
    const path = `/nodes?limit=${pageItems}${after}`;
    const page = await clientOf(trial).get<{ nodes: NodeJson[]; next?: string | null }>(path);
    nodes.push(...page.nodes.filter(({ status }) => status !== 'left'));
    if (!page.next) return nodes;
    after = `&after=${encodeURIComponent(page.next)}`;
  }
}

const isDown = ({ status }: NodeJson): boolean => status !== 'active' && status !== 'draining';

const briefly = ({ withinMs, signal }: Trial) => ({ withinMs: Math.min(withinMs, settleMs), signal });

/** Finds addresses at which a node answers that is no member, or a member of another cluster. */
async function strangers(trial: Trial): Promise<string[]> {
  const ids = new Set(trial.nodes.map(({ id }) => id));
  const greetings = await Promise.all(clientOf(trial).addresses.map((one) => greet(one).catch(() => undefined)));
  return greetings.flatMap((greeting) => (greeting && !ids.has(greeting.node) ? greeting.address : []));
}

function downVerdict(trial: Trial, down: readonly NodeJson[]): Verdict {
  const texts = down.map(({ name, status, exit }) => `${name} is ${status}${exit ? ` (${exit.reason})` : ''}`);
  const start = trial.fleet === undefined ? 'Start the nodes that are down' : 'Start the nodes as "runtime" says';
  return failed(
    `${trial.nodes.length - down.length} of ${plural(trial.nodes.length, 'member')} up: ${someOf(texts)}`,
    `${start}. If a node runs, read its log, and check that the others reach it at ${down[0]?.addresses[0] ?? 'its address'}.`,
  );
}

/** Checks that all addresses lead to one cluster, whose members are up, have different names and can be reached. */
export const members: Phase = {
  name: 'members',
  isVital: true,
  advice: () => 'Read the log of the node. If it has not joined, check CONCLAVE_JOIN and the network key.',
  async run(trial) {
    const nodes = await settled(
      () => readNodes(trial),
      (all) => all.length > 0 && !all.some(isDown),
      briefly(trial),
    );
    trial.nodes = nodes;
    const outside = await strangers(trial);
    if (outside.length > 0) {
      const advice =
        'Give the addresses of one cluster only. If these are, check CONCLAVE_JOIN, CONCLAVE_EXPECT and the network key there.';
      return { ...failed(`no member of this cluster answers at ${someOf(outside)}`, advice), isFatal: true };
    }
    const tried = nodes.filter((node) => !isDown(node)).slice(0, membersReachedMax);
    const reached = await reachMembers(clientOf(trial).addresses, tried, trial.signal);
    trial.entries = [...reached.values()].map(({ address }) => address);
    const down = nodes.filter(isDown);
    if (down.length > 0) return downVerdict(trial, down);
    const up = `${nodes.length} of ${plural(nodes.length, 'member')} up`;
    const byName = Map.groupBy(nodes, ({ name }) => name);
    const twice = [...byName].flatMap(([name, same]) => (same.length > 1 ? name : []));
    if (twice.length > 0)
      return warning(`${up}; several are called ${someOf(twice)}`, 'Give each node its own CONCLAVE_NAME.');
    const hidden = tried.filter(({ id }) => !reached.has(id)).map(({ name, admin }) => `${name} at ${admin}`);
    if (hidden.length > 0) {
      const advice =
        'If clients here are to use these nodes, set CONCLAVE_ADMIN_URL of each to an address that works. A node with a certificate of its own needs --tls-fingerprint.';
      return warning(`${up}; not reached from here: ${someOf(hidden)}`, advice);
    }
    const drained = nodes.filter(({ status }) => status === 'draining').map(({ name }) => name);
    return ok(drained.length === 0 ? up : `${up}; drained: ${someOf(drained)}`);
  },
};

const majorityOf = (voters: number): number => Math.floor(voters / 2) + 1;

function withoutLeader(trial: Trial): Verdict {
  const voters = trial.nodes.filter(({ voter }) => voter);
  const down = voters.filter(isDown).map(({ name }) => name);
  const [up, needed] = [voters.length - down.length, majorityOf(voters.length)];
  const advice =
    up < needed
      ? `Bring back ${needed - up} of ${someOf(down)}: the cluster then continues by itself. If their disks are lost for good, see "conclave recover --help".`
      : 'Check the network between the voters, and whether their machines or disks are overloaded.';
  const text = `no leader: ${up} of ${plural(voters.length, 'voter')} up, and a majority is ${needed}`;
  return { ...failed(text, advice), isFatal: true, isUnreachable: true };
}

/** Checks that a majority confirms a leader, and that every node within reach follows it. */
export const leader: Phase = {
  name: 'leader',
  isVital: true,
  advice: (trial) => `${commandOf(trial, 'events --level warn')} shows what the nodes have seen.`,
  async run(trial) {
    try {
      await clientOf(trial).get('/nodes?limit=1&consistency=linearizable');
    } catch (error) {
      if (error instanceof CallRefused && error.status >= 503) return withoutLeader(trial);
      throw error;
    }
    const look = async () => {
      const nodes = await readNodes(trial);
      const leading = nodes.find((node) => node.leader);
      const greetings = await Promise.all(trial.entries.map((address) => greet(address, trial.signal)));
      const astray = greetings.filter(({ leader: id, isReady }) => !isReady || id !== leading?.id);
      return { nodes, leading, astray: astray.map(({ address }) => address) };
    };
    const { nodes, leading, astray } = await settled(look, (seen) => seen.astray.length === 0, briefly(trial));
    trial.nodes = nodes;
    if (leading === undefined) return withoutLeader(trial);
    if (astray.length > 0) {
      const text = `${leading.name} leads, but is not followed at ${someOf(astray)}`;
      return failed(text, `Check the network between ${leading.name} and these nodes.`);
    }
    const voters = nodes.filter(({ voter }) => voter);
    const up = voters.filter((node) => !isDown(node)).length;
    const spare = up - majorityOf(voters.length);
    const text = `${leading.name} leads with ${up} of ${plural(voters.length, 'voter')}`;
    if (spare > 0) return ok(`${text}, of which ${spare} may fail`);
    return warning(`${text}, of which none may fail`, 'Keep at least 3 nodes up to survive the loss of one.');
  },
};

/** Says how the members confine users' code, and warns of what that leaves open. */
export const confinement: Phase = {
  name: 'confinement',
  advice: () => 'The log of each node names its confinement at the start.',
  async run({ nodes }) {
    const report = confinementOf(nodes);
    if (report === undefined) return skipped('no member has told its confinement');
    if (report.warnings.length > 0) return warning(someOf(report.warnings, '; '), report.advice);
    return ok(`agents and flows are confined by ${report.text}`);
  },
};
