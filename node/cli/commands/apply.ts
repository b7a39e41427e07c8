import type { Command } from 'commander';
import { partOf } from '../client/agent-path.ts';
import type { Client } from '../client/client.ts';
import type { Session } from '../client/session.ts';
import { CallRefused } from '../output/command-error.ts';
import { print } from '../output/output.ts';
import type { PlanJson } from '../output/plan-text.ts';
import { codeBody, type Module, noteAgentFile, readModule } from '../packaging/bundle.ts';
import { uploadLargeCode } from '../packaging/large-code.ts';
import { agentsText, type Change, changesTo, type GroupJson, type Present } from './changes.ts';
import { type Declaration, readDeclaration } from './declaration.ts';
import { Deletion, forced, yesOption } from './deletion.ts';
import { pathToChange, untilThere } from './group-commands.ts';
import { type TypeJson, untilOver } from './upgrade.ts';

interface ApplyOptions {
  file: string;
  prune?: boolean;
  dryRun?: boolean;
  yes?: boolean;
  wait?: boolean;
}

const noCode = { source: undefined };
const pathOfType = (type: string, rest: string): string => `/types/${partOf(type)}/${rest}`;

/** Registers `conclave apply`, which makes a cluster match a declaration. */
export function registerApply(program: Command, session: Session): void {
  program
    .command('apply')
    .description('apply a file that declares types and groups of agents')
    .requiredOption('-f, --file <path>', 'YAML or JSON file; - for standard input')
    .option('--prune', 'delete groups that the file does not declare, with their agents')
    .option('--dry-run', 'show what would change, and change nothing')
    .option(...yesOption)
    .option('--wait', 'wait until all agents answer and all code is rolled out; exit code 1 if that fails')
    .addHelpText(
      'after',
      '\nExamples:\n  conclave apply -f examples/cluster.yaml --dry-run\n  conclave apply -f cluster.yaml --prune --yes --wait',
    )
    .action((options: ApplyOptions) => session.withClient((client) => apply(client, session, options)));
}

async function apply(client: Client, session: Session, options: ApplyOptions): Promise<void> {
  const { console, globals } = session;
  const { json, timeout } = globals;
  const tell = (text: string): void => void console.err.write(`${text}\n`);
  const declared = await readDeclaration(options.file);
  for (const folder of declared.types.values()) noteAgentFile(folder, console);
  const modules = await modulesOf(declared);
  const present = await presentOf(client, modules);
  const changes = changesTo(declared, present, options.prune === true);
  const work = { declared, modules, present };
  // The cluster checks every change before the first one is made.
  const waits: string[] = [];
  for (const change of changes) waits.push(...(await foresee(client, change, work)));
  const answer = { changes, waits, applied: options.dryRun !== true };
  const diff = [...changes.flatMap(({ texts }) => texts), ...waits].join('\n') || 'Nothing to change.';
  if (options.dryRun) return print(console, json, answer, () => diff);
  tell(diff);
  const { yes } = options;
  const deletes = changes.flatMap((change) => change.deletes);
  const deletion = new Deletion({ yes, mayAsk: options.file !== '-' }, console);
  await deletion.confirmAgents(client, deletes);
  const rollouts: TypeJson[] = [];
  for (const [at, change] of changes.entries()) {
    const rollout = await deletion
      .send((force) => perform(client, change, work, force))
      .catch((error: unknown) => {
        if (at > 0)
          tell(`${at} of ${changes.length} changes were made and stay. The change of "${change.name}" failed:`);
        throw error;
      });
    if (rollout !== undefined) rollouts.push(rollout);
    tell(`${at + 1} of ${changes.length} done: ${change.kind === 'upgrade' ? 'type' : 'group'} ${change.name}`);
  }
  if (options.wait) {
    for (const rollout of rollouts) await untilOver(client, rollout, false, tell);
    await untilThere(client, [...declared.groups.keys()], { timeoutS: timeout, tell });
  }
  print(console, json, answer, () => (changes.length === 0 ? 'The cluster matches the file.' : 'Applied.'));
}

