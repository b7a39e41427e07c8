/** A family of samples in Prometheus' text format. */
export interface Family {
  name: string;
  help: string;
  type: string;
  samples: { name: string; labels: Record<string, string>; value: number }[];
}

const unescaped = (text: string): string =>
  text.replaceAll(/\\(.)/g, (_, character: string) => (character === 'n' ? '\n' : character));

/** Reads the text format 0.0.4 strictly: each family has its help and its type first, and its samples together. */
export function readExposition(text: string): Family[] {
  const families: Family[] = [];
  if (!text.endsWith('\n')) throw new Error('the last line does not end');
  for (const line of text.slice(0, -1).split('\n')) {
    const [, keyword, name = '', rest = ''] = /^# (HELP|TYPE) ([a-z_]+) (.+)$/.exec(line) ?? [];
    const family = families.at(-1);
    if (keyword === 'HELP') {
      if (families.some((each) => each.name === name)) throw new Error(`${name} comes twice`);
      families.push({ name, help: unescaped(rest), type: '', samples: [] });
    } else if (keyword === 'TYPE' && family?.name === name) family.type = rest;
    else {
      const [, sample = '', labels = '', value = ''] = /^([a-z_]+)(?:\{(.*)\})? (\S+)$/.exec(line) ?? [];
      if (family === undefined || family.type === '' || !sample.startsWith(family.name))
        throw new Error(`stray: ${line}`);
      const pairs = [...labels.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"(?:,|$)/g)];
      if (pairs.map(([pair]) => pair).join('') !== labels) throw new Error(`labels of ${line}`);
      const each = pairs.map(([, label = '', quoted = '']) => [label, unescaped(quoted)]);
      family.samples.push({ name: sample, labels: Object.fromEntries(each), value: Number(value) });
    }
  }
  return families;
}
