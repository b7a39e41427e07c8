import { adminUrlsIn, readLayout } from '../../../docker/engines/layout.ts';
import { openFleet } from '../local-cluster/fleet.ts';
import { homeDirectory } from '../local-cluster/home.ts';
import { ClusterUnreachable } from '../output/command-error.ts';

/**
 * The addresses of the nodes that `up` started. `withStopped`: for a client that lives long enough to see them come
 * back. Throws `ClusterUnreachable` when the cluster is unknown.
 */
export async function localAddresses(name: string, isHttps: boolean, { withStopped = false } = {}): Promise<string[]> {
  // A connection to each of several engines would slow every command, most of all while one of them is down.
  const remembered = adminUrlsIn(await readLayout(homeDirectory(name)), isHttps);
  if (remembered.length > 0) return remembered;
  const nodes = await (await openFleet({ name })).fleet.list();
  const running = nodes.filter(({ state }) => state === 'running');
  const others = withStopped || running.length === 0 ? nodes.filter((node) => !running.includes(node)) : [];
  if (nodes.length > 0) return [...running, ...others].map((node) => node.admin);
  throw new ClusterUnreachable(
    `There is no cluster "${name}" here. Nothing was changed. Start one with "conclave up 5", or name another with ` +
      '"--name" or "--admin".',
  );
}
