import { keys } from '../../node/kernel/log/records.ts';
import { defaultSettings } from '../../node/kernel/model/settings.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { fromBytes } from '../../node/lib/text.ts';
import type { Disk, DiskCopy, DiskTrouble } from '../engine/disk.ts';
import { anyRunning, type Fault, fault, type Scene } from './fault.ts';
import { crashFor, hosted } from './moves.ts';

/** A node has written what a `hello` told it of another disk, ms. */
const helloDurableMs = 500;
/** A node has written what other messages told it, even if its clock is a fifth too slow, ms. */
const messageDurableMs = 1.3 * defaultSettings.disksWrittenMs;

/** Faults of a node that can delay its writes. */
const slowsDown = /pause|suspended|overloaded|slow|clock|its disk (hangs|is full)/;

/**
 * Follows, by the messages that arrive, which nodes can tell that another node's disk was ahead of a copy with this last
 * batch. Returns whether a node can.
 */
function witnesses({ world, losses, isOver }: Scene, copied: NodeId, batch: number): (node: NodeId) => boolean {
  /** For each node that was told, the time from which it also knows that after a restart, ms. */
  const durableMs = new Map<NodeId, number>();
  const mayForget = (node: NodeId): void => {
    if (world.nowMs < (durableMs.get(node) ?? 0)) durableMs.delete(node);
  };
  world.watch({
    happened(node, event) {
      if (event.type !== 'message' || event.from !== copied || event.cluster === '' || isOver()) return;
      if ((event.disk?.batch ?? 0) <= batch || world.host(node).disk.trouble !== undefined) return;
      const fromMs = world.nowMs + (event.message.type === 'hello' ? helloDurableMs : messageDurableMs);
      durableMs.set(node, Math.min(fromMs, durableMs.get(node) ?? fromMs));
    },
    // The process may end or slow down before the write.
    acted: ({ kind, node, text }) => kind === 'fault' && slowsDown.test(text) && mayForget(node),
    ended: mayForget,
  });
  // Nodes forget the disks of former members.
  const isMember = (): boolean => losses.ledger.members.get(copied)?.membership === 'alive';
  return (node) => isMember() && (durableMs.get(node) ?? Number.POSITIVE_INFINITY) <= world.nowMs;
}

const replicaReplacedMs = 4_000;
const pokeEveryMs = 100;
/** Time after which a node with an older disk has been refused, if it reaches any other node, ms. */
const refusedMs = 8_000;
/** A supervisor starts an older copy again this often at most, and at this interval. */
const crashLoop = { startsMax: 40, everyMs: 100 };

/**
 * Replaces a replica of an agent while the agent's host is busy and its disk is slow, so that the host is the last one
 * to write each step.
 */
function changeReplicasSlowly(scene: Scene): void {
  const { world, losses, random, lastsMs, schedule } = scene;
  const found = hosted(scene).find(({ holders }) => holders.length >= 3);
  const lost =
    found && random.shuffle(found.holders).find((node) => ![found.host, losses.ledger.leader].includes(node));
  if (found === undefined || lost === undefined) return;
  const { agent, host } = found;
  const { disk } = world.host(host);
  world.act('fault', host, `its disk is slow while ${agent}, which it runs, loses ${lost}`);
  disk.slowness = random.between(20, 300);
  crashFor(scene, lost, replicaReplacedMs + lastsMs);
  for (let atMs = 0; atMs < replicaReplacedMs; atMs += pokeEveryMs) schedule(atMs, () => scene.poke(agent, host));
  schedule(replicaReplacedMs + lastsMs / 2, () => {
    world.act('mend', host, 'its disk has its usual speed');
    disk.slowness = 1;
  });
}

/**
 * Returns whether every majority that the node could be part of has another member that can tell that the node's disk
 * was ahead of the copy. Where too few members can, the older disk cannot be detected and nothing is guaranteed.
 */
function isKnownToBeOlder({ losses }: Scene, node: NodeId, canTell: (other: NodeId) => boolean): boolean {
  const knows = (other: NodeId): boolean => !losses.isLost(other) && canTell(other);
  return losses.ledger.configurations.every((voters) => {
    // In an overlay a join request waits for no voter, so whichever of them leads has to know.
    const partnersMin = losses.isFullMesh ? Math.floor(voters.length / 2) + (voters.includes(node) ? 0 : 1) : 1;
    return voters.filter((voter) => voter !== node && !knows(voter)).length < partnersMin;
  });
}

