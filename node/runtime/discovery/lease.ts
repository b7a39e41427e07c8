import type { Operation, Outcome } from '../../core/interface/operation.ts';
import { registrantChecks } from '../../core/interface/registrant-operations.ts';
import {
  type RegistrantLoad,
  type RegistrantView,
  type Registration,
  registrantLimits,
} from '../../core/model/registrants/registrant.ts';

const ownership = { owner: 'discovery', asAdmin: true };

/** The registration that a node keeps for a program that it has found. Several nodes may keep the same one. */
export class Lease {
  readonly #ask: (operation: Operation) => Promise<Outcome>;
  #view: RegistrantView | undefined;
  /** The last registration as JSON: a program that can do something else is registered again. */
  #registered = '';
  #refusal: string | undefined;

  constructor(ask: (operation: Operation) => Promise<Outcome>) {
    this.#ask = ask;
  }

  get registrant(): string | undefined {
    return this.#view?.id;
  }

  /** Why the cluster places no agents there. */
  get problem(): string | undefined {
    if (this.#refusal !== undefined) return this.#refusal;
    return this.#view?.state === 'active' ? undefined : this.#view?.reason || 'it is being registered';
  }

  /** Whether the program has registered by itself. Its own heartbeats then decide, and this node only looks on. */
  get #isSelfRegistered(): boolean {
    return this.#view?.source === 'registered';
  }

  async renew(found: Omit<Registration, 'leaseMs'>, load: RegistrantLoad): Promise<void> {
    const registration = { ...found, leaseMs: registrantLimits.leaseMsDefault };
    const wrong = registrantChecks.register({ registration, ...ownership });
    this.#refusal = wrong && `its description is invalid (${wrong})`;
    if (wrong !== undefined) return;
    if (this.#view !== undefined) await this.#refresh(this.#view.id, load);
    const isCurrent = this.#isSelfRegistered
      ? this.#view?.state === 'active'
      : this.#registered === JSON.stringify(found);
    if (this.#view !== undefined && isCurrent) return;
    await this.#take({ type: 'register', registration, ...ownership });
    if (this.#view === undefined || this.#refusal !== undefined) return;
    this.#registered = JSON.stringify(found);
    await this.#refresh(this.#view.id, load);
  }

  #refresh(registrant: string, load: RegistrantLoad): Promise<void> {
    if (this.#isSelfRegistered) return this.#take({ type: 'registrants', registrant, consistency: 'leader' });
    return this.#take({ type: 'heartbeat', registrant, ...load, ...ownership });
  }

  async #take(operation: Operation): Promise<void> {
    const outcome = (await this.#ask(operation)) as Outcome<'register' | 'heartbeat' | 'registrants'>;
    this.#refusal = outcome.ok ? undefined : outcome.error.message;
    if (outcome.ok) [this.#view] = [outcome.result].flat();
    else if (outcome.error.code === 'registrantUnknown') this.#view = undefined;
  }

  /** If the cluster cannot be asked, the lease expires by itself. */
  async end(): Promise<void> {
    if (this.#view === undefined || this.#isSelfRegistered) return;
    await this.#ask({ type: 'deregister', registrant: this.#view.id, ...ownership });
  }
}
