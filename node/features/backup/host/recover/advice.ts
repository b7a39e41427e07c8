import { majorityOf } from '../../../../../consensus/quorum.ts';
import {
  byLog,
  isRemoved,
  longerLogStep,
  longerLogText,
  lostVoters,
  nameOf,
  redeployedOf,
  redeployedStep,
  redeployedText,
  type Survivor,
} from './survivor.ts';

/** An inspected directory: the survivor in it, or the reason why it cannot be used. */
export type Inspected = { directory: string } & (
  | { survivor: Survivor; problem: undefined }
  | { survivor: undefined; problem: string; isInUse?: boolean }
);

export interface Inspection {
  inspected: Inspected[];
  /** Best survivor to recover from; undefined when there is none. */
  best: Survivor | undefined;
  /** Arguments of `conclave` for the recovery; undefined when none is advisable. */
  command: string[] | undefined;
  /** The next step and its reason, in a sentence or two. */
  advice: string;
}

/** Finds the best of the inspected directories to recover from, and says what to do next. */
export function adviseOn(found: readonly Inspected[]): Inspection {
  const readable = found.flatMap(({ survivor }) => survivor ?? []);
  const inspected = found.map((one): Inspected => {
    if (one.survivor === undefined || !isRemoved(one.survivor, readable)) return one;
    return { directory: one.directory, survivor: undefined, problem: `${one.survivor.name} was removed for good.` };
  });
  // A node that runs is not lost. A command without it would leave it in the old cluster, with all that only it has.
  const inUse = inspected.flatMap((one) => (one.survivor === undefined && one.isInUse ? one.directory : []));
  if (inUse.length > 0) {
    const advice = `A node still runs on ${inUse.join(', ')}. Stop every node, and inspect again.`;
    return { inspected, best: undefined, command: undefined, advice };
  }
  const usable = inspected.flatMap(({ survivor }) => (survivor && survivor.voters.length > 0 ? [survivor] : []));
  const all = inspected.flatMap(({ survivor }) => survivor ?? []);
  return { inspected, ...advise(usable, all) };
}

function advise(usable: readonly Survivor[], all: readonly Survivor[]): Omit<Inspection, 'inspected'> {
  const [longest] = [...usable].sort(byLog);
  const best = usable.find((survivor) => isUnfinished(survivor, all)) ?? longest;
  if (best === undefined) {
    const advice = 'None of these can be recovered from. Look for data directories of other nodes.';
    return { best, command: undefined, advice };
  }
  const { recovered } = best;
  const others = all.filter(({ node, cluster }) => node !== best.node && cluster !== '');
  const begun = recovered?.cluster === best.cluster ? recovered : undefined;
  const strange = others.filter(({ cluster }) => cluster !== best.cluster && cluster !== begun?.from);
  if (strange.length > 0) {
    const ids = [...new Set([best, ...strange].map(({ cluster }) => cluster))];
    const advice = `These are of different clusters (${ids.join(', ')}). Inspect those of one only.`;
    return { best: undefined, command: undefined, advice };
  }
  if (begun !== undefined && others.some(({ cluster }) => cluster !== best.cluster)) {
    const longer = longerLogText(begun, others);
    const next = longer === undefined ? 'The same command completes it.' : `${longer}. ${longerLogStep}`;
    const advice = `A recovery from ${best.name} was begun and is not complete. ${next}`;
    return { best, command: commandFor(best, others, begun.from), advice };
  }
  const present = best.voters.filter((voter) => all.some(({ node }) => node === voter));
  if (present.length >= majorityOf(best.voters.length)) {
    const advice = `${present.length} of ${best.voters.length} voters are here, a majority: start them, there is nothing to recover.`;
    return { best, command: undefined, advice };
  }
  const lost = lostVoters(best, present).map((voter) => nameOf(best, voter));
  const redeployed = redeployedOf(best, all);
  const advice =
    `The best survivor is ${best.name}: its log ends last, at term ${best.lastTerm}, index ${best.lastIndex}. ` +
    `Go on only if ${lost.join(', ')} will never come back: what only they knew is lost then.` +
    (redeployed.length > 0 ? ` ${redeployedText(redeployed)}. ${redeployedStep}` : '');
  return { best, command: commandFor(best, others, best.cluster), advice };
}

/**
 * Whether a recovery began from this survivor, and others still belong to the lost cluster. Only this survivor has the
 * record of it, and its log need not end last.
 */
function isUnfinished({ cluster, recovered }: Survivor, all: readonly Survivor[]): boolean {
  if (recovered?.cluster !== cluster) return false;
  const clusters = new Set(all.map((survivor) => survivor.cluster).filter((id) => id !== '' && id !== cluster));
  return clusters.size === 1 && clusters.has(recovered.from);
}

function commandFor(best: Survivor, others: readonly Survivor[], cluster: string): string[] {
  const followers = others.flatMap(({ directory }) => ['--and', directory]);
  return ['recover', '--force-new-cluster', best.directory, ...followers, '--confirm', cluster];
}
