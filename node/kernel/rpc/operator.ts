import type { Manager } from '../../agents/controllers/manager.ts';
import { Removals } from '../../core/requests/access/removals.ts';
import { Registry } from '../../features/registrants/requests.ts';
import type { Context } from '../interface/context.ts';
import type { Decisions } from '../log/decisions.ts';
import type { Fitness } from '../membership/fitness.ts';

export class Operator {
  readonly removals: Removals;
  readonly registry: Registry;

  constructor(context: Context, decisions: Decisions, manager: Manager, fitness: Fitness) {
    this.removals = new Removals(context, decisions, manager, fitness);
    this.registry = new Registry(decisions, manager);
  }

  tick(): void {
    this.removals.tick();
  }
}
