import type { Results } from '../../../node/kernel/interface/operation.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import type { CounterState } from '../../agents/counter.ts';
import { ownAgent } from '../../checkers/anytime/sites/sites-checker.ts';
import { type MessageToSite, wrongMessage } from '../../checkers/eventually-taken-over.ts';
import { ttlMs } from '../../clients/patient-client.ts';
import type { SitesWorld } from '../../sites/sites-world.ts';

/** Above the serials of the take-over's other tasks. */
const firstSerial = 20_000_000;
const everyMsMax = 300;
const pollMs = 500;

/** Makes an agent that stays at home write to agents at the sites, so that a backup has messages under way. */
export class PendingMessages {
  readonly #sent: MessageToSite[] = [];

  /** Sends each task once, as long as `goesOn` holds. */
  begin({ home: { world } }: SitesWorld, receivers: readonly string[], goesOn: () => boolean): void {
    const random = world.random.fork('pending messages');
    const next = (): void => {
      if (!goesOn()) return;
      const serial = firstSerial + 3 * this.#sent.length;
      const send = { to: random.pick(receivers), serial: serial + 1, reply: serial + 2 };
      this.#sent.push({ cause: serial, ...send });
      const payload = toBytes(JSON.stringify({ serial, send: { ...send, countsError: true } }));
      world.request(random.pick(world.nodes), {
        type: 'task',
        agent: ownAgent,
        task: `task-${serial}`,
        payload,
        ttlMs,
      });
      world.timeline.after(random.between(0, everyMsMax), next);
    };
    next();
  }

  /** Waits for the replies, and returns what is still wrong after `withinMs`. `restored`: receivers from a backup. */
  whatStaysWrong(all: SitesWorld, restored: readonly string[], withinMs: number): string | undefined {
    const { world } = all.home;
    const agents = new Set([ownAgent, ...this.#sent.map(({ to }) => to)]);
    const stateOf = (agent: string): CounterState =>
      JSON.parse(fromBytes((all.carryOut(all.home, { type: 'state', agent, ttlMs }) as Results['state']).state));
    for (const endMs = world.nowMs + withinMs; ; world.runFor(pollMs)) {
      const states = new Map(agents.values().map((agent) => [agent, stateOf(agent)]));
      const [wrong] = this.#sent.flatMap(
        (message) =>
          wrongMessage(
            message,
            states.get(ownAgent) as CounterState,
            restored.includes(message.to) ? undefined : states.get(message.to),
          ) ?? [],
      );
      if (wrong === undefined || world.nowMs > endMs) return wrong;
    }
  }
}
