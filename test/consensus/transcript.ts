import { type Configuration, type Entry, entryKinds, Raft, type RaftOptions } from '../../consensus/raft.ts';
import type { Disk } from './disk.ts';
import { membersText, Narrator } from './narrator.ts';
import { type Envelope, Stage } from './stage.ts';

type Step = [pattern: RegExp, act: (player: Player, ...words: string[]) => void];

const name = '(\\w+)';
const names = '(\\w+(?: \\w+)*)';
const step = (pattern: string, act: Step[1]): Step => [new RegExp(`^${pattern}$`), act];

/** All steps that a transcript may contain. */
const steps: Step[] = [
  step(`voters ${names}`, (player, voters) => player.found(split(voters))),
  step(`at most (\\d+) entries in a message`, (player, count) => player.limitMessages(Number(count))),
  step(`at most (\\d+) bytes in a chunk`, (player, count) => player.limitChunks(Number(count))),
  step(`${name} has ((?:\\d+ ?)+) in term (\\d+)`, (player, id, terms, term) =>
    player.add(id, split(terms).map(Number), Number(term)),
  ),
  step(`${name} is new`, (player, id) => player.add(id, [], 0)),
  step(`${name} wakes`, (player, id) => player.stage.wake(id)),
  step(`(\\d+) ms pass`, (player, ms) => player.pass(Number(ms))),
  step(`${name} hears ${name}`, (player, to, from) => player.hear(player.stage.envelopes(from, to))),
  step(`${name} hears ${name} once`, (player, to, from) => player.hear(player.stage.envelopes(from, to).slice(0, 1))),
  step(`${name} hears ${name} again`, (player, to, from) => player.hearAgain(from, to)),
  step(`${name} hears ${name} late`, (player, to, from) => player.hear(player.stage.envelopes(from, to, true))),
  step(`what ${name} says to ${name} is late`, (player, from, to) => {
    for (const envelope of player.stage.envelopes(from, to)) envelope.isDelayed = true;
  }),
  step(`what ${name} says to ${name} is lost`, (player, from, to) => {
    for (const envelope of player.stage.envelopes(from, to)) player.stage.lose(envelope);
  }),
  step(`all else is lost`, (player) => player.loseAll()),
  step(`${name} saves`, (player, id) => player.saveAll(id)),
  step(`${name} saves once`, (player, id) => player.stage.save(id)),
  step(`${name} is told again of its write (\\d+)`, (player, id, place) => player.tellAgain(id, Number(place))),
  step(`${name} asks ${names} for votes`, (player, id, voters) => player.askForVotes(id, split(voters))),
  step(`${name} crashes`, (player, id) => player.stage.crash(id)),
  step(`${name} crashes with (\\d+) writes? through`, (player, id, through) => player.stage.crash(id, Number(through))),
  step(`${name} restarts`, (player, id) => player.stage.start(id)),
  step(`${name} proposes ${name}`, (player, id, text) => player.propose(id, text)),
  step(`${name} reads`, (player, id) => player.read(id)),
  step(`${name} compacts and keeps (\\d+)`, (player, id, kept) => player.compact(id, Number(kept))),
  step(`${name} transfers leadership to ${name}`, (player, id, to) => player.transfer(id, to)),
  step(`${name} changes to voters ${names}, learners ${names}`, (player, id, voters, learners) =>
    player.change(id, split(voters), split(learners)),
  ),
  step(`${name} changes to voters ${names}`, (player, id, voters) => player.change(id, split(voters), [])),
  step(`${name} loses the connection to ${name}`, (player, id, peer) => {
    player.stage.on(id, (raft, now) => raft.peerLost(peer, now));
  }),
  step(`${names} talk alone`, (player, ids) => player.talkAlone(split(ids))),
  step(`logs`, (player) => player.tellLogs()),
  step(`state of ${name}`, (player, id) => player.tellState(id)),
  step(`members at ${name}`, (player, id) => player.tellMembers(id)),
];

/**
 * Runs a transcript and returns it with the output of each step. Indented lines are the output of an earlier run, lines
 * that begin with # are comments; every other line is a step.
 */
export function play(story: string): string {
  const player = new Player();
  const kept = story
    .trimEnd()
    .split('\n')
    .filter((line) => !line.startsWith('  '));
  const told = kept.flatMap((line) => {
    if (line === '' || line.startsWith('#')) return [line];
    player.act(line);
    return [line, ...player.narrator.take().map((said) => `  ${said}`)];
  });
  return `${told.join('\n')}\n`;
}

class Player {
  readonly narrator = new Narrator();
  /** Every message is shown. */
  #options: Partial<RaftOptions> = { commitDelayMsMax: 0 };
  // There is no randomness in a transcript: every timeout is the mean one.
  #stage: Stage | undefined;
  #founded: Entry[] = [];
  #heard = new Map<string, Envelope>();

  get stage(): Stage {
    this.#stage ??= new Stage(this.#options, () => 0.5, this.narrator.watch);
    return this.#stage;
  }

  act(line: string): void {
    for (const [pattern, act] of steps) {
      const words = pattern.exec(line)?.slice(1);
      if (words === undefined) continue;
      act(this, ...words);
      return;
    }
    throw new Error(`unknown step: ${line}`);
  }

  limitMessages(entriesPerMessageMax: number): void {
    this.#options = { ...this.#options, entriesPerMessageMax };
  }

  limitChunks(snapshotChunkBytes: number): void {
    this.#options = { ...this.#options, snapshotChunkBytes };
  }

  found(voters: string[]): void {
    this.#founded = Raft.bootstrapEntries({ voters, learners: [] });
  }

