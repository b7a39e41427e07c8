import { hasCode } from '../agents/model/agent-type.ts';
import { nodeCodeOf, nodeCodeSource } from '../agents/model/node-code.ts';
import { pruned } from '../agents/registry/type-version.ts';
import { restoreKeys } from '../features/backup/restore/cluster-restore-apply.ts';
import type { RestoredKeys } from '../features/backup/restore/restore.ts';
import { backupOf } from '../features/backup/state.ts';
import { textForHome } from '../features/sites/limits.ts';
import { homeOf, movesOf } from '../features/sites/state.ts';
import { errors, toErrorBody } from '../kernel/model/errors.ts';
import type { Slice, Table } from '../kernel/registry.ts';
import type { Decided } from '../kernel/state/apply-once.ts';
import type { ClusterState, TypeRecord } from '../kernel/state/cluster-state.ts';
import type { Command } from '../kernel/state/command.ts';
import { withInboxCode } from './inbox-type.ts';

/** Applies a command by the present rules. */
export type Apply = (command: Command) => Decided;

/**
 * One difference between the state machine of an earlier release and the present one. A rule wraps the present applier:
 * it hides from it what the old one did not look at, or undoes what the old one did not do.
 */
interface Rule {
  /** The rule holds while the log has a lower version. */
  below: number;
  apply(state: ClusterState, command: Command, next: Apply): Decided;
}

interface StoredSecret {
  name: string;
  agentType?: string | undefined;
}

/** What the rules read and change of the gateway's slice. */
interface Gateway {
  providers: readonly { name: string; secret?: string }[];
  secrets: readonly StoredSecret[];
  usage: { batches: Map<string, string> };
}

const gatewayOf = ({ slices }: ClusterState): Gateway => slices['gateway'] as Slice & Gateway;
const isSameSecret = (a: StoredSecret, b: StoredSecret): boolean => a.name === b.name && a.agentType === b.agentType;

/** Refuses a command as an applier would: the session of its sender records the result. */
const refused = ({ atMs, by }: Command, reason: string, next: Apply): Decided =>
  next({ kind: 'outcome', error: toErrorBody(errors.commandInvalid({ reason })), atMs, ...(by && { by }) });

/** The type for which a command, or the order of home in it, brings code. */
function codeIn(command: Command): { name: string; source: string; isDeployed: boolean } | undefined {
  const order = command.kind === 'homeIntent' ? command.intent.order : command;
  const isDeployed = order.kind === 'agentsCreate' || order.kind === 'groupSet' || order.kind === 'deploy';
  if (!isDeployed && order.kind !== 'upgrade' && order.kind !== 'rolloutBegin') return undefined;
  const name = order.kind === 'rolloutBegin' ? order.type : order.agentType;
  return hasCode(order) ? { name, source: order.source ?? '', isDeployed } : undefined;
}

/** Runs `apply` while `prefix` stands before the present source of a type, or before its other sources. */
function withPrefixedCode(
  { types }: ClusterState,
  type: TypeRecord,
  { prefix, of }: { prefix: string; of: 'present' | 'others' },
  apply: () => Decided,
): Decided {
  type Edit = (source: string) => string;
  const edited = (record: TypeRecord, edit: Edit, editOthers: Edit): TypeRecord => ({
    ...record,
    source: edit(record.source),
    ...(record.others && { others: record.others.map((other) => ({ ...other, source: editOthers(other.source) })) }),
  });
  const keep: Edit = (source) => source;
  const add: Edit = (source) => prefix + source;
  const remove: Edit = (source) => (source.startsWith(prefix) ? source.slice(prefix.length) : source);
  types.set(type.type, of === 'present' ? edited(type, add, keep) : edited(type, keep, add));
  const decided = apply();
  types.set(type.type, edited(types.get(type.type) as TypeRecord, remove, remove));
  return decided;
}

/** The agent that a command would let leave for another cluster. */
function leavingAgent(state: ClusterState, command: Command): string | undefined {
  if (command.kind === 'siteMoveBegin') return command.agent;
  if (command.kind === 'siteMoveSeal') return movesOf(state).get(command.move)?.agent;
  const order = command.kind === 'homeIntent' ? command.intent.order : undefined;
  return order?.kind === 'moveSeal' ? order.name : undefined;
}

