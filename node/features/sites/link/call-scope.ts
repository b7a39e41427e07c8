import type { Decision } from '../../../../strategies/strategy.ts';
import type { AgentToPlace } from '../../../agents/placement/placement.ts';
import type { Context } from '../../../kernel/interface/context.ts';
import type { Done, Operation } from '../../../kernel/interface/operation.ts';
import type { Decisions } from '../../../kernel/log/decisions.ts';
import type { SiteCall } from '../model/account.ts';
import type { Home } from '../model/home.ts';
import type { CallOutcome } from './frames.ts';

/** Carries out an operation as if a user had asked this node. */
export type Ask = (operation: Operation, done: Done) => void;

/** Where an agent could go now. */
export type Preview = (agent: AgentToPlace) => Decision;

/** What the leader of a site answers calls with. */
export interface CallScope {
  context: Context;
  decisions: Decisions;
  home: Home;
  ask: Ask;
  preview: Preview;
  builtinTypes: ReadonlyMap<string, string> | undefined;
}

/** A handler checks the fields of its call and what the owner allows, and calls `done` once. */
export type CallHandler = (call: SiteCall, at: CallScope, done: (outcome: CallOutcome) => void) => void;
