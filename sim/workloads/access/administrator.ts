import { defaultProvider } from '../../../node/features/gateway/settings.ts';
import { encode } from '../../../node/kernel/interface/codec.ts';
import type {
  Operation,
  OperationOf,
  OperationType,
  Outcome,
  Results,
} from '../../../node/kernel/interface/operation.ts';
import type { ErrorCode } from '../../../node/kernel/model/errors.ts';
import { encodeRequester } from '../../../node/kernel/model/requester.ts';
import { decodeOperation } from '../../../node/kernel/rpc/codec.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { modules } from '../../../node/modules.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { retried } from '../../world/clients.ts';
import { type Attempt, type Demand, demandOf, inOrder, type Majority } from '../../world/demand.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';

export interface AdministratorSettings {
  /** Longest pause between two requests, ms. */
  thinkMsMax: number;
  /** Probability that the network delivers a forwarded command again, after the next command was answered. */
  delayChance: number;
  /** Whether a token is used once more right after its revocation was acknowledged. */
  usesRevokedTokens?: boolean;
  /** Whether the secret is that of the default provider, and the administrator's provider at times has it as its key. */
  sharesDefaultSecret?: boolean;
}

export const drawAdministrator = (random: Random): AdministratorSettings | undefined =>
  random.chance(0.25)
    ? {
        thinkMsMax: random.pick([100, 300]),
        delayChance: random.pick([0, 1, 1]),
        usesRevokedTokens: random.chance(0.5),
        sharesDefaultSecret: random.chance(0.5),
      }
    : undefined;

/** Something that an administrator sets and removes. Its value is the number of the command that set it, or 0. */
interface Subject<T extends OperationType = OperationType> {
  set(number: number, at: { node: NodeId; exists: boolean }): Operation;
  remove: Operation;
  /** Reads the entry node's own state, where the operation allows that. */
  read: OperationOf<T>;
  valueIn(result: Results[T]): number | string | undefined;
  /** No read shows which command set it, so its value is 1. */
  isOpaque?: true;
}

const subject = <T extends OperationType>(_read: T, fields: Subject<T>) => fields as unknown as Subject;

const id = 'administered';
const isOwn = ({ name }: { name: string }): boolean => name === id;

const secretSubject = (name: string): Subject =>
  subject('secrets', {
    set: (_number, { node }) => ({
      type: 'putSecret',
      secret: { name, sealed: 'AAAA', key: { id, copies: [[node, 'AAAA']] } },
    }),
    remove: { type: 'deleteSecret', name },
    read: { type: 'secrets', consistency: 'stale' },
    valueIn: (secrets) => secrets.filter((secret) => secret.name === name).length,
    isOpaque: true,
  });

/** Whether the provider with this value has the secret as its key. Also true of the value of a secret that exists. */
const hasKey = (value: number): boolean => value % 4 !== 0;

const providerSubject = (secret: string | undefined): Subject =>
  subject('providers', {
    set: (number) => ({
      type: 'setProvider',
      provider: {
        name: id,
        url: 'http://provider.invalid',
        models: [id],
        requestsPerMinute: number,
        ...(secret !== undefined && hasKey(number) && { secret }),
      },
    }),
    remove: { type: 'deleteProvider', name: id },
    read: { type: 'providers', consistency: 'stale' },
    valueIn: (providers) => providers.find(isOwn)?.requestsPerMinute,
  });

const sharingSubjects = {
  secret: secretSubject(defaultProvider.secret),
  provider: providerSubject(defaultProvider.secret),
};

const subjects: Readonly<Record<string, Subject>> = {
  account: subject('accounts', {
    set(number, { exists }) {
      const verifier = { salt: 's'.repeat(16), publicKey: 'k'.repeat(16), stamp: `${number}`.padStart(16, '0') };
      if (exists) return { type: 'setAccountPassword', name: id, verifier };
      return { type: 'addAccount', account: { name: id, login: id, role: 'read', verifier } };
    },
    remove: { type: 'removeAccount', name: id },
    read: { type: 'accounts', consistency: 'leader' },
    valueIn: (accounts) => accounts.find(isOwn)?.verifier.stamp,
  }),
  token: subject('tokens', {
    set: (number) => ({
      type: 'listToken',
      token: { id: `${number}`, name: id, role: 'read', expiresMs: 2 ** 45, listedBy: id },
    }),
    remove: { type: 'revokeToken', token: id, revokedBy: id },
    read: { type: 'tokens', consistency: 'leader' },
    valueIn: (tokens) => tokens.findLast((token) => isOwn(token) && token.revokedMs === undefined)?.id,
  }),
  secret: secretSubject(id),
  provider: providerSubject(undefined),
  'backup schedule': subject('backupSchedule', {
    set: (number) => ({
      type: 'setBackupSchedule',
      schedule: { when: { everyMs: 2 ** 40 }, to: `/${number}`, keep: 1, encrypt: false, partial: false },
    }),
    remove: { type: 'setBackupSchedule' },
    read: { type: 'backupSchedule' },
    valueIn: ({ backups }) => backups?.schedule.to.slice(1),
  }),
  key: subject('kvList', {
    set: (number) => ({ type: 'kvPut', key: id, value: new Uint8Array(number) }),
    remove: { type: 'kvDelete', key: id },
    // The answer to a write overtakes its event, so the ledger cannot tell whether a local read is recent enough.
    read: { type: 'kvList', prefix: id, consistency: 'linearizable' },
    valueIn: ({ keys }) => keys[0]?.bytes,
  }),
};

