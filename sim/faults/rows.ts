import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { MemoryPages } from '../../node/store/memory-rows.ts';
import type { Disk } from '../engine/disk.ts';
import { anyRunning, type Fault, fault, type Scene } from './fault.ts';
import { crashFor, hosted, isolate } from './moves.ts';

const headOf = (table: string): string => `\0${table}`;
const pagesOf = (pages: MemoryPages, table: string): string[] =>
  pages.keysIn({ from: `\x01${table}\0`, to: `\x01${table}\x01` });
const recordsOf = (pages: MemoryPages, table: string): string[] =>
  pages.records.get(headOf(table)) ? [headOf(table), ...pagesOf(pages, table)] : pagesOf(pages, table);

/** Damages tables of a node, if other replicas have their rows. In half of the strikes the machine is off meanwhile. */
function damage(scene: Scene, node: NodeId, tables: readonly string[], text: string, harm: () => void, isOff = false) {
  const { world, losses, random, lastsMs } = scene;
  if (tables.length === 0 || world.gone.has(node)) return;
  if (!tables.every((table) => losses.mayDamage(node, table))) return;
  if (isOff || random.chance(0.5)) crashFor(scene, node, lastsMs / 4);
  world.act('fault', node, text);
  harm();
  for (const table of tables) world.host(node).disk.damagedTables.add(table);
}

/** Flips a bit of a page or of a table's head, or deletes that record. */
function damagePage(scene: Scene): void {
  const { world, random } = scene;
  const node = anyRunning(scene);
  if (node === undefined) return;
  const { rows } = world.host(node).disk;
  const [table] = random.shuffle(rows.tables());
  if (table === undefined) return;
  const { records } = rows.pages;
  const key = random.pick(recordsOf(rows.pages, table));
  const isLost = random.chance(0.5);
  damage(scene, node, [table], `a page of the rows of ${table} ${isLost ? 'is lost' : 'has a turned bit'}`, () => {
    if (isLost) return void records.delete(key);
    const bytes = Uint8Array.from(records.get(key) ?? []);
    const at = random.below(bytes.length);
    records.set(key, bytes.with(at, (bytes[at] as number) ^ (1 << random.below(8))));
  });
}

function replaceTable(pages: MemoryPages, table: string, older: MemoryPages | undefined): void {
  for (const key of recordsOf(pages, table)) pages.records.delete(key);
  for (const key of older === undefined ? [] : recordsOf(older, table))
    pages.insert(key, older?.records.get(key) as Uint8Array);
}

/** Deletes one table or all of them, or puts back what they had a while ago. The node's other records stay. */
function loseTables(scene: Scene): void {
  const { world, random, lastsMs, schedule } = scene;
  const node = anyRunning(scene);
  if (node === undefined) return;
  const { disk } = world.host(node);
  const older = random.chance(0.5) ? disk.rows.pages.copy() : undefined;
  schedule(lastsMs / 2, () => {
    const all = disk.rows.tables();
    const tables = random.chance(0.5) ? all : random.shuffle(all).slice(0, 1);
    const what = tables === all ? 'all its rows' : `the rows of ${tables[0]}`;
    const text = `${what} are ${older === undefined ? 'lost' : 'replaced by an older copy'}`;
    const harm = (): void => {
      for (const table of tables) replaceTable(disk.rows.pages, table, older);
    };
    damage(scene, node, tables, text, harm, older !== undefined && isInUse(scene, node, disk, tables));
  });
}

/**
 * Whether an instance reads one of the tables, or one is being copied. Older pages have the right checksums, so only the
 * head of a table tells that it went back, and nobody reads that between two rows.
 */
function isInUse({ world, losses }: Scene, node: NodeId, disk: Disk, tables: readonly string[]): boolean {
  const isUsed = (table: string): boolean => {
    const { active, placement } = losses.ledger.agents.get(table) ?? {};
    const isHosted = world.instances().some((it) => it.node === node && it.agent === table);
    return isHosted || [active?.host, placement?.host].includes(node) || disk.replicas.get(table)?.isComplete !== true;
  };
  return tables.some(isUsed);
}

/** These steps are more than a small log keeps, and their rows more than a few small pieces. */
const missedSteps = 30;
const missedStepEveryMs = 15;
/** Too short for the leader to replace the replica, ms. */
const lagMsMax = 1_500;

/**
 * A replica misses steps, or its table loses them afterwards. Then its link to the host is slow, and each piece of its copy
 * is followed by a task. Other copies are over in a few milliseconds, before their source has folded a step.
 */
function lagBehind(scene: Scene): void {
  const { world, losses, random, lastsMs, schedule } = scene;
  // The host needs a majority without that replica.
  const found = hosted(scene).find(({ holders }) => holders.length > 2);
  if (found === undefined) return;
  const { agent, host, holders } = found;
  const [replica] = random.shuffle(world.running.filter((node) => node !== host && holders.includes(node)));
  if (replica === undefined) return;
  const { disk } = world.host(replica);
  const older = random.chance(0.5) ? disk.rows.pages.copy() : undefined;
  const lagMs = random.between(missedSteps * missedStepEveryMs, lagMsMax);
  world.act('fault', replica, `it falls behind with ${agent}, and then has a slow link to ${host}`);
  if (older === undefined) isolate(scene, [host], [replica], lagMs);
  for (let step = 0; step < missedSteps; step++) schedule(step * missedStepEveryMs, () => scene.poke(agent, host));
  schedule(lagMs, () => {
    if (world.gone.has(replica)) return;
    if (older !== undefined && losses.mayDamage(replica, agent) && !isInUse(scene, replica, disk, [agent])) {
      world.act('fault', replica, `the rows of ${agent} are replaced by an older copy`);
      replaceTable(disk.rows.pages, agent, older);
      disk.damagedTables.add(agent);
    }
    world.network.slow(host, replica, random.between(10, 100));
    schedule(lastsMs, () => world.network.slow(host, replica, 1));
    disturbCopy(scene, { agent, host, replica }, world.nowMs + lastsMs);
    scene.poke(agent, host);
  });
}

/** Sends a task behind each piece that the host sends to the replica, which crashes after some of them. */
function disturbCopy(scene: Scene, copy: { agent: string; host: NodeId; replica: NodeId }, untilMs: number): void {
  const { world, random, schedule } = scene;
  const { agent, host, replica } = copy;
  scene.next('copy', (source, target) => {
    if (world.nowMs >= untilMs) return;
    disturbCopy(scene, copy, untilMs);
    if (source !== host || target !== replica) return;
    schedule(0, () => {
      scene.poke(agent, host);
      if (random.chance(0.25) && !world.gone.has(replica)) crashFor(scene, replica, random.between(50, 500));
    });
  });
}

/** Faults of the tables of rows. The node keeps its identity and its promises, and repairs them from other replicas. */
export const rowFaults = {
  damagedPage: fault('rows', "a page of a replica's rows is lost, or a bit of it turns", damagePage, {
    everyMsMin: 2_000,
    everyMsMax: 10_000,
  }),
  lostRows: fault(
    'rows',
    'the rows of one replica, or all of a node, are lost or replaced by an older copy',
    loseTables,
  ),
  laggingReplica: fault(
    'rows',
    'a replica misses or loses steps, and is copied slowly while its agent goes on; it may crash meanwhile',
    lagBehind,
    { everyMsMin: 8_000, everyMsMax: 25_000, lastsMsMin: 2_000, lastsMsMax: 5_000 },
  ),
} satisfies Record<string, Fault>;
