// The OpenAPI document lists the codes of errors and events in the order in which they were released. Each row names a
// code, and the codes of modules that follow it. New codes need no row: they come last.

type Followers = Readonly<Record<string, readonly string[]>>;

export const errorOrder: Followers = {
  scopeForbids: ['secretUnknown', 'providerUnknown', 'accountUnknown', 'accountExists', 'tokenUnknown'],
  agentExists: ['clusterNotEmpty'],
  planOutdated: ['keyUnknown', 'keyChanged', 'kvFull'],
  nodeNameTaken: ['homeIsSelf', 'homeRefuses', 'homeForeign', 'homeUnreachable'],
  blobsFull: [
    'registrantUnknown',
    'registrantAmbiguous',
    'registrantsTooMany',
    'ownerForbids',
    'addressRefused',
    'addressTaken',
  ],
  resultDropped: [
    'messageUnknown',
    'messageUntimely',
    'publicKeyUnknown',
    'proxyFailed',
    'proxyRefused',
    'proxyLoop',
    'circuitOpen',
  ],
  remoteSiteUnknown: ['siteExists'],
  agentSealed: ['homeUnknown', 'homeExists', 'backupFailed', 'scheduleUnusable', 'agentsUnreadable'],
};

export const eventOrder: Followers = {
  logVersionRaised: [
    'accountAdded',
    'accountPasswordSet',
    'accountRemoved',
    'secretPut',
    'secretDeleted',
    'providerSet',
    'providerDeleted',
    'tokenListed',
    'tokenRevoked',
  ],
  rebalanceStopped: [
    'indexRaised',
    'restoreBegun',
    'recordsRestored',
    'agentsRestoring',
    'agentRestored',
    'sitesRestored',
    'clusterRestored',
    'accessRestored',
    'restoreResumed',
    'restoreCleared',
    'restoreAbandoned',
  ],
  forkDeleted: [
    'registrantAdded',
    'registrantActive',
    'registrantViaChanged',
    'registrantUnreachable',
    'registrantInactive',
    'registrantReturned',
    'registrantRemoved',
    'registrantNetworks',
  ],
  registrantNetworks: [
    'siteInvited',
    'siteJoined',
    'siteConnected',
    'siteAutonomous',
    'siteFrameRefused',
    'siteLeft',
    'siteRemoved',
    'siteEvent',
    'siteEventsLost',
    'intentAccepted',
    'intentApplied',
    'intentRefused',
    'intentUnknown',
    'intentsRenumbered',
    'siteMoveBegun',
    'siteMoveAdvanced',
    'siteMoveCommitted',
    'siteMoveAborted',
    'siteMoveEnded',
    'siteMoveUnconfirmed',
    'agentSealed',
    'agentUnsealed',
    'homeJoined',
    'homeConnected',
    'homeLost',
    'homeAllowanceSet',
    'homeLeft',
  ],
  homeLeft: ['backupBegan', 'backupScheduleChanged', 'backupDone', 'backupPartial', 'backupFailed'],
  backupFailed: ['webhookChanged', 'webhookFailing', 'webhookEventsLost'],
};

export function inOrder<Row>(table: ReadonlyMap<string, Row>, followers: Followers): [string, Row][] {
  const placed = new Set(Object.values(followers).flat());
  const withFollowers = (code: string): string[] => [code, ...(followers[code] ?? []).flatMap(withFollowers)];
  const codes = [...table.keys().filter((code) => !placed.has(code))].flatMap(withFollowers);
  return codes.map((code) => [code, table.get(code) as Row]);
}