/** Reads the code of the declared types, by their names. */
async function modulesOf({ types }: Declaration): Promise<Map<string, Module>> {
  const modules = new Map<string, Module>();
  for (const [type, folder] of types) modules.set(type, await readModule(folder));
  return modules;
}

async function presentOf(client: Client, modules: ReadonlyMap<string, Module>): Promise<Present> {
  const { groups } = await client.get<{ groups: GroupJson[] }>('/groups');
  const types = new Map<string, { known: boolean; same: boolean }>();
  for (const [type, module] of modules) {
    types.set(type, await client.post(pathOfType(type, 'compare'), codeBody(module)));
  }
  return { groups, types };
}

interface Work {
  declared: Declaration;
  modules: ReadonlyMap<string, Module>;
  present: Present;
}

/**
 * Predicts which agents of a change would have to wait for a node, or would preempt others. Rejects with the error that
 * the cluster would return.
 */
async function foresee(client: Client, { kind, name }: Change, work: Work): Promise<string[]> {
  const group = kind === 'group' ? work.declared.groups.get(name) : undefined;
  if (group === undefined) return [];
  const { type, replicas, strategy, ...others } = group;
  const present = work.present.groups.find((each) => each.group === name)?.agents.length ?? 0;
  const count = Math.max(1, replicas - present);
  const deploy = { ...others, agent_type: type, deployment_strategy: strategy, count, ...codeOfNew(type, work) };
  const plan = await planOf(client, deploy);
  return plan === undefined || replicas <= present ? [] : waitsIn(plan, name, count);
}

/**
 * The plan of a deployment; undefined for remote agents, which plans do not cover. Only these are refused with
 * `commandInvalid`, after the cluster has checked their type and strategy.
 */
async function planOf(client: Client, deploy: object): Promise<PlanJson | undefined> {
  try {
    return await client.post<PlanJson>('/plan', { kind: 'deploy', deploy });
  } catch (error) {
    if (error instanceof CallRefused && error.body.code === 'commandInvalid') return undefined;
    throw error;
  }
}

/** Describes the preemptions and the agents without a node in the plan for `count` new agents of a group. */
function waitsIn({ moves, unplaced, cut }: PlanJson, group: string, count: number): string[] {
  const preemptions = moves
    .filter(({ preempted }) => preempted !== undefined)
    .map(({ reason }) => `${group}: ${reason}`);
  // Only preempted agents come from a node.
  const displaced = unplaced.filter(({ from }) => from !== null);
  const lines = [...preemptions, ...displaced.map(({ agent, reason }) => `${group}: ${agent} would wait: ${reason}`)];
  const waiting = unplaced.filter(({ from }) => from === null);
  const [first] = waiting;
  if (first === undefined) return lines;
  const more = cut === null ? '' : ` (${cut})`;
  return [...lines, `${waiting.length} of ${agentsText(count)} of ${group} would wait: ${first.reason}${more}`];
}

/** Returns the code of a type that the cluster does not know yet. */
const codeOfNew = (type: string, { modules, present }: Work): object =>
  present.types.get(type)?.known === false ? codeBody(modules.get(type) ?? noCode) : {};

/** Performs a change and resolves once it is decided; returns the rollout, if the change starts one. */
async function perform(
  client: Client,
  { kind, name }: Change,
  work: Work,
  force: boolean,
): Promise<TypeJson | undefined> {
  const { declared, modules, present } = work;
  if (kind === 'upgrade') {
    const module = modules.get(name) ?? noCode;
    await uploadLargeCode(client, module);
    return client.post<TypeJson>(pathOfType(name, 'upgrade'), codeBody(module));
  }
  const path = forced(pathToChange(name, present.groups.find((each) => each.group === name)?.replicas ?? 0), force);
  if (kind === 'remove') await client.delete(path);
  else {
    const group = declared.groups.get(name);
    const type = group?.type ?? '';
    if (present.types.get(type)?.known === false) await uploadLargeCode(client, modules.get(type) ?? noCode);
    await client.put(path, { ...group, ...codeOfNew(type, work) });
  }
  return undefined;
}
