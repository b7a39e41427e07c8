import { Type } from 'typebox';
import type { FromHost } from '../../kernel/interface/operation.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import type { Call, Handlers, Kernel } from '../../kernel/module.ts';
import { defineOperation } from '../../kernel/operation.ts';
import { Id, number, optional, text, typed, whole } from '../../kernel/schema.ts';
import { nameOf } from '../../kernel/state/member-name.ts';
import { fromBytes } from '../../lib/text.ts';
import { askFork } from '../branches/branch-store.ts';
import type { Instance } from '../hosting/instance.ts';
import { stateOutcome } from '../hosting/state-reads.ts';
import type { BranchEntry, StepName } from '../model/branch.ts';
import type { Beginning, ChangingStep, Delivery } from '../model/inspection.ts';
import { type BranchOutputs, encodeMailbox } from '../model/mailbox.ts';
import { reportWork } from '../requests/unfinished-work.ts';
import { atHost, instanceOf } from './fields.ts';

const read = { kind: 'call', runsOn: 'host' } as const;
const ofFork = { agent: Id, fork: Id, number: whole() };

/** What only an agent's host, or the keeper of one of its forks, can read. */
export const inspectionOperations = {
  state: defineOperation({
    ...read,
    input: atHost,
    /** `state`: the agent's checkpoint, JSON for agents without their own `checkpoint`. */
    output: typed<StepName & { agent: string; state: Uint8Array; provisional?: true; branch?: string }>(),
  }),
  history: defineOperation({
    ...read,
    input: atHost,
    /** `steps`: newest first, without `state` where it is too large. */
    output: typed<FromHost & { begins: Beginning; steps: (ChangingStep & { bytes: number; state?: Uint8Array })[] }>(),
  }),
  output: defineOperation({
    ...read,
    input: atHost,
    output: typed<FromHost & { begins: Beginning; lines: { atMs: number; text: string }[] }>(),
  }),
  mailbox: defineOperation({
    ...read,
    input: atHost,
    /** `mailbox`: from `encodeMailbox`, which keeps users' JSON exact. `deliveries`: one for each of its messages. */
    output: typed<FromHost & { mailbox: Uint8Array; deliveries: Delivery[] }>(),
  }),
  unfinishedWork: defineOperation({
    ...read,
    /** `closedBy`: the log index by which `DeletionGuard` closed the agent. */
    input: { ...atHost, closedBy: optional(whole()) },
    output: Type.Object({
      runs: number('runs of flows that have not ended'),
      approvals: number('open questions of those runs'),
      tasks: number('tasks that are queued, running or dead-lettered'),
      messages: number('messages of the agent without an answer, and messages that wait in an inbox'),
      forks: number('forks, and branches that are not reconciled yet'),
    }),
  }),
  fork: defineOperation({
    ...read,
    input: ofFork,
    output: typed<
      {
        agent: string;
        fork: string;
        number: number;
        base: Uint8Array;
        state: Uint8Array;
        branch: BranchEntry;
      } & BranchOutputs
    >(),
  }),
  forkDelete: defineOperation({ kind: 'command', input: ofFork, output: Type.Object({ agent: text(), fork: text() }) }),
};

const notReady = (agent: string) => refusal(errors.agentNotReady({ agent }));

export function inspectionHandlers(kernel: Kernel): Handlers<typeof inspectionOperations> {
  const { state, context, log, agents } = kernel;
  const { hosting } = agents;
  return {
    state({ agent }, { done }) {
      const instance = unsealed(kernel, agent);
      const { id = '', base } = instance?.assignment.branch ?? {};
      const provisional = base && { epoch: base.epoch, provisional: true as const, branch: id };
      const began = instance?.read((step) => done(step ? stateOutcome(agent, step, provisional) : notReady(agent)));
      if (began !== true) done(notReady(agent));
    },
    history: ({ agent }, { done }) =>
      readAcknowledged(kernel, agent, (instance: Instance) => instance.states.snapshot(), done),
    mailbox: ({ agent }, { done }) => readAcknowledged(kernel, agent, snapshotOfMailbox, done),
    // Needs neither a running instance nor its replicas: output matters most when the agent does not answer.
    output({ agent }, { done }) {
      const instance = instanceOf(agents, agent);
      if (instance === undefined && state.agents.get(agent)?.placement?.host !== context.self)
        return done(notReady(agent));
      const name = instance?.name ?? agent;
      const lines = hosting.output.of(name).map(({ atMs, text }) => ({ atMs, text: fromBytes(text) }));
      const start = instance?.states.isFromCreation === true ? 'creation' : 'arrival';
      const begins = hosting.output.isCut(name) ? 'limit' : start;
      done({ ok: true, result: { ...originOf(kernel, agent, instance), begins, lines } });
    },
    unfinishedWork: (asked, { id, done }) => reportWork({ ...agents, decisions: log }, id, asked, done),
    fork: (asked, { done }) => askFork(log, agents.autonomy.store, (node) => kernel.peers.canReach(node), asked, done),
    forkDelete: ({ agent, fork, number }, { propose }) =>
      propose({ kind: 'forkDelete', agent, branch: fork, number }, () => ({ agent, fork })),
  };
}

/** A sealed copy answers no user: the other copy may have taken steps that this host has not heard of. */
function unsealed({ agents }: Kernel, agent: string): Instance | undefined {
  const instance = instanceOf(agents, agent);
  return instance?.seal.sealedFor === undefined ? instance : undefined;
}

function snapshotOfMailbox(instance: Instance) {
  const { mailbox } = instance;
  const deliveries = instance.deliveries();
  return () => ({ mailbox: encodeMailbox(mailbox), deliveries });
}

function originOf({ state, context }: Kernel, agent: string, instance: Instance | undefined): FromHost {
  const branch = instance?.assignment.branch?.id;
  return { agent, hostName: nameOf(state, context.self), ...(branch !== undefined && { branch }) };
}

/**
 * Takes a snapshot of the instance now, and answers with it when a read of the state would: once all steps so far are
 * durable and the replicas have confirmed the epoch. So the answer shows no step that may still be lost.
 */
function readAcknowledged<T>(
  kernel: Kernel,
  agent: string,
  snapshotOf: (instance: Instance) => () => T,
  done: Call<FromHost & NoInfer<T>>['done'],
): void {
  const instance = unsealed(kernel, agent);
  if (instance === undefined) return done(notReady(agent));
  const snapshot = snapshotOf(instance);
  const began = instance.read((step) =>
    done(step ? { ok: true, result: { ...originOf(kernel, agent, instance), ...snapshot() } } : notReady(agent)),
  );
  if (!began) done(notReady(agent));
}
