import { progressBytesMax, progressPerSMax } from '../../../node/agents/hosting/agent-code.ts';
import { awayMsMax } from '../../../node/agents/hosting/sweep-hold.ts';
import { containerResources, remoteStartMsMax } from '../../../node/agents/model/agent-type.ts';
import { storeLimits } from '../../../node/agents/model/store-rows.ts';
import { taskLimits } from '../../../node/agents/model/task.ts';
import * as pythonPack from '../../../node/cli/packaging/python-pack.ts';
import { flowLimits } from '../../../node/features/flows/model/limits.ts';
import { hubLimits } from '../../../node/features/hub/protocol.ts';
import { temporaryMb } from '../../../node/host/containers/container-options.ts';
import { floodMbPerSMax } from '../../../node/host/json-rpc/line-runner.ts';
import { defaultProcessLimits as ofProcess } from '../../../node/host/processes/process-runner.ts';
import * as scratch from '../../../node/host/runner/scratch.ts';
import { defaultWorkerLimits as ofWorker } from '../../../node/host/threads/worker-runner.ts';
import { answerMbMax } from '../../../node/host/worker-process/message.ts';
import { ttlMsDefault } from '../../../node/http/json/schemas.ts';
import { idLengthMax } from '../../../node/kernel/interface/checks.ts';
import { defaultSettings, limits } from '../../../node/kernel/model/settings.ts';
import { retryLimits } from '../../../node/kernel/state/retried-commands.ts';
import { backlogFull, bytes, count, mb, refused, type Subjects, time } from './row.ts';

const taskRefused = 'The task fails, and the state is unchanged.';
const storeThrows = 'The call throws in JavaScript. Elsewhere the task fails.';
const restarts = 'The agent restarts from its last checkpoint.';
const { memoryMb, cpus, pids } = containerResources;

