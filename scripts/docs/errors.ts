import { modules } from '../../node/modules.ts';
import { blocks, code, prose, table } from './markdown.ts';

/** The heading for the errors of each HTTP status. Those with the status 0 never reach HTTP. */
const headings: ReadonlyMap<number, string> = new Map([
  [400, '400: the request is malformed'],
  [401, '401: the token is missing or invalid'],
  [403, '403: the request is not allowed'],
  [404, '404: there is no such thing'],
  [405, '405: the path has other methods'],
  [408, '408: send the request again'],
  [409, '409: the current state does not allow the request'],
  [410, '410: gone for good'],
  [412, '412: a precondition does not hold'],
  [413, '413: the request is too large'],
  [422, '422: the request cannot be carried out'],
  [424, '424: a home, proxy or relay cannot be used'],
  [429, '429: a queue is full, so retry later'],
  [500, '500: a fault of the node or of a site'],
  [502, '502: the target of the proxy failed'],
  [503, '503: retry, at this node or another'],
  [504, '504: no outcome in time'],
  [508, '508: a loop'],
  [0, "Only in a node's log"],
]);

/** Every error code with its meaning, by HTTP status. */
export function errorsPart(): string {
  const all = [...modules.errors].toSorted(([one], [other]) => one.localeCompare(other, 'en'));
  const byStatus = Map.groupBy(all, ([, { status }]) => status);
  for (const status of byStatus.keys())
    if (!headings.has(status))
      throw new Error(`The status ${status} has no heading. Add one in ${import.meta.filename}.`);
  const sections = [...headings].flatMap(([status, heading]) => {
    const rows = byStatus.get(status)?.map(([name, { meaning }]) => [code(name), prose(meaning)]);
    return rows === undefined ? [] : [`## ${heading}`, table(['code', 'meaning'], rows)];
  });
  return blocks(...sections);
}
