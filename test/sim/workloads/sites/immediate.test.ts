import { describe, expect, test } from 'vitest';
import { defaultSettings } from '../../../../node/kernel/model/settings.ts';
import { Roaming, roamer, task } from './roaming.ts';

/** What takes longer on such hardware has waited for a tick or a repetition, ms. */
const limitMs = defaultSettings.tickMs / 2;

/** Home and a site whose hardware and WAN take almost no time. */
class Fast extends Roaming {
  #serial = 0;

  constructor(seed: string, gatherMsMax = 0) {
    super(seed, { plan: { disk: { stallChance: 0 }, gatherMsMax } });
    this.home.world.timeline.hardwareFactor = 0.001;
    this.sites.wan().latencyMs = () => 0.002;
  }

  /** Runs so many rounds with pauses between them, and returns the times of those that were slow, ms. */
  slowRounds(rounds: number, round: (at: number) => void, msMax = limitMs): number[] {
    const { world } = this.home;
    const times = Array.from({ length: rounds }, (_, at) => {
      world.runFor(530);
      const startMs = world.nowMs;
      round(at);
      return Math.round(world.nowMs - startMs);
    });
    return times.filter((ms) => ms > msMax);
  }

  /** Has a task done. The nodes of home take turns as its entry node. */
  ask(): void {
    const { running } = this.home.world;
    this.#serial += 1;
    this.home.result(task(roamer, this.#serial), running[this.#serial % running.length]);
  }

  /** Moves the agent to the site in even rounds, and home in odd ones. */
  moveInTurn(at: number): void {
    this.home.result({ type: 'siteMove', agent: roamer, site: at % 2 === 0 ? 'eu-1' : undefined });
  }
}

describe('linked sites on fast hardware', () => {
  test('home commits a move as soon as the copy has landed at the site', () => {
    const fast = new Fast('landing');
    expect(fast.slowRounds(6, (at) => fast.moveInTurn(at))).toEqual([]);
  });

  test('home reads the last step of a busy agent as soon as that is drained', () => {
    const fast = new Fast('draining');
    const slow = fast.slowRounds(6, (at) => {
      for (let serial = 0; serial < 50; serial++) fast.send(task(roamer, 100 * (at + 1) + serial));
      fast.moveInTurn(at);
    });
    expect(slow).toEqual([]);
  });

  test('a task that has waited for a move runs as soon as the seal is lifted', () => {
    const fast = new Fast('unsealing');
    const slow = fast.slowRounds(12, (at) => {
      const move = fast.send({ type: 'siteMove', agent: roamer, site: at % 2 === 0 ? 'eu-1' : undefined });
      while (move.state === 'waiting') fast.ask();
    });
    expect(slow).toEqual([]);
  });

  test("a task crosses the WAN as soon as the site's next leader has its link", () => {
    const fast = new Fast('next link');
    const { site } = fast;
    fast.move('eu-1');
    const slow = fast.slowRounds(6, () => {
      site.result({ type: 'lead', node: site.world.nodes.find((node) => node !== site.leader) ?? '' });
      fast.ask();
    });
    expect(slow).toEqual([]);
  });

  test('a move waits for no tick when a repeated request arrives in one batch with the commit that it needs', () => {
    const fast = new Fast('batches', 2);
    expect(fast.slowRounds(40, (at) => fast.moveInTurn(at))).toEqual([]);
  });

  test('a site dials when its pause of at most 200 ms has ended', () => {
    const fast = new Fast('redial');
    const wan = fast.sites.wan();
    const redial = (): void => {
      wan.reset();
      fast.sites.runUntil(() => wan.homeNode !== undefined);
    };
    expect(fast.slowRounds(10, redial, 201)).toEqual([]);
  });

  test('a connected site learns of its removal at once', () => {
    const fast = new Fast('removal');
    const slow = fast.slowRounds(1, () => {
      fast.home.result({ type: 'siteRemove', site: 'eu-1' });
      while (fast.site.ask({ type: 'home' }).ok) fast.sites.runFor(5);
    });
    expect(slow).toEqual([]);
  });

  test('home learns at once what the owner allows', () => {
    const fast = new Fast('allowance');
    const slow = fast.slowRounds(3, (at) => {
      const agentsMax = 5 + at;
      fast.site.result({ type: 'homeAllow', allow: { agentsMax } });
      while (fast.home.result({ type: 'site', site: 'eu-1' }).status?.allow.agentsMax !== agentsMax)
        fast.sites.runFor(5);
    });
    expect(slow).toEqual([]);
  });
});
