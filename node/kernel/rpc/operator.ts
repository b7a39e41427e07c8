import type { Manager } from '../../agents/controllers/manager.ts';
import { Registry } from '../../features/registrants/requests.ts';
import type { Decisions } from '../log/decisions.ts';

export class Operator {
  readonly registry: Registry;

  constructor(decisions: Decisions, manager: Manager) {
    this.registry = new Registry(decisions, manager);
  }
}
