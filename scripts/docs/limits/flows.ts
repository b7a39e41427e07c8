import { windDown } from '../../../node/agents/model/node-code.ts';
import * as executorProcesses from '../../../node/features/flows/host/executor-processes.ts';
import { executorsMax } from '../../../node/features/flows/hosting/executions.ts';
import { runStreamLimits } from '../../../node/features/flows/http/run-stream.ts';
import { lateMsMax } from '../../../node/features/flows/journal/schedules.ts';
import { inFlightBytesMax, inFlightMaxDefault } from '../../../node/features/flows/journal/send-window.ts';
import { flowLimits } from '../../../node/features/flows/model/limits.ts';
import { longPollsMax } from '../../../node/features/flows/service.ts';
import * as answerBody from '../../../node/features/gateway/host/answer-body.ts';
import * as nodeGateway from '../../../node/features/gateway/host/node-gateway.ts';
import * as gatewayServer from '../../../node/features/gateway/host/server.ts';
import { maskedLengthMin } from '../../../node/features/gateway/host/vault.ts';
import * as gateway from '../../../node/features/gateway/settings.ts';
import * as a2a from '../../../node/features/protocols/http/a2a.ts';
import * as mcp from '../../../node/features/protocols/http/mcp.ts';
import * as executor from '../../../sdk/flow/executor.ts';
import { freeTriesMax } from '../../../sdk/flow/failures.ts';
import * as stepAttempt from '../../../sdk/flow/step-try.ts';
import { backlogFull, bytes, count, mb, refused, type Subjects, time } from './row.ts';

const runFails = 'The run fails with `LimitExceeded`.';
const processEnds = 'The process is ended, and its runs continue in a new one.';

/** The limits of flows, of model calls, and of A2A and MCP. */
export const flowSubjects: Subjects = {
  Flows: [
    ['Input, result, event or value of a step', bytes(flowLimits.valueBytesMax), 'The value is refused.'],
    ['Flows of a type', count(flowLimits.flowsOfTypeMax), 'The folder is not deployed.'],
    ['Operations of a run', count(flowLimits.operationsMax), `${runFails} Split the run with \`run.call\`.`],
    ['Journal of a run, with the pieces of its streams', bytes(flowLimits.runBytesMax), runFails],
    [
      'Name of a step; question of an approval',
      `${count(executor.nameLengthMax)} characters`,
      'The operation throws a `TypeError`.',
    ],
    ['Events that a run has not asked for yet', count(flowLimits.signalsMax), backlogFull],
    [
      'Runs of a flow that work at one agent (`parallel`)',
      `${flowLimits.parallelDefault} by default, at most ${count(flowLimits.parallelMax)}`,
      'Further runs are `queued`.',
    ],
    [
      'Labels of a run',
      `${flowLimits.labelsMax}, of ${flowLimits.labelLengthMax} characters each`,
      `The start is refused. ${runFails}`,
    ],
    [
      'Calls and answers in flight from one flow agent to another',
      `${inFlightMaxDefault} messages and ${bytes(inFlightBytesMax)}`,
      'Further ones wait.',
    ],
    [
      'Time of one attempt of a step (`timeout`)',
      `${time(executor.stepTimeoutMs)} by default`,
      'The attempt fails, and the step is retried.',
    ],
    ['Attempts of a step that get 429, 503 or 529', count(freeTriesMax), 'Further attempts count against `retries`.'],
    ['Time of a step after the cancellation of its run', time(stepAttempt.graceMs), 'The step is abandoned.'],
    ['Clean-up of a cancelled run', time(flowLimits.cleanupMs), 'The run fails with `CleanupTimeout`.'],
    ['Crashes of a run without progress', count(flowLimits.crashesMax), 'The run fails with `Crashed`.'],
    ['Memory of a process that runs flows', mb(executorProcesses.memoryMbMax), processEnds],
    [
      'Time for which flow code may block its process',
      time(executorProcesses.silentRoundsMax * executorProcesses.roundMs),
      processEnds,
    ],
    [
      'Processes of a flow agent: one for each version in use, and for each run that keeps crashing',
      count(executorsMax),
      'Runs that need another process wait.',
    ],
    [
      'Time for which a move or an upgrade waits for open model calls',
      time(windDown.waitMsMax),
      'The calls are cut off, and made again.',
    ],
    ['Input of a schedule', bytes(flowLimits.inlineBytesMax), 'The folder is not deployed.'],
    ["Delay of a scheduled time with `missed: 'skip'`", time(lateMsMax), 'No run starts for that time.'],
    ['Streams of runs at a node', count(runStreamLimits.streamsMax), `${backlogFull} The clients go to another node.`],
    [
      'Readers of runs at a node that get news at once',
      count(longPollsMax),
      'Further readers get the news when their wait ends.',
    ],
    ['Wait for the end of a run (`wait_ms`)', time(flowLimits.queryWaitMsMax), 'The answer has the unfinished run.'],
  ],
  'Models and secrets': [
    ['Request to the model gateway', bytes(gatewayServer.bodyBytesMax), '413 `request_too_large`.'],
    ['Answer of a provider', bytes(answerBody.heldBytesMax), '413 `answer_too_large`.'],
    ['Open model calls at a node', count(gatewayServer.exchangesMax), '429 `gateway_full`.'],
    [
      "Wait for capacity under a provider's rate limit",
      `${time(gatewayServer.otherWaitMs)}; in a step ${time(gatewayServer.stepWaitMs)}`,
      '429 `rate_limit_exceeded`. A step waits for `Retry-After` and is retried.',
    ],
    ['Silence of a provider during a call', time(nodeGateway.silentMsMax), '502 `provider_unreachable`.'],
    ['Providers', `${gateway.providersMax}, each with ${gateway.modelsOfProviderMax} named models`, refused],
    ['Secrets', `${gateway.secretsMax}, of ${bytes(gateway.secretBytesMax)} each`, refused],
    ['Shortest secret that logs, errors and traces mask', `${maskedLengthMin} characters`, 'A shorter value is shown.'],
    [
      'Records of usage',
      `${gateway.usageDaysMax} days and ${count(gateway.usageRowsMax)} rows`,
      'The oldest are dropped.',
    ],
    ['Agents with their own usage on one day', count(gateway.agentsOfDayMax), 'Further agents are summed by type.'],
  ],
  'A2A and MCP': [
    ['A2A streams and waiting messages at a node', count(a2a.waitingMax), refused],
    ['Runs that `ListTasks` covers', `the newest ${count(flowLimits.listedMax)}`, 'Older runs are not listed.'],
    ['Answer of an MCP tool', `${count(mcp.resultLengthMax)} characters`, 'The answer is cut.'],
  ],
};
