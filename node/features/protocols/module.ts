import { defineError, defineErrors } from '../../kernel/model/errors.ts';
import type { Module } from '../../kernel/module.ts';

export const protocolErrors = defineErrors({
  /** `flow`: null if the request named none. `flows`: some that have a card. */
  agentCardUnknown: defineError<{ flow: string | null; flows: string[] }>(
    404,
    'the request names no flow with an A2A card',
    (d) =>
      `${d.flow === null ? 'The request names no flow' : `No flow "${d.flow}" has an A2A card`}. Nothing was changed. ` +
      (d.flows.length === 0
        ? 'Deploy a flow with "a2a: true".'
        : `Use /a2a/<flow> or "tenant" with: ${d.flows.join(', ')}.`),
  ),
});

const declared = { name: 'protocols', title: 'A2A and MCP', errors: protocolErrors };

/**
 * A2A shows the runs of a flow as tasks, and MCP shows routes of the HTTP API as tools. Neither keeps anything between
 * requests, so every node answers alike. Each is a bundle that a node loads with the first such request.
 */
export const protocols: Module<typeof declared> = { ...declared, start: () => ({ handle: {} }) };
