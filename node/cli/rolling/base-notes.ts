import { nodeMajorMin } from '../../../docker/base-image.ts';
import type { NodeSetup } from '../../../docker/upgrade/node-setup.ts';
import { namesText } from '../output/program-text.ts';
import type { Goal } from './roll.ts';

/**
 * Says which containers get another base image in an upgrade, and which keep one whose Node is too old. The latter is no
 * reason to refuse: a node that does not start is put back.
 */
export function baseNotes(setups: readonly NodeSetup[], { wanted, isBack }: Goal): string[] {
  const noteOf = (setup: NodeSetup): string | undefined => {
    const { base, nodeMajor = nodeMajorMin } = setup.container ?? {};
    const next = wanted(setup)?.container?.base ?? base;
    if (next !== base || setup.lacking.includes('--base')) return `the base image changes to ${next}.`;
    if (isBack || nodeMajor >= nodeMajorMin) return undefined;
    return (
      `the base image${base === undefined ? '' : ` ${base}`} stays. It has Node ${nodeMajor}, but Conclave needs Node ` +
      `${nodeMajorMin}, so nodes and agents may fail on it. To replace it, repeat this command with "--base <image>".`
    );
  };
  return [...Map.groupBy(setups, noteOf)].flatMap(([note, own]) =>
    note === undefined ? [] : [`${namesText(own.map(({ name }) => name))}: ${note}`],
  );
}