/** What the answers so far imply for a subject. */
interface Model {
  readonly name: string;
  readonly subject: Subject;
  value: number;
  /** The values of the commands with an unknown outcome. Each may take effect once, at any time. */
  open: number[];
  /** A state from before this log index may lack `value`. */
  index: number;
}

const checker = 'anytime-as-administered';
/** The administrator goes on without an answer after this time, ms. */
const requestTimeoutMs = 1_500;
const unknown: ReadonlySet<ErrorCode> = new Set<ErrorCode>(['outcomeUnknown', 'deadlineExceeded', 'internal']);

/**
 * An administrator who sets, changes and removes one subject after another through any node, and reads it after each
 * command. The subject must be as the last acknowledged command left it, unless one with an unknown outcome came later.
 *
 * Checks `anytime-revoked-token`: no command is carried out whose token's revocation was acknowledged before it was
 * sent, whichever node it enters through.
 *
 * Checks `anytime-key-stays`: no acknowledged command takes the default provider's secret from the provider whose key
 * it is while the secret exists, which would send it to an address that no command has named.
 */
export class Administrator implements Participant {
  readonly #world: World;
  readonly #ledger: Pick<Ledger, 'index'>;
  readonly #settings: AdministratorSettings;
  readonly #random: Random;
  readonly #models: Model[];
  #count = 0;
  #untilMs = 0;
  /** The model allows for one request at a time. */
  #isBusy = true;
  /** The latest command. `repeat` delivers the frame that forwarded it once more. */
  #latest: { node: NodeId; type: OperationType; repeat?: () => void } | undefined;

