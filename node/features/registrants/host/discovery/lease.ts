import type { TargetLoad } from '../../../../agents/model/placement-target.ts';
import type { Operation, Outcome } from '../../../../kernel/interface/operation.ts';
import { checkRegistration } from '../../operations.ts';
import { type RegistrantView, type Registration, registrantLimits } from '../../registrant.ts';

const ownership = { owner: 'discovery', asAdmin: true };
/** Renewals after which a record that is not active is registered again. Only that shows who has its address. */
const unconfirmedRenewalsMax = 5;

/** The registration that a node keeps for a program that it has found. Several nodes may keep the same one. */
export class Lease {
  readonly #ask: (operation: Operation) => Promise<Outcome>;
  #view: RegistrantView | undefined;
  #found: Pick<Registration, 'name' | 'source'> | undefined;
  /** The last registration as JSON: a program that can do something else is registered again. */
  #registered = '';
  #refusal: string | undefined;
  #unconfirmedRenewals = 0;

  constructor(ask: (operation: Operation) => Promise<Outcome>) {
    this.#ask = ask;
  }

  get registrant(): string | undefined {
    return this.#isOfAnother ? undefined : this.#view?.id;
  }

  /** Why the cluster places no agents there. */
  get problem(): string | undefined {
    if (this.#refusal !== undefined) return this.#refusal;
    if (this.#isOfAnother) return `its address still belongs to ${this.#view?.id}`;
    return this.#view?.state === 'active' ? undefined : this.#view?.reason || 'it is being registered';
  }

  /**
   * Whether the record at the address is not this lease's: the program has registered by itself, or was found under
   * another name. The heartbeats of others then decide, and this node only reads the record.
   */
  get #isObserver(): boolean {
    return this.#view !== undefined && (this.#view.source === 'registered' || this.#view.name !== this.#found?.name);
  }

  /** Whether the record was made for another container, or by a scan, which knows no labels and no secret. */
  get #isOfAnother(): boolean {
    return this.#isObserver && this.#found?.source === 'discovered' && this.#view?.source !== 'registered';
  }

  async renew(found: Omit<Registration, 'leaseMs'>, load: TargetLoad): Promise<void> {
    this.#found = found;
    const registration = { ...found, leaseMs: registrantLimits.leaseMsDefault };
    const wrong = checkRegistration(registration);
    this.#refusal = wrong && `its description is invalid (${wrong})`;
    if (wrong !== undefined) return;
    if (this.#view !== undefined) await this.#refresh(this.#view.id, load);
    const isActive = this.#view?.state === 'active';
    this.#unconfirmedRenewals = isActive ? 0 : this.#unconfirmedRenewals + 1;
    const isOverdue = this.#unconfirmedRenewals > unconfirmedRenewalsMax;
    const isCurrent = this.#isObserver ? isActive : this.#registered === JSON.stringify(found) && !isOverdue;
    if (this.#view !== undefined && isCurrent && this.#conflictingScan === undefined) return;
    await this.#register(registration);
    if (this.#view === undefined || this.#refusal !== undefined) return;
    this.#registered = JSON.stringify(found);
    await this.#refresh(this.#view.id, load);
  }

  /** The record of a scan would never expire, as the program answers the scanning node, too. */
  get #conflictingScan(): string | undefined {
    return this.#isOfAnother && this.#view?.source === 'scanned' ? this.#view.id : undefined;
  }

  async #register(registration: Registration): Promise<void> {
    this.#unconfirmedRenewals = 0;
    await this.#take({ type: 'register', registration, ...ownership });
    const registrant = this.#conflictingScan;
    if (registrant === undefined || this.#refusal !== undefined) return;
    await this.#ask({ type: 'deregister', registrant, ...ownership });
    await this.#take({ type: 'register', registration, ...ownership });
  }

  #refresh(registrant: string, load: TargetLoad): Promise<void> {
    if (this.#isObserver) return this.#take({ type: 'registrants', registrant, consistency: 'leader' });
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
    if (this.#view === undefined || this.#isObserver) return;
    await this.#ask({ type: 'deregister', registrant: this.#view.id, ...ownership });
  }
}
