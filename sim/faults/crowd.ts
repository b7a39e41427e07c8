import type { ProcessorSettings } from '../engine/processor.ts';
import type { Random } from '../engine/random.ts';

/** Many nodes on one machine, as after `conclave up 20 --processes`: their handshakes alone keep its cores busy. */
export interface Crowd {
  processor: ProcessorSettings;
  /** Duration of the faults in virtual minutes. */
  minutes: number;
}

/** Such a run costs as much as several others, so it is rare, and short unless the user gives its length. */
const crowdChance = 0.01;
const minutes = 0.05;
const minutesMax = 0.5;

/** Draws a crowd of 12 to 20 nodes; undefined in most runs, and if the user wishes a long one. */
export function drawCrowd(random: Random, wishedMinutes = minutes): Crowd | undefined {
  if (wishedMinutes > minutesMax || !random.chance(crowdChance)) return undefined;
  return { processor: { cores: 2, slowness: 1, nodes: 12 + random.below(9) }, minutes };
}