/**
 * Copies a disk while its process is paused, as for a virtual machine, or while it goes on. Restores the copy after the
 * node has acknowledged more.
 */
function restoreOlderCopy(scene: Scene): void {
  const { world, losses, random, lastsMs, schedule } = scene;
  const node = anyRunning(scene);
  if (node === undefined || losses.isLost(node)) return;
  const isPaused = random.fork('copied').chance(0.3);
  if (isPaused) world.pause(node, random.chance(0.3));
  else world.act('fault', node, 'its disk is copied while it goes on');
  const copy = world.host(node).disk.copy();
  const canTell = witnesses(scene, node, copy.batch);
  const confirmedStart = confirmedStartOn(world.host(node).disk);
  // The copy of an only voter is a majority by itself, and leads before it has met a node that can tell.
  const isOnlyVoter = losses.ledger.configurations.some((voters) => voters.length === 1 && voters[0] === node);
  const copiedMs = isPaused ? random.between(600, 2_000) : messageDurableMs;
  if (isPaused) schedule(copiedMs, () => world.resume(node));
  schedule(copiedMs + lastsMs, () => {
    if (isOnlyVoter || !losses.mayLose(node) || !isKnownToBeOlder(scene, node, canTell)) return;
    world.crash(node);
    if (scene.variant === 'outage') for (const other of world.running) crashFor(scene, other, 0);
    losses.damage(node);
    const { disk } = world.host(node);
    const { batch } = disk;
    // A copy that lacks only writes of unconfirmed starts can catch up, which is a documented limit.
    const mayLoop = confirmedStart !== undefined && confirmedStart === confirmedStartOn(disk);
    disk.putBack(copy);
    world.act('fault', node, 'an operator puts an older copy of its disk in the place of what is there');
    world.restart(node);
    if (mayLoop) startUntilAt(scene, node, batch);
    schedule(refusedMs, () => world.replace(node));
  });
}

/** Returns the number of the last start on a disk, if enough voters have compared the disk since. */
function confirmedStartOn(disk: Disk): string | undefined {
  const boot = disk.read(keys.boot);
  return boot === undefined || disk.read(keys.unconfirmed) !== undefined ? undefined : fromBytes(boot);
}

/** Starts a node again and again until its disk has as many batches, if it lacks so few that this can succeed. */
function startUntilAt({ world, schedule }: Scene, node: NodeId, batch: number): void {
  const { disk } = world.host(node);
  if (batch - disk.batch > crashLoop.startsMax) return;
  let hasCaughtUp = false;
  for (let starts = 1; starts <= crashLoop.startsMax; starts++) {
    schedule(starts * crashLoop.everyMs, () => {
      if (hasCaughtUp || world.gone.has(node)) return;
      world.crash(node);
      hasCaughtUp = disk.batch >= batch;
      if (hasCaughtUp) world.act('fault', node, 'its older copy has caught up by its starts');
      world.restart(node);
    });
  }
}

/**
 * Records that a node's disk is damaged. The node quarantines its store at the next start; otherwise an operator
 * replaces the machine.
 */
function damage({ world, losses, lastsMs, schedule }: Scene, node: NodeId, text: string): void {
  losses.damage(node);
  world.act('fault', node, text);
  schedule(lastsMs, () => {
    if (!world.gone.has(node)) world.replace(node);
  });
}

/** Flips a bit of a stored record, or of the database's log, while the machine is off. */
function flipBit(scene: Scene): void {
  const { world, losses, random, lastsMs, schedule } = scene;
  const node = random.pick(world.nodes);
  if (!losses.mayLose(node)) return;
  world.crash(node);
  const { disk } = world.host(node);
  const isInLog = scene.variant === 'rottenLog';
  const place = isInLog ? disk.rotLog(random) : disk.rot(random);
  schedule(lastsMs / 2, () => {
    if (world.host(node).state === 'off') world.restart(node);
  });
  // An empty disk cannot be damaged: the machine continues, and may soon have the only copy of a record.
  if (place === undefined) return;
  damage(
    scene,
    node,
    isInLog ? `a bit turned in byte ${place} of its database's log` : `a bit of its record "${place}" turned`,
  );
}

/** Copies a disk, and later crashes its node and damages the disk with the help of the copy. `harm` returns what it did. */
function harmLater(scene: Scene, harm: (disk: Disk, before: DiskCopy) => string | undefined): void {
  const { world, losses, lastsMs, schedule } = scene;
  const node = anyRunning(scene);
  if (node === undefined) return;
  const { disk } = world.host(node);
  const before = disk.copy();
  schedule(lastsMs, () => {
    if (!losses.mayLose(node)) return;
    world.crash(node);
    const text = harm(disk, before);
    if (text !== undefined) damage(scene, node, text);
    world.restart(node);
  });
}

