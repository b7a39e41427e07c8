import type { LookupFunction } from 'node:net';
import type { Event } from '../../../kernel/interface/event.ts';
import type { Operation, OperationType, Outcome } from '../../../kernel/interface/operation.ts';

export type Ask = <T extends OperationType>(operation: Extract<Operation, { type: T }>) => Promise<Outcome<T>>;

/** What the transport needs of its node. */
export interface LinkNode {
  ask: Ask;
  dispatch(event: Extract<Event, { type: `link${string}` }>): void;
  /** Where sites may reach this cluster. */
  addresses(relay: string | undefined): string[];
  /** The variables that may name a proxy, unchecked: a node without links must start whatever they say. */
  proxyVariables: Readonly<Record<string, string | undefined>>;
  /** Whether the node has a container to itself, so that a loopback address probably means the machine's. */
  isInContainer: boolean;
  lookup: LookupFunction | undefined;
  log(level: 'info' | 'warn', text: string): void;
}
