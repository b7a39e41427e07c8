import { isInbox } from '../hub/inbox-name.ts';
import { isOfBlobs } from '../model/flows/blob-shards.ts';
import { nodeCodeOf } from '../model/flows/node-code.ts';
import { putCommand, type Secret } from '../model/gateway/secret.ts';
import { secretVariablesOf } from './appliers/gateway-apply.ts';
import type { AgentRecord, ClusterState } from './cluster-state.ts';

/** True from the begin of a whole restore until it is resumed or abandoned. The cluster creates no other agents meanwhile. */
export const isClusterPaused = ({ restore }: ClusterState): boolean => restore?.isPaused === true;

/** Whether a restored agent waits for its resumption. Shards of blobs never do: the values of runs are read from them. */
export const isPaused = (state: ClusterState, { id, pause }: AgentRecord): boolean =>
  (pause !== undefined || isClusterPaused(state)) && !isOfBlobs(id);

/** A paused copy is not addressed by its type or its topics, so the original's cluster behaves as without the copy. */
export const isInert = ({ pause }: AgentRecord): boolean => pause === 'copy';

/** A secret that the agent's code would get, and that has come from a backup without its value. */
function missingSecretOf(state: ClusterState, { id, type }: AgentRecord): Secret | undefined {
  const isMissing = ({ key }: Secret): boolean => key === '';
  if (!state.gateway.secrets.some(isMissing) || isInbox(id)) return undefined;
  const { source = '', container, remote, isolation } = state.types.get(type) ?? {};
  // Containers and registrants get no secrets. A flow agent runs, and its executors wait.
  if (container !== undefined || remote || nodeCodeOf(source) !== undefined) return undefined;
  return secretVariablesOf(state, { agent: isolation === 'type' ? '' : id, type }).find(isMissing);
}

/** Why the restored cluster is paused, and how to go on; undefined if it is not paused. */
export function whyClusterPaused({ restore }: ClusterState): string | undefined {
  if (restore?.isPaused !== true) return undefined;
  if (restore.isAbandoned) return `the restore of ${restore.id} is abandoned, and its agents are being deleted`;
  if (!restore.isDone)
    return `the restore of ${restore.id} is not finished: run "conclave restore" with its file again, or with "--abandon"`;
  return `the cluster is paused after the restore of ${restore.id}: "conclave restore --resume" lets it run`;
}

/**
 * Why none of the agent's code may run, and how to go on; undefined if the code may run. Such an agent is placed and
 * replicated, and its state can be read. It takes no step, and its timers and messages wait.
 *
 * Appliers must use `isPaused`: logs of earlier releases have entries about agents that ran without their secrets.
 */
export function whyPaused(state: ClusterState, agent: AgentRecord): string | undefined {
  if (isPaused(state, agent))
    return (
      whyClusterPaused(state) ??
      `it is paused after its restore: "conclave restore --resume --agent ${agent.id}" lets it run`
    );
  const secret = missingSecretOf(state, agent);
  return (
    secret && `it waits for the secret ${secret.name}, of which a backup has only the name: "${putCommand(secret)}"`
  );
}