  /** A log with these terms; its first entry is the configuration. */
  add(id: string, terms: number[], term: number): void {
    const entries = terms.map((of, place): Entry => {
      const founding = this.#founded[place];
      return founding ?? { index: place + 1, term: of, kind: entryKinds.command, data: Buffer.from(`of${of}`) };
    });
    this.stage.add(id, entries, { term, vote: '' });
    this.narrator.take();
  }

  pass(ms: number): void {
    this.stage.nowMs += ms;
  }

  hear(envelopes: Envelope[]): void {
    if (envelopes.length === 0) this.narrator.tell('(nothing)');
    for (const envelope of envelopes) {
      this.#heard.set(`${envelope.from} ${envelope.to}`, envelope);
      this.stage.deliver(envelope);
    }
  }

  hearAgain(from: string, to: string): void {
    const envelope = this.#heard.get(`${from} ${to}`);
    if (envelope !== undefined) this.stage.deliver(envelope);
  }

  loseAll(): void {
    this.stage.wire = this.stage.wire.filter(({ isDelayed }) => isDelayed);
  }

  saveAll(id: string): void {
    while (this.stage.save(id));
  }

  tellAgain(id: string, place: number): void {
    const persist = this.stage.actor(id).written[place - 1];
    if (persist === undefined) throw new Error(`${id} made no write ${place}`);
    this.stage.on(id, (raft, now) => raft.durable(persist, now));
    this.tellState(id);
  }

  propose(id: string, text: string): void {
    const proposed = this.stage.on(id, (raft, now) => raft.propose(Buffer.from(text), now));
    if (!proposed.ok) this.narrator.tell(`${id} refuses: ${proposed.reason}`);
  }

  read(id: string): void {
    const read = this.stage.on(id, (raft, now) => raft.read(now));
    if (!read.ok) this.narrator.tell(`${id} refuses: ${read.reason}`);
  }

  compact(id: string, kept: number): void {
    if (!this.stage.compact(id, kept)) this.narrator.tell(`${id} refuses`);
  }

  transfer(id: string, to: string): void {
    const begun = this.stage.on(id, (raft, now) => raft.transferLeadership(to, now));
    if (!begun) this.narrator.tell(`${id} refuses`);
  }

  change(id: string, voters: string[], learners: string[]): void {
    const next: Configuration = { voters, learners };
    const proposed = this.stage.on(id, (raft, now) => raft.changeConfiguration(next, now));
    if (!proposed.ok) this.narrator.tell(`${id} refuses: ${proposed.reason}`);
  }

  /** A candidacy that reaches only these nodes. The winner's messages about its log stay in flight. */
  askForVotes(id: string, voters: string[]): void {
    const isVote = ({ message: { type } }: Envelope): boolean => type === 'voteRequest' || type === 'voteReply';
    this.narrator.isBrief = true;
    this.stage.wake(id);
    this.#talk([id, ...voters], isVote);
    this.narrator.isBrief = false;
    this.stage.wire = this.stage.wire.filter((envelope) => envelope.isDelayed || !isVote(envelope));
  }

  /** Lets some nodes send and write everything, with a short description. Messages to other nodes are lost. */
  talkAlone(ids: string[]): void {
    this.narrator.isBrief = true;
    this.#talk(ids, () => true);
    this.narrator.isBrief = false;
    this.loseAll();
  }

  #talk(ids: string[], isMeant: (envelope: Envelope) => boolean): void {
    const isAmong = ({ from, to, isDelayed }: Envelope): boolean =>
      !isDelayed && ids.includes(from) && ids.includes(to);
    for (let turn = 0; turn < 1_000; turn += 1) {
      const envelope = this.stage.wire.find((one) => isAmong(one) && isMeant(one));
      if (envelope !== undefined) this.stage.deliver(envelope);
      const saved = ids.filter((id) => this.stage.actor(id).raft !== undefined && this.stage.save(id));
      if (envelope === undefined && saved.length === 0) return;
    }
    throw new Error('the nodes never stop sending');
  }

  tellLogs(): void {
    for (const { id, raft, disk } of this.stage.actors.values()) {
      const fate = raft ? `commit ${raft.commitIndex}` : 'down';
      this.narrator.tell(`${id}: ${logText(raft, disk)}, ${fate}`);
    }
  }

  tellMembers(id: string): void {
    this.narrator.tell(`${id}: ${membersText(this.stage.node(id).configuration())}`);
  }

  tellState(id: string): void {
    const { role, term, commitIndex, rejectedCount } = this.stage.node(id);
    this.narrator.tell(`${id}: ${role} of term ${term}, commit ${commitIndex}, ${rejectedCount} rejected`);
  }
}

/** The terms of a log, as the paper draws them; entries that are not on disk yet are in brackets. */
function logText(raft: Raft | undefined, disk: Disk): string {
  const { index, term } = raft?.base ?? disk.base;
  const stored = disk.entries.filter((entry) => entry.index > index).map((entry) => entry.term);
  const length = (raft?.lastIndex ?? disk.lastIndex) - index;
  const held = raft ? Array.from({ length }, (_, i) => raft.entry(index + i + 1)?.term ?? 0) : stored;
  let same = 0;
  while (same < held.length && held[same] === stored[same]) same += 1;
  const compacted = disk.base.index === index ? `[${index}/${term}]` : `([${index}/${term}])`;
  const saved = [...(index > 0 ? [compacted] : []), ...held.slice(0, same)].join(' ');
  return same < held.length ? `${saved} (${held.slice(same).join(' ')})` : saved;
}

function split(words: string): string[] {
  return words.trim().split(' ');
}
