import { resolve } from 'node:path';
import { newId } from '../../../sdk/client/connection.ts';
import type { Nodes } from '../../../sdk/client/nodes.ts';
import type { Deployed } from '../../../sdk/client/wire.ts';
import { flowFolderOf } from '../../features/flows/cli/flow-folder.ts';
import { deployPackage, type FlowSettings, packFlows } from '../../features/flows/cli/flow-package.ts';
import type { FullAgent } from '../../http/json/views.ts';
import { codeBody, readModule } from '../packaging/bundle.ts';
import { uploadLargeCode } from '../packaging/large-code.ts';

type Settings = Omit<FlowSettings, 'replicas'> & { count?: number };

/** `deploy` of the client: flows are created or upgraded, and ordinary code gets new agents. */
export async function deployFolder(nodes: Nodes, folder: string, { count, ...settings }: Settings): Promise<Deployed> {
  const api = <T>(method: string, path: string, body?: unknown, waitMs = 0): Promise<T> =>
    nodes.json({ method, path, body, id: newId(), waitMs });
  const flows = await flowFolderOf(folder);
  if (flows !== undefined) {
    return deployPackage({ api }, await packFlows(flows), {
      ...settings,
      ...(count !== undefined && { replicas: count }),
    });
  }
  // A path is never taken for the name of a type.
  const { type, ...code } = await readModule(resolve(folder));
  await uploadLargeCode({ api }, code);
  const { strategy, force: _, ...placement } = settings;
  const body = { agent_type: type, deployment_strategy: strategy, count, ...placement, ...codeBody(code) };
  const { agents } = await api<{ agents: FullAgent[] }>('POST', '/cluster/agents/deploy', body);
  return { type, version: agents[0]?.version ?? 1, changed: true, agents: agents.map(({ id }) => id) };
}
