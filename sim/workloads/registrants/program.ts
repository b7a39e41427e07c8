import type { Ownership, RegistrantView, Registration } from '../../../node/features/registrants/registrant.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Random } from '../../engine/random.ts';
import type { RemoteSession } from '../../world/agents.ts';
import type { World } from '../../world/world.ts';

const beatsPerLease = 4;

/** A registrant, which renews its lease through any node for as long as it is up. */
export class RegistrantProgram {
  readonly registration: Registration;
  /** The id that the registrant was given, and confirms. */
  id: string | undefined;
  /** A registrant that is down sends no heartbeats and answers no probes. */
  isUp = true;
  /** The health that its heartbeats report, 0 to 100. */
  score = 100;
  /** The registrant as the cluster last described it. */
  view: RegistrantView | undefined;
  /** The nodes that the registrant may ask; undefined allows all nodes. */
  entryNodes: readonly NodeId[] | undefined;
  /** The latest session of each agent. The registrant forgets them when it goes down. */
  readonly #sessions = new Map<string, { epoch: number }>();
  readonly #world: World;
  readonly #random: Random;
  readonly #owner: string;
  #isEnded = false;

  constructor(world: World, registration: Registration, owner = registration.name) {
    this.#owner = owner;
    this.#world = world;
    this.#random = world.random.fork(`registrant ${registration.name}`);
    this.registration = registration;
  }

  /** The lease of a registrant that was found is kept by the nodes' discovery, which acts as an administrator. */
  get #ownership(): Ownership {
    return this.registration.source === 'registered' ? { owner: this.#owner } : { owner: 'discovery', asAdmin: true };
  }

  begin(): void {
    if (this.#isEnded) return;
    const { id: registrant, registration } = this;
    if (this.isUp && registrant === undefined) this.#ask({ type: 'register', registration, ...this.#ownership });
    else if (this.isUp && registrant !== undefined) {
      const load = { cpu_usage_percent: this.#random.below(100) };
      this.#ask({ type: 'heartbeat', registrant, score: this.score, load, ...this.#ownership });
    }
    const pauseMs = (registration.leaseMs / beatsPerLease) * this.#random.between(0.8, 1.2);
    this.#world.timeline.after(pauseMs, () => this.begin());
  }

  /** Opens a session of an agent, which fences its earlier ones, or says why not. */
  open(id: string, agent: string, epoch: number): RemoteSession | string {
    const whyAbsent = (): string | undefined => (this.isUp && this.id === id ? undefined : `${id} does not answer`);
    const isFenced = epoch < (this.#sessions.get(agent)?.epoch ?? 0);
    const refusal = whyAbsent() ?? (isFenced ? `${id} has a later session of the agent` : undefined);
    if (refusal !== undefined) return refusal;
    const session = { epoch };
    this.#sessions.set(agent, session);
    const isLatest = (): boolean => this.#sessions.get(agent) === session;
    return { whyOver: () => whyAbsent() ?? (isLatest() ? undefined : `${id} no longer has that session`) };
  }

  /** Goes down without a word. */
  crash(): void {
    this.isUp = false;
    this.#sessions.clear();
  }

  /** Deregisters and goes down; the registrant registers anew when it is up again. */
  leave(): void {
    const { id: registrant } = this;
    if (registrant !== undefined) this.#ask({ type: 'deregister', registrant, ...this.#ownership });
    this.crash();
    this.id = undefined;
  }

  /** Goes down for good, without telling the cluster. */
  end(): void {
    this.isUp = false;
    this.#isEnded = true;
  }

  #ask(operation: Operation): void {
    const running = this.#world.running.filter((node) => this.entryNodes?.includes(node) ?? true);
    if (running.length === 0) return;
    this.#world.request(this.#random.pick(running), operation, ({ outcome }) => this.#onOutcome(operation, outcome));
  }

  #onOutcome(operation: Operation, outcome: Outcome | undefined): void {
    if (outcome === undefined || operation.type === 'deregister') return;
    if (operation.type === 'heartbeat' && operation.registrant !== this.id) return;
    if (outcome.ok) {
      this.view = outcome.result as RegistrantView;
      this.id = this.view.id;
    } else if (outcome.error.code === 'registrantUnknown') this.id = undefined;
  }
}
