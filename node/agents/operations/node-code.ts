import { Type } from 'typebox';
import type { Handlers, Kernel } from '../../kernel/module.ts';
import { defineOperation } from '../../kernel/operation.ts';
import { text, textUpTo, typed } from '../../kernel/schema.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { type NodeCodeType, nodeCodeOf } from '../model/node-code.ts';
import { formerlyMax, type Origin } from '../model/restored-agent.ts';
import { isAnswering, isInert } from '../registry/availability.ts';
import { atHost } from './fields.ts';

export const nodeCodeOperations = {
  nodeCodeTypes: defineOperation({
    kind: 'query',
    runsOn: 'self',
    isUrgent: true,
    input: { code: text() },
    output: Type.Array(typed<NodeCodeType>()),
  }),
  /**
   * Asks an agent's node code a question, without a step. The code may take its time. The answer is linearizable: it
   * leaves when all steps that it has seen are durable, and the replicas have confirmed the epoch.
   */
  query: defineOperation({
    kind: 'call',
    runsOn: 'host',
    isUrgent: true,
    input: { ...atHost, question: textUpTo(4_096) },
    output: typed<Uint8Array>(),
  }),
};

export const nodeCodeHandlers = ({ state, agents }: Kernel): Handlers<typeof nodeCodeOperations> => ({
  nodeCodeTypes: ({ code }) => nodeCodeTypes(state, code),
  query: (input, { id, done }) => agents.queries.ask(id, input, done),
});

/** A full list of earlier incarnations may have lost its first entries. */
const firstCreatedOf = ({ formerly }: Origin): number => (formerly.length < formerlyMax ? (formerly[0] ?? 0) : 0);

/** The types that run this part of the node's program. All nodes list the agents of a type in the same order. */
export function nodeCodeTypes(state: ClusterState, code: string): NodeCodeType[] {
  const types = [...state.types.values()].filter(({ source }) => nodeCodeOf(source) === code);
  return types.map(({ type, source }) => ({
    type,
    source,
    agents: state.agents
      .ofType(type)
      .map((agent) => ({
        id: agent.id,
        created: agent.created,
        ...(agent.origin && { firstCreated: firstCreatedOf(agent.origin) }),
        ...(state.closedAgents.has(agent.id) && { isClosed: true as const }),
        ...(isInert(agent) && { isInert: true as const }),
        ...(agent.retiredAt !== undefined && { retiredAt: agent.retiredAt }),
        host: isAnswering(state, agent) ? agent.placement?.host : undefined,
      }))
      .sort((a, b) => a.created - b.created || (a.id < b.id ? -1 : 1)),
  }));
}