  constructor(world: World, ledger: Pick<Ledger, 'index'>, settings: AdministratorSettings) {
    this.#world = world;
    this.#ledger = ledger;
    this.#settings = settings;
    this.#models = Object.entries({ ...subjects, ...(settings.sharesDefaultSecret && sharingSubjects) }).map(
      ([name, subject]) => ({ name, subject, value: 0, open: [], index: 0 }),
    );
    this.#random = world.random.fork('administrator');
    world.watch({
      sent: (from, cluster, message, to) => {
        const latest = this.#latest;
        if (message.type !== 'forward' || from !== latest?.node || to === undefined) return;
        if (decodeOperation(message.body.operation, modules).type === latest.type)
          latest.repeat = () => world.network.send(from, to, encode(cluster, message), 'forward');
      },
    });
  }

  begin(untilMs: number): void {
    this.#untilMs = untilMs;
    this.#next(this.#random.pick(this.#models));
  }

  /** A command must be decided, and a read must show that. It may be refused, for example by an older log. */
  demands({ nodes }: Majority): Demand[] {
    const random = this.#random;
    const model = random.pick(this.#models);
    const command: Attempt = (done) => {
      if (this.#isBusy) return done(false);
      this.#command(model, random.pick(nodes), (outcome) =>
        done(outcome !== undefined && (outcome.ok || !retried.has(outcome.error.code))),
      );
    };
    const read: Attempt = (done) => this.#read(model, random.pick(nodes), done);
    return [inOrder([command, read].map((step) => demandOf(`an administrator changes the ${model.name}`, step)))];
  }

  /** Reads every subject through every node. No command is under way any more. */
  judge(withinMs: number): void {
    const world = this.#world;
    for (const model of this.#models)
      for (const node of world.running) {
        let isRead = false;
        const read = (): void =>
          this.#read(model, node, (isRecent) => {
            isRead = isRecent;
            if (!isRecent) this.#think(read);
          });
        read();
        world.runUntil(() => isRead, withinMs, `a read of the ${model.name} through ${node}`, 'eventually-progress');
        model.open = [];
      }
  }

  #next(model: Model): void {
    const random = this.#random;
    this.#isBusy = this.#world.nowMs < this.#untilMs;
    if (!this.#isBusy) return;
    this.#command(model, this.#anyNode(), () => {
      // A key is in danger only after commands about both the secret and the provider.
      const sharing = this.#sharingModels();
      const near = sharing.includes(model) ? random.pick(sharing) : model;
      const next = random.chance(0.75) ? near : random.pick(this.#models);
      this.#think(() => this.#read(model, this.#anyNode(), () => this.#next(next)));
    });
  }

  #command(model: Model, node: NodeId, done: (outcome: Outcome | undefined) => void): void {
    const random = this.#random;
    const { set, remove, isOpaque } = model.subject;
    // A subject that does not exist is removed, too, since the leader handles that case separately.
    const number = random.chance(0.5) ? 0 : ++this.#count;
    const operation = number === 0 ? remove : set(number, { node, exists: model.value > 0 });
    const value = isOpaque ? Math.min(number, 1) : number;
    const before = this.#latest;
    this.#latest = { node, type: operation.type };
    this.#ask(node, operation, (outcome) => {
      if (outcome?.ok && operation.type === 'revokeToken' && model.value > 0) this.#useRevoked(`${model.value}`);
      if (outcome?.ok && model.subject === sharingSubjects.provider && !hasKey(value)) this.#checkKeyStays(operation);
      if (outcome?.ok) Object.assign(model, { value, index: Math.max(model.index, this.#ledger.index) });
      else if (outcome === undefined || unknown.has(outcome.error.code)) model.open.push(value);
      // The network's own duplicates seldom come between the next command and the entry node's next use of its session.
      if (this.#world.nowMs < this.#untilMs && random.chance(this.#settings.delayChance)) before?.repeat?.();
      done(outcome);
    });
  }

  /** The models of the secret and of the provider, if they share the default provider's secret. */
  #sharingModels(): Model[] {
    return this.#models.filter(({ subject }) => Object.values(sharingSubjects).includes(subject));
  }

  /** A command has left the provider without the key. Judges only if the answers tell for certain what was before it. */
  #checkKeyStays({ type }: Operation): void {
    if (!this.#sharingModels().every(({ value, open }) => hasKey(value) && open.length === 0)) return;
    const what = `after ${type}, the key of the provider ${id} goes to the default provider, which no command has named`;
    throw new Violation('anytime-key-stays', what);
  }

  /**
   * Sends a command with a revoked token, as a node does whose API has not heard of the revocation. The command changes
   * nothing, so that no other checker is concerned, and only a leader that carries it out answers `invitationUnknown`.
   */
  #useRevoked(tokenId: string): void {
    const world = this.#world;
    if (!this.#settings.usesRevokedTokens || world.nowMs >= this.#untilMs || world.running.length === 0) return;
    const node = world.random.fork(`revoked token ${tokenId}`).pick(world.running);
    const requester = encodeRequester({ name: id, tokenId, address: '', node, requestId: '' });
    const judge = ({ outcome }: { outcome: Outcome | undefined }): void => {
      if (outcome?.ok === false && outcome.error.code === 'invitationUnknown')
        throw new Violation(
          'anytime-revoked-token',
          `a command through ${node} is carried out with the revoked token ${tokenId}`,
        );
    };
    world.request(node, { type: 'withdrawInvitation', id, withdrawnBy: id }, judge, undefined, requester);
  }

  #read(model: Model, node: NodeId, done: (isRecent: boolean) => void): void {
    const { read, valueIn } = model.subject;
    this.#ask(node, read, (outcome) => {
      if (!outcome?.ok || outcome.asOf === undefined || outcome.asOf.index < model.index) return done(false);
      const value = Number(valueIn(outcome.result) ?? 0);
      if (value !== model.value) {
        const what = `${node} shows the ${model.name} ${valueText(value)}, but it was ${valueText(model.value)}`;
        if (!model.open.includes(value)) throw new Violation(checker, what);
        model.open.splice(model.open.indexOf(value), 1);
      }
      Object.assign(model, { value, index: outcome.asOf.index });
      done(true);
    });
  }

  /** Calls `done` once, without an outcome if none comes in time. */
  #ask(node: NodeId, operation: Operation, done: (outcome: Outcome | undefined) => void): void {
    let isOver = false;
    const end = (outcome?: Outcome): void => {
      if (isOver) return;
      isOver = true;
      if (outcome?.ok === false && outcome.error.code === 'bodyMalformed')
        throw new Violation(checker, outcome.error.message);
      done(outcome);
    };
    this.#world.request(node, operation, ({ outcome }) => end(outcome));
    this.#world.timeline.after(requestTimeoutMs, () => end());
  }

  #anyNode(): NodeId {
    const { running, nodes } = this.#world;
    return this.#random.pick(running.length > 0 ? running : nodes);
  }

  #think(then: () => void): void {
    this.#world.timeline.after(this.#random.between(0, this.#settings.thinkMsMax), then);
  }
}

const valueText = (value: number): string => (value === 0 ? 'removed' : `set to ${value}`);
