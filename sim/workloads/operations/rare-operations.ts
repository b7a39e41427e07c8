import { inboxType } from '../../../node/features/hub/protocol.ts';
import type {
  Operation,
  OperationOf,
  OperationType,
  Outcome,
  Results,
} from '../../../node/kernel/interface/operation.ts';
import { noBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { type AskOnce, askingOnce } from '../../world/clients.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';

const checker = 'anytime-as-administered';
const everyMsMax = 1_500;
/** Each round may leave a key or a secret behind. */
const roundsMax = 20;
const otherCode = { type: 'compareCode', agentType: 'counter', source: 'never deployed' } as const;

/** Reads that only have to be answered without a defect, whatever state the faults leave. */
const views: readonly Operation[] = [
  otherCode,
  { type: 'blobRoots' },
  { type: 'nodeCodeTypes', code: 'flows' },
  { type: 'inboxes' },
  { type: 'invitations', consistency: 'leader' },
  { type: 'registrantNetworks', consistency: 'leader' },
];

/**
 * Sends the operations that no other client does, beside the administrator. Each round has names of its own and ends at
 * the first unknown outcome, so that a late command cannot disturb another round.
 */
export class RareOperations implements Participant {
  readonly #world: World;
  readonly #ledger: Pick<Ledger, 'agents'>;
  readonly #random: Random;
  readonly #askOnce: AskOnce;
  #rounds = 0;
  #untilMs = 0;

  constructor(world: World, ledger: Pick<Ledger, 'agents'>) {
    this.#world = world;
    this.#ledger = ledger;
    this.#random = world.random.fork('rare operations');
    this.#askOnce = askingOnce(world, this.#random, checker);
  }

  begin(untilMs: number): void {
    this.#untilMs = untilMs;
    if (this.#world.nowMs >= untilMs || this.#rounds >= roundsMax) return;
    const name = `rare_${++this.#rounds}`;
    this.#random.pick([this.#deleteKey, this.#recordBackup, this.#shareKey])(name);
    this.#ask(this.#random.pick(views), () => {});
    this.#world.timeline.after(this.#random.between(0, everyMsMax), () => this.begin(untilMs));
  }

  /** A conditional deletion takes effect exactly if it names the key's version. */
  readonly #deleteKey = (key: string): void =>
    this.#ifDone({ type: 'kvPut', key, value: noBytes }, ({ index }) => {
      const ifIndex = this.#random.pick([index, index, index - 1, 0]);
      this.#ask({ type: 'kvDelete', key, ifIndex }, (outcome) => {
        if (!outcome.ok && outcome.error.code !== 'keyChanged') return;
        const what = `the deletion of version ${index} of ${key} with the condition ${ifIndex}`;
        if (outcome.ok !== (ifIndex === index))
          throw new Violation(checker, `${what} is ${outcome.ok ? 'done' : 'refused'}`);
        this.#ifDone({ type: 'kvList', prefix: key, consistency: 'linearizable' }, ({ keys }) => {
          if (keys.some((listed) => listed.key === key) === outcome.ok)
            throw new Violation(checker, `the key is ${outcome.ok ? 'there' : 'gone'} after ${what}`);
        });
      });
    });

  /** A time of the administrator's schedule gets one outcome. */
  readonly #recordBackup = (name: string): void =>
    this.#ifDone({ type: 'backupSchedule', consistency: 'leader' }, ({ backups }) => {
      if (backups === undefined) return;
      const { setMs, doneThroughMs } = backups;
      const dueMs = doneThroughMs + 1;
      const record = {
        type: 'recordBackup',
        setMs,
        dueMs,
        outcome: { name, bytes: 1, takenMs: dueMs, missing: 0 },
      } as const;
      this.#ifDone(record, ({ backups: after }) => {
        if (after?.setMs === setMs && after.doneThroughMs < dueMs)
          throw new Violation(checker, `the schedule lacks the recorded backup ${name}`);
        this.#ifDone({ ...record, outcome: { reason: 'a second leader failed' } }, () => {
          throw new Violation(checker, `the backup ${name} got a second outcome`);
        });
      });
    });

  /** A secret is lost until members get its key. */
  readonly #shareKey = (name: string): void => {
    const expectLost = (isLost: boolean, then: () => void): void =>
      this.#ifDone({ type: 'secrets', consistency: 'linearizable' }, (secrets) => {
        const shown = secrets.find((secret) => secret.name === name)?.isLost;
        if (shown !== isLost) throw new Violation(checker, `the secret ${name} has isLost ${shown}, not ${isLost}`);
        then();
      });
    const copies = this.#world.nodes.map((node): [string, string] => [node, 'AAAA']);
    const share = (): void =>
      this.#ifDone({ type: 'shareSecretKey', key: { id: name, copies } }, () => expectLost(false, () => {}));
    this.#ifDone({ type: 'putSecret', secret: { name, sealed: 'AAAA', key: { id: name, copies: [] } } }, () =>
      expectLost(true, share),
    );
  };

  /** Compares two of the views with the log. */
  judge(withinMs: number): void {
    const world = this.#world;
    const agentsOf = (wanted: string): string[] =>
      [...this.#ledger.agents].flatMap(([id, { type }]) => (type === wanted ? [id] : []));
    const awaitView = <T extends OperationType>(read: Asked<T>, isRight: (result: Results[T]) => boolean): void => {
      let isSeen = false;
      const look = (): void => {
        if (isSeen) return;
        world.request(this.#random.pick(world.running), read, ({ outcome }) => {
          isSeen ||= outcome?.ok === true && isRight(outcome.result as Results[T]);
        });
        world.timeline.after(everyMsMax, look);
      };
      look();
      world.runUntil(() => isSeen, withinMs, `that ${read.type} agrees with the log`, checker);
    };
    awaitView(otherCode, ({ known, same }) => !same && (known || agentsOf('counter').length === 0));
    awaitView(
      { type: 'inboxes' },
      ({ inboxes }) => `${inboxes.map(({ agent }) => agent).sort()}` === `${agentsOf(inboxType).sort()}`,
    );
  }

  #ifDone<T extends OperationType>(operation: Asked<T>, done: (result: Results[T]) => void): void {
    this.#ask(operation, (outcome) => outcome.ok && done(outcome.result as Results[T]));
  }

  #ask(operation: Operation, done: (outcome: Outcome) => void): void {
    if (this.#world.nowMs < this.#untilMs) this.#askOnce(operation, done);
  }
}

type Asked<T extends OperationType> = OperationOf<T> & { type: T };
