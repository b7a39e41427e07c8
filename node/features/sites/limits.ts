/** Limits of what home and a site keep of each other, and the times of their link. */
export const siteLimits = {
  /** Sites and open invitations together. As many removed sites are remembered. */
  sitesMax: 256,
  /** Directives of one site that have no outcome yet. */
  pendingMax: 64,
  /** Characters of the pending directives of all sites, with their code. */
  pendingLengthMax: 16 * 1024 * 1024,
  /** Characters of the directives in one frame; the first directive is sent in any case. */
  frameDirectivesLengthMax: 512 * 1024,
  /** Settled directives of one site that home shows. */
  historyMax: 64,
  /** Outcomes that a site remembers, for a home that is restored from a backup. */
  outcomesMax: 256,
  /** Events that wait at a site until home acknowledges them. */
  eventsMax: 4_096,
  frameEventsMax: 64,
  /** Agents that one event names. */
  eventAgentsMax: 16,
  /** Characters of an event's text, or of a reason. */
  textLengthMax: 500,
  /** Agents of home at one site, and nodes that a status report lists. */
  agentsMax: 1_000,
  nodesMax: 256,
  /** Capabilities that a status report lists for a node or an agent. */
  capabilitiesMax: 16,
  addressesMax: 32,
  /** Calls that wait for an answer on one link, and their bytes. */
  callsMax: 1_024,
  callBytesMax: 40 * 1024 * 1024,
  /** A frame has room for the largest payload, result or piece of rows in base64. */
  frameBytesMax: 38 * 1024 * 1024,
  statusReportBytesMax: 3 * 1024 * 1024,
  /** The part of both that tasks and reads may take. */
  agentCallsShare: 0.75,
  /** The part that they may take together with the calls that list and cancel tasks. */
  cancelCallsShare: 0.875,
  /** Calls that wait at home for capacity on one link, and their bytes. */
  waitingCallsMax: 4_096,
  waitingCallBytesMax: 64 * 1024 * 1024,
  /** How long an invited call keeps its place in the queue, and how long capacity is reserved for it at first. */
  invitationMs: 2_000,
  reservationMs: 200,
  /** A call with no more data than this does not wait for the window. */
  smallCallBytesMax: 4 * 1024,
  /** The window of each direction: these bytes, and those that the connection carries in this time. */
  windowBytesMin: 256 * 1024,
  queueMs: 1_000,
  /** Bytes of calls after which another probe is sent, although earlier ones have no reply yet. */
  probeEveryBytes: 64 * 1024,
  /** Bytes of answers from which on they explain a late status report. */
  busyAnswerBytesMin: 8 * 1024,
  /** A link is closed when more than this waits for a peer that does not read. */
  unsentBytesMax: 64 * 1024 * 1024,
  /**
   * The largest window for the answers of a site. With one more answer, a status report and the small answers of all
   * calls, this must stay below `unsentBytesMax`.
   */
  answerWindowBytes: 4 * 1024 * 1024,
  /** An answer up to this size is never held back. */
  smallAnswerBytesMax: 4 * 1024,
  /** Bytes of the answers that a site holds back. */
  heldAnswerBytesMax: 64 * 1024 * 1024,
  /**
   * Heartbeats within the time after which a silent connection counts as cut, and the range of the other side's time.
   */
  heartbeats: 5,
  silentMsMin: 5_000,
  silentMsMax: 60_000,
  dialMsMax: 15_000,
} as const;

/** Shortens a text about an agent of home, and leaves out the name of the owner's agent that has preempted it. */
export const textForHome = (text: string): string =>
  text.replaceAll(/(?<=preempted) by [\w.:-]+/g, '').slice(0, siteLimits.textLengthMax);
