import type { Hosting } from '../../hosting/hosting.ts';
import type { Context } from '../../interface/context.ts';
import type { Decisions } from '../../log/decisions.ts';
import { Inboxes } from './inboxes.ts';
import { NodeCalls } from './node-calls.ts';
import { StepWaits } from './step-waits.ts';

/** The parts of a node that carry out the hub's operations. */
export class HubParts {
  readonly inboxes: Inboxes;
  readonly stepWaits: StepWaits;
  readonly nodeCalls: NodeCalls;

  constructor(context: Context, decisions: Decisions, hosting: Hosting) {
    this.inboxes = new Inboxes(context, decisions);
    this.stepWaits = new StepWaits(context, hosting);
    this.nodeCalls = new NodeCalls(context);
  }

  tick(): void {
    this.inboxes.tick();
    this.stepWaits.tick();
  }
}
