/**
 * The OpenAPI document lists the codes of errors and events in the order in which they were released. Each row names a
 * code, and the codes of modules that follow it. New codes need no row: they come last.
 */
const followers: Record<string, readonly string[]> = {
  providerUnknown: ['accountUnknown', 'accountExists', 'tokenUnknown'],
  planOutdated: ['keyUnknown', 'keyChanged', 'kvFull'],
  logVersionRaised: ['accountAdded', 'accountPasswordSet', 'accountRemoved'],
  providerDeleted: ['tokenListed', 'tokenRevoked'],
};

export function inPublishedOrder<Row>(table: ReadonlyMap<string, Row>): [string, Row][] {
  const placed = new Set(Object.values(followers).flat());
  const withFollowers = (code: string): string[] => [code, ...(followers[code] ?? []).flatMap(withFollowers)];
  const codes = [...table.keys().filter((code) => !placed.has(code))].flatMap(withFollowers);
  return codes.map((code) => [code, table.get(code) as Row]);
}
