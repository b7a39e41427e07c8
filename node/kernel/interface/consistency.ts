/**
 * `linearizable`: the read shows every write that was answered before the read was requested. `leader`: the state of
 * the leader, which may have been deposed without knowing it yet. `stale`: the local state of the node that was asked.
 */
export const consistencies = ['linearizable', 'leader', 'stale'] as const;
export type Consistency = (typeof consistencies)[number];
