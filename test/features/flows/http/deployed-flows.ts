import type { GroupView } from '../../../../node/agents/model/agent-spec.ts';
import { nodeCodeOf } from '../../../../node/agents/model/node-code.ts';
import type { RolloutEnd, TypeView } from '../../../../node/agents/model/rollout.ts';
import { errors } from '../../../../node/kernel/model/errors.ts';
import type { FakeNode } from '../../../http/fake-node.ts';

/** Lets a fake node keep one type and its group, whose agents are ready at once. */
export class DeployedFlows {
  source: string | undefined;
  version = 0;
  group: GroupView | undefined;
  rolloutEnd: RolloutEnd | undefined;

  constructor({ answers }: FakeNode) {
    answers.agentType = ({ agentType: type }) => (this.source ? this.#view(type) : errors.typeUnknown({ type }));
    answers.group = ({ group }) => this.group ?? errors.groupUnknown({ group });
    answers.groups = () => (this.group ? [this.group] : []);
    answers.nodeCodeTypes = () => {
      const agents = (this.group?.agents ?? []).map((id) => ({ id, created: 1, host: 'n1' }));
      return this.source && nodeCodeOf(this.source) ? [{ type: 'research', source: this.source, agents }] : [];
    };
    answers.setGroup = (operation) => {
      const { type: _, source, ifReplicas: __, ...spec } = operation;
      if (source !== undefined) this.#take(source);
      const agents = Array.from({ length: spec.replicas }, (_, at) => `${spec.group}-${at + 1}`);
      this.group = { ...spec, agents, active: agents.length, outdated: 0, reason: undefined, isLeaving: false };
      return { group: this.group };
    };
    answers.deleteGroup = ({ group }) => {
      this.group = undefined;
      return { group };
    };
    answers.upgrade = ({ agentType: type, source = '' }) => {
      if (source === this.source) return errors.typeUnchanged({ type, version: this.version });
      const from = this.version;
      if (this.rolloutEnd === undefined) this.#take(source);
      const how = { maxFailures: 2, settleMs: 1, reason: undefined, failed: undefined, counts: {}, agents: [] };
      const rollout = { since: 9, sinceMs: 0, from, to: from + 1, phase: 'forward' as const, ...how };
      return { type: { ...this.#view(type), rollout } };
    };
  }

  #take(source: string): void {
    this.source = source;
    this.version += 1;
  }

  #view(type: string): TypeView {
    const { version, rolloutEnd } = this;
    return { type, runtime: 'flows', version, previous: undefined, versions: [], rollout: undefined, rolloutEnd };
  }
}
