import { plannedMax } from '../../../node/agents/model/plan.ts';
import { invitationLimits } from '../../../node/features/access/invitations.ts';
import { orderedKeysMax } from '../../../node/features/access/keys.ts';
import { cutWithinMs } from '../../../node/features/backup/host/cut-records.ts';
import * as s3 from '../../../node/features/backup/host/file/s3-store.ts';
import { backupLimits, scheduleLimits } from '../../../node/features/backup/limits.ts';
import { kvLimits } from '../../../node/features/kv/module.ts';
import { reportsMaxDefault } from '../../../node/features/observability/host/event-log.ts';
import { eventStreamLimits } from '../../../node/features/observability/http/event-stream.ts';
import { tokensMax } from '../../../node/features/tokens/module.ts';
import { webhookLimits } from '../../../node/features/webhook/backlog.ts';
import * as webhookSender from '../../../node/features/webhook/host/sender.ts';
import * as failureHold from '../../../node/host/failure-hold.ts';
import { logFileBytesMax } from '../../../node/host/log-lines.ts';
import { receiveTimeoutMs } from '../../../node/http/http-server.ts';
import { bodyBytesMax } from '../../../node/http/json/problem.ts';
import { ticketMs } from '../../../node/http/streams/event-tickets.ts';
import { taskStreamLimits } from '../../../node/http/streams/task-stream.ts';
import { signingKeysMax } from '../../../node/kernel/model/keys.ts';
import { defaultSettings, limits } from '../../../node/kernel/model/settings.ts';
import { nestingMax } from '../../../node/lib/json.ts';
import * as page from '../../../web/client/agents.ts';
import { backlogFull, bytes, count, refused, type Subjects, time } from './row.ts';

/** The number of parts that S3 allows in one upload. */
const s3PartsMax = 10_000;

const oldestDropped = 'The oldest are dropped.';