/** The limits of ids, tasks, state, messages and runtimes. */
export const agentSubjects: Subjects = {
  'Idempotency windows': [
    [
      'Task id that the caller chose, with its result',
      `${time(taskLimits.chosenIdsKeptMs)}, or \`deploy --keep-ids\``,
      'A repeated task runs again.',
    ],
    [
      'Task id that a node, the command line or a client made, with its result',
      time(taskLimits.madeIdsKeptMs),
      'A repeated task does not run again, and gets `idExpired`.',
    ],
    [
      'A finished run, with its id and the runs that it called (`keep`)',
      `${time(flowLimits.keepMsDefault)} by default`,
      'The run is deleted, and an id that you chose starts a new run.',
    ],
    [
      'Idempotency keys of deployments, upgrades and applied plans',
      `the last ${count(limits.requestsRememberedMax)} of the cluster`,
      'A repeated request takes effect again.',
    ],
    ['Idempotency keys of other commands', time(retryLimits.keptMs), 'A repeated request may take effect again.'],
    [
      `Commands with an idempotency key in ${time(retryLimits.keptMs)}`,
      `${count(retryLimits.frequentCountMax)} frequent ones such as writes of keys, ${count(retryLimits.countMax)} in all`,
      backlogFull,
    ],
    ['Age of the id of a message to the hub', time(hubLimits.idAgeMsMax), 'An older id gets `messageUntimely`.'],
  ],
  Tasks: [
    [
      'Name of an agent, type, topic or timer; id and `key` of a task; idempotency key',
      `${idLengthMax} letters, digits and \`. _ : -\`, beginning with a letter or a digit`,
      refused,
    ],
    ['Payload of a task', bytes(limits.payloadBytesMax), '413 `bodyTooLarge`.'],
    ['Result of a task', bytes(limits.resultBytesMax), taskRefused],
    [
      'Deadline of a task (`ttl_ms`)',
      `${time(ttlMsDefault)} by default, at most ${time(limits.taskTtlMsMax)}`,
      '`deadlineExceeded`; the task may still take effect. `agentNotReady` if the task was never sent.',
    ],
    [
      "Tasks that wait at an agent's host",
      `${count(taskLimits.agentQueueMax)} and ${bytes(limits.agentQueueBytesMax)} for the agent, ${bytes(limits.hostQueueBytesMax)} for all agents`,
      `${backlogFull} Messages wait at their sender.`,
    ],
    [
      'Tasks that wait at the node that received them',
      `${count(taskLimits.agentEntryMax)} and ${bytes(limits.agentEntryBytesMax)} for one agent, ${count(limits.tasksPendingMax)} and ${bytes(limits.tasksPendingBytesMax)} for all agents`,
      backlogFull,
    ],
    [
      'Attempts of a task that crashes its agent',
      `${limits.taskFailuresMax} on one host, ${limits.taskAttemptsMax} in all`,
      'The task becomes a dead letter, and the caller gets `taskSetAside`.',
    ],
    [
      'Progress values of a task',
      `${bytes(progressBytesMax)} each, ${progressPerSMax} a second`,
      'The value is dropped.',
    ],
  ],
  "An agent's store": [
    ['Key of a row', bytes(storeLimits.keyBytesMax), storeThrows],
    ['Value of a row', bytes(storeLimits.valueBytesMax), storeThrows],
    [
      'Writes of one task, or of one start',
      `${count(storeLimits.writesMax)} and ${bytes(storeLimits.writtenBytesMax)}`,
      storeThrows,
    ],
    ['Rows of one `list` in JavaScript', bytes(storeLimits.listBytesMax), 'The call rejects. Read in pages.'],
    ['Reads of one task that wait at a time', count(storeLimits.readsMax), 'The call rejects.'],
  ],
  'Messages and timers': [
    [
      'Messages that one task sends',
      `${count(taskLimits.messagesMax)} and ${bytes(limits.messagesBytesMax)}`,
      taskRefused,
    ],
    ['Shortest interval of a repeating timer', time(limits.timerEveryMsMin), taskRefused],
    [
      'Undelivered messages of an agent',
      `${count(limits.outboxMax)} and ${bytes(limits.outboxBytesMax)}`,
      `${backlogFull} Only new tasks of clients are refused, before the code runs.`,
    ],
    [
      'Deadline of a message (`ttlMs`)',
      `none by default, at most ${time(limits.messageTtlMsMax)}`,
      'The message becomes a dead letter of its sender.',
    ],
    ['Topics of an agent', count(limits.topicsOfAgentMax), refused],
  ],
  'State and code': [
    ['State of an agent', bytes(limits.stateBytesMax), taskRefused],
    [
      'State of a `container`, `remote` or `autonomous` agent, or of a `process` that sends no parts',
      bytes(limits.lineStateBytesMax),
      taskRefused,
    ],
    ['State in an answer of the API', bytes(limits.readStateBytesMax), '`stateTooLargeToTell`.'],
    [
      'Rows of all replicas on a node, with results, messages, timers, dead letters and runs',
      'the disk, less `CONCLAVE_DISK_RESERVE_MB`',
      'New work gets 507 `diskFull`. The node takes no replica that does not fit, and reports `holderFull`.',
    ],
    ['Replicas of an agent (`--holders`)', count(limits.holdersMax), refused],
    ['Code of a type, bundled', bytes(limits.blobBytesMax), refused],
    [
      'Code in the field `source`, at a site, or in the simulator',
      bytes(limits.sourceBytesMax),
      `${refused} Within one cluster, larger code is uploaded as a blob.`,
    ],
    ['Python files in a deployed folder', count(pythonPack.modulesMax), 'The folder is not deployed.'],
    ['Versions of a type that agents run or can return to', count(limits.versionsOfTypeMax), '`versionsTooMany`.'],
    [
      'Forks and unmerged branches of an agent',
      count(limits.branchesMax),
      'A further branch is merged only after you delete forks (`branchWaits`).',
    ],
    [
      'Messages and timers that a branch adds',
      `${count(limits.branchOutputsMax)}, with ${bytes(limits.branchOutputsBytesMax)} of messages`,
      'It refuses new tasks with `429` until the partition ends.',
    ],
    [
      'Tasks of a branch that the majority has done as well',
      count(limits.sharedTasksMax),
      'The branch becomes a fork.',
    ],
    [
      'Time for which an `autonomous` agent keeps all results for a dead node',
      time(awayMsMax),
      'A branch from that node becomes a fork if results since its beginning are gone.',
    ],
    [
      'Branches and forks on a node',
      count(limits.branchesKeptMax),
      'The node runs no further branch (`branchStopped`).',
    ],
  ],
  Runtimes: [
    [
      'Time of a task',
      `its deadline, but at least ${time(ofWorker.taskTimeoutMs)}`,
      `\`context.signal\` is aborted. If the task has not ended ${time(ofWorker.taskGraceMs)} later, the agent restarts.`,
    ],
    [
      'Processor time of a task',
      `\`worker\` ${time(ofWorker.taskCpuMsMax)}, \`process\` ${time(ofProcess.cpuMsMax)}`,
      '`context.signal` is aborted. If the task goes on, the agent restarts.',
    ],
    [
      'Time to start',
      `\`worker\` ${time(ofWorker.startTimeoutMs)}, \`process\` ${time(ofProcess.startTimeoutMs)} (more with a large state), \`container\` ${time(limits.containerStartMsMax)}, \`remote\` ${time(remoteStartMsMax)}`,
      restarts,
    ],
    [
      'Memory of a `worker`',
      `${mb(ofWorker.heapMbMax)} of heap, ${mb(ofWorker.externalMbMax)} of buffers, no \`SharedArrayBuffer\``,
      `${restarts} One very large object can restart all agents of its type on the node.`,
    ],
    ['Agents in a shared thread (`--isolation type`)', count(ofWorker.slotsMax), 'The node starts another thread.'],
    [
      'Memory of a shared thread',
      `${mb(ofWorker.sharedMbMax)} each of heap and of buffers`,
      'All agents of the thread restart.',
    ],
    [
      'Memory of a `process` with its children, on Linux',
      `${mb(ofProcess.memoryMbMax + ofProcess.partsMemoryMb)}, or ${mb(ofProcess.memoryMbMax)} if it sends no parts`,
      restarts,
    ],
    [
      'Resources that a `container` may ask for',
      `\`memory_mb\` ${count(memoryMb.max)} (${memoryMb.otherwise} by default), \`cpus\` ${cpus.max} (${cpus.otherwise}), \`pids\` ${pids.max} (${pids.otherwise})`,
      refused,
    ],
    [
      'Files of a `process`, or of all `worker` agents of a type on a node',
      mb(scratch.mbMaxDefault),
      `${restarts} The files are lost.`,
    ],
    ['Files of a `container`, in `/tmp`', mb(temporaryMb), 'The write fails.'],
    ['What a `worker` returns for one task, with the changes of its state', mb(answerMbMax), restarts],
    ['One JSON-RPC message of an agent', bytes(ofProcess.lineBytesMax), restarts],
    ['Progress values by JSON-RPC', `${mb(floodMbPerSMax)} a second`, restarts],
    ['Time to answer a JSON-RPC `ping`', time(ofProcess.pingTimeoutMs), restarts],
    [
      'Printed lines of an agent',
      `${ofWorker.linesPerSMax} a second, of ${count(ofWorker.lineLengthMax)} characters`,
      'The rest is not logged.',
    ],
    [
      'Time to prepare the target of a move, while its copy does not get on',
      time(defaultSettings.migrationTimeoutMs),
      'The move fails, and the agent stays on its host.',
    ],
    [
      'Time for which a rollout waits for an agent that does not answer',
      time(defaultSettings.rolloutPatienceMs),
      'The rollout continues without the agent (`rolloutLeft`).',
    ],
  ],
};
