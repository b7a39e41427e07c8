import { tableOf as textTable } from '../../node/cli/output/output.ts';
import type { Mutant } from './mutant.ts';
import type { SwarmResult } from './swarm.ts';

/** A mutant with its result. */
export interface Result {
  mutant: Mutant;
  caught: SwarmResult;
  /** The seeds that it was given. */
  seedsMax: number;
}

const whatLengthMax = 100;

/** A defect must be found by a violated guarantee; a harmless change and the unchanged program must pass. */
export function isAsItShouldBe({ mutant, caught }: Result): boolean {
  return caught.how === (mutant.harmless ? 'nothing' : 'violation');
}

const titles = ['mutant', 'area', 'found by', 'after seeds', 'runs', 'what was seen'];

/** One row for each mutant, with marks at unexpected results, and the counts. */
export function tableOf(results: readonly Result[]): string {
  return `${textTable(titles, results.map(rowOf))}\n${summaryOf(results)}`;
}

function rowOf(result: Result): string[] {
  const { mutant, caught, seedsMax } = result;
  const mark = isAsItShouldBe(result) ? '' : '! ';
  const kind = mutant.harmless ? 'harmless' : mutant.area;
  const seeds = caught.how === 'nothing' ? `none of ${seedsMax}` : String(caught.seeds);
  const what = caught.how === 'nothing' ? '' : shortly(caught.what, finderOf(caught));
  return [`${mark}${mutant.name}`, kind, finderOf(caught), seeds, String(caught.runs), what];
}

function finderOf(caught: SwarmResult): string {
  if (caught.how === 'violation') return caught.checker;
  return caught.how === 'crash' ? 'a crash' : 'nothing';
}

/** The first line, without the checker's name before it. */
function shortly(text: string, checker: string): string {
  const [first = ''] = text.split('\n');
  const line = first.startsWith(`${checker}: `) ? first.slice(checker.length + 2) : first;
  return line.length > whatLengthMax ? `${line.slice(0, whatLengthMax - 1)}…` : line;
}

/** The number of defects found, and of harmless changes accepted. */
export function summaryOf(results: readonly Result[]): string {
  const harmless = results.filter(({ mutant }) => mutant.harmless);
  const defects = results.filter(({ mutant }) => !mutant.harmless);
  const right = (some: readonly Result[]): string => `${some.filter(isAsItShouldBe).length} of ${some.length}`;
  return `${right(defects)} defects found by a broken promise, ${right(harmless)} harmless programs not flagged`;
}

/** The same for programs. */
export function jsonOf(results: readonly Result[], complete: boolean): string {
  return JSON.stringify({
    ok: complete && results.every(isAsItShouldBe),
    complete,
    mutants: results.map((result) => {
      const { mutant, caught, seedsMax } = result;
      const { name, area, what, file, harmless = false } = mutant;
      return { name, area, file, defect: what, harmless, ok: isAsItShouldBe(result), seedsMax, ...caught };
    }),
  });
}