/** The releases 256b772 to eefb72b7 raised the log to a version between 2 and 11 at the first use of a feature. */
export const rules: readonly Rule[] = [
  {
    // The limits were 50,000 agents and 1,000 members.
    below: 2,
    apply(state, command, next) {
      const { quotas } = state;
      state.quotas = { ...quotas, agentsMax: 50_000, membersMax: 1_000 };
      const decided = next(command);
      state.quotas = quotas;
      return decided;
    },
  },
  {
    // A type could change between ordinary code and the code of flows or blobs.
    below: 5,
    apply(state, command, next) {
      const code = codeIn(command);
      const type = code && state.types.get(code.name);
      const kind = nodeCodeOf(code?.source ?? '');
      if (type === undefined || nodeCodeOf(type.source) === kind) return next(command);
      const prefix = `${kind === undefined ? '' : nodeCodeSource(kind, {})}\0kind\0`;
      return withPrefixedCode(state, type, { prefix, of: 'present' }, () => next(command));
    },
  },
  {
    // Deployed code got a new number even if its type still kept that code under an old one.
    below: 7,
    apply(state, command, next) {
      const code = codeIn(command);
      const type = code?.isDeployed ? state.types.get(code.name) : undefined;
      if (type?.others === undefined) return next(command);
      return withPrefixedCode(state, type, { prefix: '\0kept\0', of: 'others' }, () => next(command));
    },
  },
  {
    // The restored key of a provider did not keep the cluster's own secrets of that name from agents.
    below: 8,
    apply(state, command, next) {
      if (command.kind !== 'restoreRecords') return next(command);
      const gateway = gatewayOf(state);
      const { secrets, providers } = gateway;
      const records = command.records.map((record) =>
        record.kind === 'secret' && secrets.some((known) => isSameSecret(known, record as typeof record & StoredSecret))
          ? { ...record, isForProvider: false }
          : record,
      );
      const decided = next({ ...command, records });
      const added = gateway.providers.filter(({ name }) => providers.every((known) => known.name !== name));
      const unchanged = secrets.filter(({ name }) => added.every(({ secret }) => secret !== name));
      gateway.secrets = gateway.secrets.map((secret) => unchanged.find((old) => isSameSecret(old, secret)) ?? secret);
      return decided;
    },
  },
  {
    // A site's take-over gave home only the agents of the backup, not those that home's groups had got since.
    below: 8,
    apply(state, command, next) {
      const { agents } = state;
      const home = homeOf(state);
      if (command.kind !== 'restoreTies') return next(command);
      const tied = command.ties.flatMap((tie) => (tie.kind === 'home' && home.record === undefined ? tie.agents : []));
      const ofHome = new Set([...home.agents, ...tied.filter((agent) => agents.get(agent)?.origin !== undefined)]);
      const decided = next(command);
      for (const agent of home.agents) if (!ofHome.has(agent)) home.agents.delete(agent);
      return decided;
    },
  },
  {
    // An agent of home that a restore had replaced became the owner's, and home was told that it is gone.
    below: 9,
    apply(state, command, next) {
      const { agents } = state;
      const home = homeOf(state);
      const decided = next(command);
      const { news } = decided;
      if (command.kind === 'agentGone' && news && agents.has(command.agent) && home.agents.delete(command.agent)) {
        const atMs = Math.max(0, Math.floor(command.atMs));
        home.addEvent({ kind: news.kind, text: textForHome(news.text), agents: [command.agent], atMs });
      }
      return decided;
    },
  },
  {
    // A batch of usage dropped the last batches of all former members, and kept the place of its node in the order.
    below: 10,
    apply(state, command, next) {
      if (command.kind !== 'usageReport') return next(command);
      const { batches } = gatewayOf(state).usage;
      const { node, id } = command.batch;
      const before = new Map(batches);
      const decided = next(command);
      if (batches.get(node) === before.get(node)) return decided;
      batches.clear();
      for (const [other, last] of before) if (state.members.has(other)) batches.set(other, last);
      batches.set(node, id);
      return decided;
    },
  },
  {
    // Rollouts that ended without an agent kept only the last version that may have written its state.
    below: 11,
    apply(state, command, next) {
      const decided = next(command);
      if (command.kind !== 'rolloutEnd') return decided;
      const marked = state.agents.ofType(command.type).filter(({ firstWrittenBy }) => firstWrittenBy !== undefined);
      for (const agent of marked) state.changeAgent(agent, { firstWrittenBy: undefined });
      if (marked.length > 0) state.types.set(command.type, pruned(state, state.types.get(command.type) as TypeRecord));
      return decided;
    },
  },
  {
    // An agent without which a rollout had ended was refused a move to another cluster, as if it were being upgraded.
    below: 11,
    apply(state, command, next) {
      const agent = state.agents.get(leavingAgent(state, command) ?? '');
      if (agent?.writtenBy === undefined) return next(command);
      state.changeAgent(agent, { upgrade: { rollout: 0, from: agent.writtenBy, settled: false } });
      const decided = next(command);
      state.changeAgent(state.agents.get(agent.id) ?? agent, { upgrade: agent.upgrade });
      return decided;
    },
  },
  {
    // The profile of a program of log version 1 named no version.
    below: 12,
    apply({ logVersion }, command, next) {
      const isTooOld = command.kind === 'memberJoin' && command.profile.logVersion === undefined && logVersion > 1;
      return isTooOld ? refused(command, 'its program is too old', next) : next(command);
    },
  },
  {
    // A restored cluster was not paused, and the end of its restore brought the old keys for tokens.
    below: 12,
    apply(state, command, next) {
      const decided = next(command);
      const backup = backupOf(state);
      if (decided.news === undefined || backup.restore === undefined) return decided;
      if (command.kind === 'restoreBegin') {
        const { isPaused: _, brought: __, ...restore } = backup.restore;
        backup.restore = restore;
      }
      if (command.kind === 'restoreEnd') {
        const { keys, inUse, atMs } = command as typeof command & { keys: RestoredKeys; inUse: string[] };
        restoreKeys(state, keys, inUse, atMs);
      }
      return decided;
    },
  },
  {
    // Also a full list of 1,000 tokens kept each of them for a week after its end.
    below: 12,
    apply(state, command, next) {
      if (command.kind !== 'tokenList') return next(command);
      const tokens = state.slices['tokens'] as Table<{ expiresMs: number }>;
      if (tokens.size < 1_000 || tokens.has(command.token.id)) return next(command);
      const before = [...tokens];
      const expired = before.filter(([, { expiresMs }]) => expiresMs + 7 * 24 * 3_600_000 < command.atMs);
      if (tokens.size - expired.length >= 1_000)
        return refused(command, 'the cluster lists 1000 tokens, each until a week after its end', next);
      for (const [id] of expired) tokens.delete(id);
      const decided = next(command);
      if (decided.news !== undefined) return decided;
      tokens.clear();
      for (const [id, token] of before) tokens.set(id, token);
      return decided;
    },
  },
  {
    // The code of inboxes was a bundle in the log. As the last rule, this one sees a command before all others.
    below: 12,
    apply: (_state, command, next) =>
      next(command.kind === 'agentsCreate' || /restore/i.test(command.kind) ? withInboxCode(command) : command),
  },
];
