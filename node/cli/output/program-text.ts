import type { nodeJson } from '../../http/json/views.ts';

type NodeJson = ReturnType<typeof nodeJson>;
type Told = NodeJson['program'];

const namesToldMax = 5;

/** Names a program as semantic versioning does: the version, and the build after a plus sign. `null`: it is not known. */
export const versionText = (program: Pick<NonNullable<Told>, 'version' | 'build'> | null): string =>
  program === null ? '?' : `${program.version}+${program.build}`;

/** Lists a few names, and counts the others. */
export function namesText(names: readonly string[]): string {
  const more = names.length > namesToldMax ? ` and ${names.length - namesToldMax} more` : '';
  return `${names.slice(0, namesToldMax).join(', ')}${more}`;
}

/** Says which formats each program of the members knows, one line for each. */
export function programLines(nodes: readonly NodeJson[]): string[] {
  const members = nodes.filter(({ status, program }) => status !== 'left' && program);
  const describe = (program: Told): string => {
    const { wire, disk, log } = program?.formats ?? {};
    return `${versionText(program)} speaks wire ${wire}, disk ${disk} and log versions up to ${log}`;
  };
  const byProgram = Map.groupBy(members, ({ program }) => describe(program));
  return [...byProgram].map(([text, own]) => `${text}: ${namesText(own.map(({ name }) => name))}`);
}

/** The same, only for a cluster that runs more than one program. */
export function mixedText(nodes: readonly NodeJson[]): string[] {
  const lines = programLines(nodes);
  return lines.length > 1 ? lines : [];
}
