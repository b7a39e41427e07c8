import type { CommandOf } from '../../node/kernel/state/command.ts';

type Creation = Omit<CommandOf<'agentsCreate'>, 'atMs'>;

/** The log command that creates one agent of type "t" with this name. */
export const createAgent = (name: string, changes: Partial<Creation> = {}): Creation => ({
  kind: 'agentsCreate',
  agentType: 't',
  source: 's',
  name,
  base: name,
  count: 1,
  strategy: 'least_loaded',
  capabilities: [],
  holders: 1,
  ...changes,
});
