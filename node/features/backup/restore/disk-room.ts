import { type ConclaveError, errors } from '../../../kernel/model/errors.ts';
import type { Kernel } from '../../../kernel/module.ts';
import type { RowSizes } from '../operations.ts';

const megabytes = (bytes: number): string => `${Math.round(bytes / 100_000) / 10} MB`;

function refusal(needs: string, bytes: number, has: string, roomBytes: number): ConclaveError {
  return errors.restoreRefused({
    reason: `${needs} ${megabytes(bytes)} of disk space, and ${has} ${megabytes(roomBytes)} beyond the reserve`,
    advice: 'Nothing was changed. Free or add space, and restore again.',
  });
}

/**
 * Why the disks cannot take the rows of a restore; undefined if they may. Each agent passes through the leader's disk.
 * The space of an agent that is to be replaced does not count, since it is free only some time after the deletion.
 */
export function whyNoRoom({ context, log, agents }: Kernel<unknown>, sizes?: RowSizes): ConclaveError | undefined {
  if (sizes === undefined) return undefined;
  const own = agents.loads.roomBytes(context.self);
  if (sizes.largestBytes > own)
    return refusal('an agent needs', sizes.largestBytes, `the leader ${context.profile.name} has`, own);
  const nodes = log.state.alive();
  const bytes = Math.min(sizes.replicaBytes, nodes.length * sizes.bytes);
  const all = nodes.reduce((sum, { node }) => sum + agents.loads.roomBytes(node), 0);
  return bytes > all ? refusal('the replicas need', bytes, 'all nodes together have', all) : undefined;
}