/** The limits of the cluster, its API, its records and its backups. */
export const clusterSubjects: Subjects = {
  'Cluster and placement': [
    ['Nodes', count(limits.membersMax), 'A further node waits until a member is forgotten or removed (`joinRefused`).'],
    ['Agents', count(limits.agentsMax), '`agentsTooMany`.'],
    ['Agents of one deployment or group', count(limits.deployCountMax), refused],
    ['Groups', count(limits.groupsMax), refused],
    [
      'Types',
      count(limits.typesMax),
      'A new type replaces the oldest unused one. If all are in use, the request is refused.',
    ],
    [
      'Constraints of an agent',
      `${limits.resourcesMax} resources, ${limits.portsMax} ports, ${limits.affinitiesMax} affinities, ${limits.tolerationsMax} tolerations`,
      refused,
    ],
    ['Agents that one agent preempts', count(limits.preemptedMax), 'The agent waits.'],
    [
      'Agents that start on a node at a time',
      count(defaultSettings.startsPerNodeMax),
      'Further agents go to other nodes, or wait.',
    ],
    ['Agents that drains and rebalancing move at a time', count(defaultSettings.drainMovesMax), 'Further moves wait.'],
    ['Agents that a plan decides about', count(plannedMax), 'The plan only counts the others.'],
    [
      'Time for which the cluster remembers a dead or departed node',
      time(defaultSettings.memberForgetMs),
      'The node is forgotten, unless it still votes, drains or has a replica.',
    ],
    [
      'Time for a disk to finish a write',
      `${time(defaultSettings.writeTimeoutMs)}, more for a large write`,
      'The node exits with code 74.',
    ],
    [
      'Failures of a node with `CONCLAVE_ON_FAILURE=hold`',
      `${failureHold.failuresMax} in ${time(failureHold.windowMs)}`,
      'The container stays idle until you restart it.',
    ],
  ],
  'HTTP API': [
    [
      'Body of a request, except a blob, a task, and the input or event of a run',
      bytes(bodyBytesMax),
      '413 `bodyTooLarge`.',
    ],
    ['Nesting of JSON', `${nestingMax} levels`, '400 `bodyMalformed`.'],
    ['Time to send a request', time(receiveTimeoutMs), '408 `requestIncomplete`.'],
    [
      'Time for the cluster to carry out a change',
      time(defaultSettings.operationTimeoutMs),
      '504 `outcomeUnknown`, or 503 if the request reached no leader.',
    ],
    ['Open requests at a node, other than tasks', count(limits.forwardsPendingMax), backlogFull],
    [
      'Answer that a node forwards from the leader',
      bytes(limits.answerBytesMax),
      '`answerTooLarge`. Read in pages, or ask the leader.',
    ],
    ['Streams of tasks at a node', count(taskStreamLimits.streamsMax), backlogFull],
    ['Streams of events at a node', count(eventStreamLimits.subscribersMax), backlogFull],
    ['Lifetime of a ticket for the events', time(ticketMs), 'The ticket opens no new stream.'],
    ['Key-value store', `${count(kvLimits.kvKeysMax)} keys and ${bytes(kvLimits.kvBytesMax)}`, '`kvFull`.'],
    ['One key; one value', `${kvLimits.keyLengthMax} characters; ${bytes(kvLimits.valueBytesMax)}`, refused],
  ],
  'Tokens, keys and invitations': [
    ['Tokens that can be revoked', count(tokensMax), refused],
    [
      'Generations of keys in use',
      `${signingKeysMax} signing keys, ${orderedKeysMax} network keys`,
      'The rotation is refused until you retire older keys.',
    ],
    ['Open invitations for nodes', count(invitationLimits.listedMax), refused],
    ['One invitation', `${count(invitationLimits.usesMax)} uses, ${time(invitationLimits.validMsMax)}`, refused],
  ],
  'Events, logs and history': [
    ['Events in the memory of a node', count(reportsMaxDefault), oldestDropped],
    ['Changes of members, voters and drains that outlast the log', count(limits.historyMax), oldestDropped],
    ['Audit trail', '`CONCLAVE_AUDIT_KEEP_DAYS`, a year by default', 'Older changes are deleted as new ones come.'],
    [
      'Changes that wait for the audit archive',
      count(defaultSettings.auditBacklogMax),
      `${backlogFull} Repairs and deletions pass.`,
    ],
    [
      "Earlier states of an agent, in its host's memory",
      `${limits.historyStepsMax} states and ${bytes(limits.historyBytesMax)}; ${bytes(limits.hostHistoryBytesMax)} for all agents`,
      `${oldestDropped} Of a state above ${bytes(limits.historyStateBytesMax)}, only the size is kept.`,
    ],
    [
      "Output of an agent, in its host's memory",
      `${limits.outputLinesMax} lines and ${bytes(limits.outputBytesMax)}; ${bytes(limits.hostOutputBytesMax)} for all agents`,
      oldestDropped,
    ],
    ['The file in `CONCLAVE_LOG_FILE`', bytes(logFileBytesMax), 'The file is rotated, and one older file is kept.'],
    [
      'Backlog of the webhook',
      `${count(webhookLimits.eventsMax)} events and ${count(webhookLimits.charactersMax)} characters`,
      'The oldest are dropped (`webhookEventsLost`).',
    ],
    ["Time for the webhook's receiver to answer", time(webhookSender.answerWithinMs), 'The event is sent again.'],
    [
      'Retries of an event for the webhook',
      time(webhookLimits.retryForMs),
      'The event is given up (`webhookEventsLost`).',
    ],
    ['Agents on the web page', count(page.agentsMax), 'Further agents are not shown.'],
  ],
  Backups: [
    ['Backups that a node takes at a time', count(backupLimits.takenMax), refused],
    ['Time to take the consistent cut', time(cutWithinMs), '`backupFailed`.'],
    [
      'Time of a whole backup',
      `${time(backupLimits.durationMsMax)}, with no pause of its reader above ${time(backupLimits.idleMsMax)}`,
      'The backup fails.',
    ],
    ['Backup in an S3 store', `${Math.floor((s3.partBytes * s3PartsMax) / 1024 ** 3)} GiB`, 'The upload fails.'],
    ['Scheduled backups that are kept (`--keep`)', count(scheduleLimits.keepMax), refused],
  ],
};
