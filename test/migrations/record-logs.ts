/**
 * Writes old-logs.json.br: for each rule of node/migrations/log-rules.ts a short log, and the snapshot that the state machine
 * of eefb72b7 made of it. Run it with a built checkout of that commit:
 *
 *     node test/migrations/record-logs.ts ../eefb72b7
 */
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { brotliCompressSync } from 'node:zlib';
import { nodeCodeSource } from '../../node/agents/model/node-code.ts';
import { allowanceDefault } from '../../node/features/sites/model.ts';
import type { Applied } from '../../node/kernel/state/applied.ts';
import type { Command, Draft } from '../../node/kernel/state/command.ts';
import { Log } from '../agents/registry/rollout-log.ts';

/** `commands`: the data of the entries from index 1 on. `snapshot`: its bytes as Latin-1. */
export type OldLogs = Record<string, { commands: string[]; snapshot: string }>;

const spec = { strategy: 'least_loaded', capabilities: [], holders: 1 };
const profile = { name: 'n', addresses: [], site: 'a', capabilities: [], admin: '', agentsMax: 1 };
const joining = (node: string): Draft => ({ kind: 'memberJoin', node, boot: 1, start: 's', profile });
const source = { id: 'whole', cluster: 'old', index: 1, takenMs: 2 };
const oldKeys = { keys: { verifying: ['old key'], retired: [] }, inUse: ['own key'] };
const contact = { cluster: 'home', site: 'eu-1', siteId: 's1', credentials: 'keys', addresses: ['there'] };

function remove(log: Log, agent: string): void {
  log.apply({ kind: 'agentDelete', agent });
  log.apply({ kind: 'agentGone', agent, index: log.index });
}

function beginRestore(log: Log): void {
  for (const agent of 'abc') remove(log, agent);
  log.apply({ kind: 'restoreBegin', source });
}

function restoreAgent(log: Log, id: string, name: string, replaces?: number): void {
  const agents = [{ ...spec, name, step: { epoch: 1, sequence: 1 }, formerly: [1] }];
  log.apply({ kind: 'agentsRestore', id, above: 1, code: { type: 't', version: 1, source: 'v1' }, agents, replaces });
  log.apply({ kind: 'agentArrive', agent: name, created: log.agent(name).created, holders: ['n1'] });
}

/** Restores a site with home's agent a, and takes the link over when home's group has got a new agent. */
function takeOverSite(log: Log): void {
  beginRestore(log);
  restoreAgent(log, source.id, 'a');
  log.apply({ kind: 'restoreEnd', id: source.id, ...oldKeys });
  log.apply({ kind: 'groupSet', group: 'team', agentType: 't', replicas: 1, ...spec });
  const group = { name: 'team', since: log.index };
  log.apply({ kind: 'agentsCreate', agentType: 't', name: undefined, base: 'team', count: 1, group, ...spec });
  const record = {
    ...contact,
    allow: { ...allowanceDefault, code: true },
    cursor: 0,
    outcomes: [],
    isConnected: false,
    sinceMs: 0,
  };
  const ties = [{ kind: 'home' as const, record, agents: ['a'], groups: ['team'], types: ['t'], eventsFrom: 1 }];
  log.apply({ kind: 'restoreTies', id: source.id, ties });
}

/** Rolls the code out, or returns to the previous version. The agent a answers in it only if `answers`. */
function rollOut(log: Log, code: string | undefined, version: number, answers = false): void {
  log.begin(code, { previous: code === undefined });
  if (!answers) {
    log.place('a', { version }, false);
    log.apply({ kind: 'rolloutLeave', type: 't', since: log.since, agent: 'a', reason: 'it keeps failing' });
  }
  for (const id of answers ? 'abc' : 'bc') {
    log.upgrade(id, version);
    log.settle(id);
  }
  log.end();
}

