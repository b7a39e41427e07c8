import { expect, test } from 'vitest';
import { hasEnded, type MovePhase } from '../../../../node/features/sites/model.ts';
import type { Place } from '../../sites.ts';
import { Roaming, roamer } from './roaming.ts';

/** Strikes, and returns what undoes the fault. */
type Fault = (roaming: Roaming, source: Place) => () => void;

function kill({ world }: Place, node: string): () => void {
  world.crash(node);
  return () => world.restart(node);
}

const faults: Record<string, { strike: Fault; forMs: number }> = {
  'the line is cut': { strike: ({ sites }) => sites.wan().cut(), forMs: 6_500 },
  "home's leader is killed": { strike: ({ home }) => kill(home, home.leader), forMs: 1_000 },
  "the site's leader is killed": { strike: ({ site }) => kill(site, site.leader), forMs: 1_000 },
  "the source's host is killed": {
    strike: (_, source) => kill(source, source.simulation.ledger.agents.get(roamer)?.placement?.host ?? source.leader),
    forMs: 1_000,
  },
};

const steps: MovePhase[] = ['asking', 'sealing', 'copying', 'switching'];

// Each fault takes seconds of processor time, so CI runs one; its swarm draws the others.
const tried = Object.entries(faults).filter(([name]) => !process.env['CI'] || name === "home's leader is killed");

test.each(tried)(
  'an agent runs on one side and loses no task when %s, in each phase of a move out and home',
  (name, { strike, forMs }) => {
    const roaming = new Roaming(name);
    const { home, site, phases } = roaming;
    const ends: string[] = [];
    for (const phase of steps) {
      for (const to of ['eu-1', undefined]) {
        roaming.progress(2);
        const before = roaming.state().epoch;
        phases.length = 0;
        roaming.send({ type: 'siteMove', agent: roamer, site: to, wait: false });
        roaming.workUntil(phase, () => phases.includes(phase));
        const repair = strike(roaming, to === undefined ? site : home);
        const untilMs = home.world.nowMs + forMs;
        roaming.workUntil('the end of the fault', () => home.world.nowMs >= untilMs);
        repair();
        roaming.workUntil('the end of the move', () => phases.some((each) => hasEnded({ phase: each })));
        ends.push(String(phases.at(-1)));
        roaming.progress(2);
        if (phases.at(-1) === 'failed') {
          expect(roaming.view().site?.name, 'the agent has stayed').toBe(to === undefined ? 'eu-1' : undefined);
          roaming.sites.poll(() => roaming.move(to) === 'ok');
          roaming.progress(1);
        }
        expect(roaming.runsOn().map((node) => node[0])).toEqual([to === undefined ? 'h' : 'a']);
        expect(roaming.state().epoch).toBeGreaterThan(before);
        expect(roaming.miscounted()).toEqual([]);
        const source = to === undefined ? site : home;
        roaming.workUntil("the source's copy is gone", () => !source.simulation.ledger.agents.has(roamer));
      }
    }
    // Only a cut before the commit aborts a move, and only a cut lets a task fail.
    const isCut = name === 'the line is cut';
    expect(ends).toEqual(steps.flatMap((phase) => Array(2).fill(isCut && phase !== 'switching' ? 'failed' : 'done')));
    expect([...roaming.errors]).toEqual(isCut ? ['siteUnreachable'] : []);
  },
);