/** Crashes a node whose disk has lost some or all of its last writes. */
function loseWrites(scene: Scene): void {
  const { random, lastsMs } = scene;
  harmLater(scene, (disk, before) => {
    const count = disk.lose(before, random.pick([1, 0.5, 0.1]), random);
    return count > 0 ? `${count} of its records are as they were ${Math.round(lastsMs)} ms ago` : undefined;
  });
}

/** Puts the records of a copy, with which another process went on, beside the mark of this node. */
const mixHistories = (scene: Scene): void =>
  harmLater(scene, (disk, before) =>
    disk.mixWith(before) ? 'its records are those of a copy with which another process went on' : undefined,
  );

function trouble(scene: Scene, kind: DiskTrouble): void {
  const node = anyRunning(scene);
  if (node === undefined) return;
  const { world } = scene;
  world.setDiskTrouble(node, kind);
  scene.schedule(scene.lastsMs, () => {
    if (world.gone.has(node)) return;
    world.setDiskTrouble(node, undefined);
    // A failed write ends the process, so somebody has to start it again.
    if (world.host(node).state === 'off') world.restart(node);
  });
}

/** Operators' faults with disks. Consensus alone has no protection against them. */
export const copyFaults = {
  olderCopy: fault(
    'operator',
    'a disk is copied while its node stands still or goes on, and later replaced by that copy',
    restoreOlderCopy,
    // Others write only now and then what they know of a disk, so an early copy finds its moment in a short run.
    { everyMsMin: 4_000, everyMsMax: 20_000, lastsMsMax: 3_000 },
  ),
} satisfies Record<string, Fault>;

/** Faults of disks. Torn and lost batches are part of every crash. */
export const diskFaults = {
  slowDisk: fault('disk', 'syncs of one disk take 5 to 100 times as long', (scene) => {
    const node = anyRunning(scene);
    if (node === undefined) return;
    const { disk } = scene.world.host(node);
    disk.slowness = scene.random.between(5, 100);
    scene.world.act('fault', node, `its disk is ${Math.round(disk.slowness)} times as slow`);
    scene.schedule(scene.lastsMs, () => {
      scene.world.act('mend', node, 'its disk has its usual speed');
      disk.slowness = 1;
    });
  }),
  slowHost: fault('disk', 'a holder of an agent dies while the disk of its host is slow', changeReplicasSlowly, {
    everyMsMin: 8_000,
    everyMsMax: 25_000,
    lastsMsMin: 1_000,
    lastsMsMax: 4_000,
  }),
  diskError: fault('disk', 'every write to one disk fails, which ends the process', (scene) => trouble(scene, 'error')),
  diskFull: fault('disk', 'one disk is full, which ends the process', (scene) => trouble(scene, 'full')),
  diskHangs: fault(
    'disk',
    'no write to one disk ends, which ends the process after a minute',
    (scene) => trouble(scene, 'hung'),
    { everyMsMin: 20_000, everyMsMax: 90_000, lastsMsMax: 90_000 },
  ),
  bitRot: fault(
    'disk',
    'a bit of a record or of the write-ahead log turns while the machine is off; it is replaced by a new one',
    flipBit,
    { everyMsMin: 20_000, everyMsMax: 90_000 },
  ),
  lostWrites: fault(
    'disk',
    'a disk loses some or all of its last writes, though it had confirmed them; it is replaced by a new one',
    loseWrites,
    { everyMsMin: 8_000, everyMsMax: 60_000, lastsMsMin: 1_500 },
  ),
  mixedStore: fault(
    'disk',
    'the records of a disk are replaced by those of a copy on which a process went on; it is replaced by a new one',
    mixHistories,
    { everyMsMin: 20_000, everyMsMax: 90_000, lastsMsMin: 1_500 },
  ),
  wipe: fault(
    'wipe',
    'a machine is lost with its disk, and an empty one starts at its address',
    (scene) => {
      const { world, losses, random } = scene;
      const node = random.pick(world.nodes);
      if (losses.mayLose(node)) world.replace(node, random.between(0, scene.lastsMs));
    },
    { everyMsMin: 20_000, everyMsMax: 90_000 },
  ),
} satisfies Record<string, Fault>;