/** By name: the highest log version in which the story ends otherwise than today, and the story. */
const stories: Record<string, [version: number, tell: (log: Log) => void]> = {
  'the first limit of agents': [
    1,
    (log) => log.apply({ kind: 'agentsCreate', agentType: 't', name: undefined, base: 'x', count: 49_998, ...spec }),
  ],
  'the first limit of members': [
    1,
    (log) => {
      for (let node = 2; node <= 1_001; node++) log.apply(joining(`n${node}`));
    },
  ],
  'a type that changes its kind': [
    4,
    (log) => {
      log.deploy(nodeCodeSource('flows', {}), ['d']);
      log.begin('v3');
    },
  ],
  'deployments that return to kept code': [
    6,
    (log) => {
      for (const [at, code] of ['v2', 'v1', 'v2', 'v2'].entries()) log.deploy(code, [`d${at}`]);
      log.apply({ kind: 'groupSet', group: 'g', agentType: 't', source: 'v1', replicas: 0, ...spec });
    },
  ],
  "a provider's key that was put before its restore": [
    7,
    (log) => {
      const key = { id: 'k', copies: [] };
      for (const secret of [{ name: 'SAME' }, { name: 'OTHER', agentType: 't' }, { name: 'USED' }])
        log.apply({ kind: 'secretPut', secret: { ...secret, sealed: 'AAAA', key } });
      beginRestore(log);
      const secrets = ['SAME', 'OTHER', 'USED'].map((name) => ({
        kind: 'secret' as const,
        name,
        changedMs: 0,
        isForProvider: true,
      }));
      const provider = { name: 'mock', url: 'http://provider.invalid', models: [], secret: 'USED' };
      log.apply({
        kind: 'restoreRecords',
        id: source.id,
        batch: 0,
        records: [{ kind: 'provider', provider }, ...secrets],
      });
    },
  ],
  "a site's take-over": [7, takeOverSite],
  'the replacement of an agent of home': [
    8,
    (log) => {
      takeOverSite(log);
      log.place('a');
      restoreAgent(log, 'single', 'a', log.agent('a').created);
      log.apply({ kind: 'agentGone', agent: 'a', index: log.state.deletedAgents.get('a')?.index ?? 0 });
    },
  ],
  'usage of a former member': [
    9,
    (log) => {
      for (const [at, node] of ['n1', 'gone', 'other', 'n1'].entries())
        log.apply({ kind: 'usageReport', batch: { node, id: `${at}`, rows: [] } });
    },
  ],
  'two rollbacks without an agent': [
    10,
    (log) => {
      rollOut(log, 'v2', 2, true);
      for (const [code, version] of [
        [undefined, 1],
        ['v3', 3],
        [undefined, 1],
      ] as const)
        rollOut(log, code, version);
    },
  ],
  'the move of an agent that a rollback has left': [
    10,
    (log) => {
      rollOut(log, 'v2', 2, true);
      rollOut(log, undefined, 1);
      log.place('a');
      const secretHash = 'a'.repeat(64);
      const invitation = { id: 's1', site: 'eu-1', secretHash, homeKey: 'home-key', invitedBy: 'ada' };
      log.apply({ kind: 'siteInvite', homeCluster: 'home', invitation, validMs: 60_000 });
      log.apply({ kind: 'siteRedeem', id: 's1', secretHash, publicKey: 'site-key' });
      log.apply({ kind: 'siteLink', siteId: 's1', link: 'l', node: 'n1', cluster: 'site', eventsFrom: 1 });
      log.apply({ kind: 'siteMoveBegin', agent: 'a', site: 'eu-1' });
    },
  ],
  'a program that names no version': [11, (log) => log.apply(joining('n2'))],
  'restores, which did not pause': [
    11,
    (log) => {
      beginRestore(log);
      const token = { id: 'old', name: 'old', role: 'admin', expiresMs: 9, listedBy: 'me' } as const;
      const secret = { kind: 'secret', name: 'LOST', changedMs: 3, isForProvider: false } as const;
      log.apply({ kind: 'restoreRecords', id: source.id, batch: 0, records: [{ kind: 'token', token }, secret] });
      restoreAgent(log, source.id, 'a');
      log.deploy(undefined, ['own']);
      log.apply({ kind: 'restoreEnd', id: source.id, ...oldKeys });
      log.apply({ kind: 'restoreTies', id: source.id, ties: [] });
      restoreAgent(log, 'single', 'copy');
      log.begin('v2');
    },
  ],
  'a full list of tokens': [
    11,
    (log) => {
      // At the time 7 of this log all have expired. One has done so more than a week ago when the list is full.
      for (let id = 1; id <= 1_002; id++) {
        const expiresMs = id === 1_000 ? -8 * 24 * 3_600_000 : 1;
        log.apply({ kind: 'tokenList', token: { id: `${id}`, name: '', role: 'read', expiresMs, listedBy: 'me' } });
      }
    },
  ],
};

const ofRelease = (file: string) => import(join(resolve(process.argv[2] ?? ''), 'node/agents/registry', file));
const { ClusterState } = await ofRelease('cluster-state.ts');
const { applyOnce } = await ofRelease('apply-once.ts');
const { encodeCommand } = await ofRelease('command.ts');
const { encodeState } = await ofRelease('state-snapshot.ts');

const logs: OldLogs = {};
for (const [name, [version, tell]] of Object.entries(stories)) {
  const commands: string[] = [];
  const log = new Log(new ClusterState(), (state, command: Command, index): Applied => {
    commands.push(Buffer.from(encodeCommand(command)).toString());
    state.raftIndex = index;
    const { news, result } = applyOnce(state, JSON.parse(commands.at(-1) ?? ''), state.index);
    if (!result.ok) console.log(`${name}: ${command.kind} is refused: ${result.error.message}`);
    return news ?? result;
  });
  if (version > 1) log.apply({ kind: 'logVersionRaise', version });
  tell(log);
  logs[name] = { commands, snapshot: Buffer.from(encodeState(log.state)).toString('latin1') };
}
writeFileSync(join(import.meta.dirname, 'old-logs.json.br'), brotliCompressSync(JSON.stringify(logs)));
