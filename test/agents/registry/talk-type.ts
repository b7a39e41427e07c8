import { apply } from '../../../node/kernel/state/apply.ts';
import type { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';

/** The log command that creates one agent of type "talk". */
export const createTalk = (fields: object): Draft =>
  ({
    kind: 'agentsCreate',
    agentType: 'talk',
    source: undefined,
    base: 'a',
    count: 1,
    name: undefined,
    strategy: 'round_robin',
    capabilities: ['gpu'],
    holders: 1,
    request: undefined,
    ...fields,
  }) as Draft;

/** Applies a command as the next entry of the log. */
export function commit(state: ClusterState, draft: Draft): ReturnType<typeof apply> {
  state.index += 1;
  return apply(state, { ...draft, atMs: 0 }, state.index);
}
