// The OpenAPI document lists the codes of errors and events in the order in which they were released, whichever module
// declares them. New codes need no entry: they come last.

export const errorOrder = `
  tokenMissing tokenInvalid roleForbids originForbidden scopeForbids secretUnknown providerUnknown accountUnknown
  accountExists tokenUnknown routeUnknown methodNotAllowed bodyMalformed requestIncomplete bodyTooLarge answerTooLarge
  stateTooLargeToTell agentUnknown flowUnknown agentCardUnknown flowAmbiguous runUnknown runExists runRefuses
  workUnfinished flowsNotReady approvalUnknown approvalAnswered auditMissing agentExists clusterNotEmpty
  clusterPaused agentPaused restoreRefused agentsTooMany groupUnknown groupChanged typeUnknown typeUpgrading
  typeUnchanged rolloutUnknown versionUnknown versionsTooMany strategyUnknown agentUnplaceable agentPending
  nodeUnknown nodeRemoved removalLosesMajority removalLosesState nodeNameTaken homeIsSelf homeRefuses homeForeign
  homeUnreachable tunnelRefused relayUnreachable invitationUnknown invitationExpired invitationUsedUp
  invitationWithdrawn siteUnknown nodeNotEligible containerNotEligible cannotLead agentBusyMoving forkUnknown
  forkOutOfReach migrationUnknown agentNotStuck checkpointChanged migrationSwitched migrationFailed planOutdated
  keyUnknown keyChanged kvFull blobUnknown registrantUnknown registrantAmbiguous registrantsTooMany
  ownerForbids addressRefused addressTaken leaderUnknown notLeader notMember nodeEnding backlogFull deadlineExceeded
  outcomeUnknown agentNotReady listIncomplete taskFailed taskUnknown taskOver taskCancelled idReused taskSetAside
  resultDropped messageUnknown messageUntimely publicKeyUnknown proxyFailed proxyRefused proxyLoop circuitOpen
  remoteSiteUnknown siteExists siteUnreachable siteRefuses siteAnswerInvalid agentAtSite agentImmovable agentSealed
  homeUnknown homeExists backupFailed scheduleUnusable agentsUnreadable commandInvalid internal`;

export const eventOrder = `
  clusterFounded clusterMet foundingYielded clusterRecovered leaderElected timeoutsChanged timeoutsOverridden
  voterChosen votersChanged memberJoined memberLeft memberRemoved memberDead nodeEnded nodeStopped membersForgotten
  invitationCreated invitationRedeemed invitationWithdrawn joinRefused joinDenied strangerIgnored dialFailed
  contactsFull nodeSuspected quorumLost quorumFound stoodStill storeDamaged rejoined nodeDegraded nodeWell engineLost
  engineFound logPassedOver snapshotTooLarge drainBegun drainDone drainOverdue drainUndone stopWaits stopUndone
  agentsCreated agentsSeated agentAdopted agentPlaced agentPending agentActive agentFailed agentCrashLooping
  agentHealed agentStuck agentRecovered agentWaits agentLeftover agentWentOn agentWentBack deletionBegun
  deletionCalledOff agentDeleted agentGone holderFull stateNearLimit taskSetAside
  letterDropped topicsChanged migrationBegun migrationPrepared migrationCancelled migrationFailed handoverPutOff
  planApplied rebalanceAsked rebalanceSuspended logVersionRaised accountAdded accountPasswordSet accountRemoved
  secretPut secretDeleted providerSet providerDeleted tokenListed tokenRevoked networkKeyOrdered keyRotated
  keysConfirmed keysRetired networkKeyMissing rebalanceResumed rebalanceBegun rebalanceEnded rebalanceStopped
  indexRaised restoreBegun recordsRestored agentsRestoring agentRestored sitesRestored clusterRestored accessRestored
  restoreResumed restoreCleared restoreAbandoned groupSet groupDeleted rolloutBegun rolloutSettled rolloutLeft
  rolloutTurned rolloutEnded approvalAsked approvalGiven approvalRefused runCancelled runRetried autonomyBegan
  autonomyEnded actingManagerChanged branchBegan branchStopped branchWaits branchFound branchEnded forkDeleted
  registrantAdded registrantActive registrantViaChanged registrantUnreachable registrantInactive registrantReturned
  registrantRemoved registrantNetworks siteInvited siteJoined siteConnected siteAutonomous siteFrameRefused siteLeft
  siteRemoved siteEvent siteEventsLost intentAccepted intentApplied intentRefused intentUnknown intentsRenumbered
  siteMoveBegun siteMoveAdvanced siteMoveCommitted siteMoveAborted siteMoveEnded siteMoveUnconfirmed agentSealed
  agentUnsealed homeJoined homeConnected homeLost homeAllowanceSet homeLeft backupBegan backupScheduleChanged
  backupDone backupPartial backupFailed webhookChanged webhookFailing webhookEventsLost kvChanged`;

export function inOrder<Row>(table: ReadonlyMap<string, Row>, released: string): [string, Row][] {
  const codes = new Set([...released.split(/\s+/).filter((code) => table.has(code)), ...table.keys()]);
  return [...codes].map((code) => [code, table.get(code) as Row]);
}
