import { configBytesMax } from '../../../node/agents/model/placement-target.ts';
import { taskLimits } from '../../../node/agents/model/task.ts';
import { accountsMax } from '../../../node/features/accounts/module.ts';
import * as login from '../../../node/features/earlier/http/login.ts';
import * as earlierApi from '../../../node/features/earlier/http.ts';
import * as hubMessages from '../../../node/features/hub/http/messages.ts';
import * as proxy from '../../../node/features/hub/http/proxy.ts';
import { breakerLimits } from '../../../node/features/hub/http/state.ts';
import * as hubApi from '../../../node/features/hub/http.ts';
import { callLimits, orphanKeptMs } from '../../../node/features/hub/module.ts';
import { hubLimits } from '../../../node/features/hub/protocol.ts';
import { scannedAddressesMax } from '../../../node/features/registrants/host/settings.ts';
import { registrantLimits } from '../../../node/features/registrants/registrant.ts';
import { relayLimits } from '../../../node/features/sites/host/relay.ts';
import { siteLimits } from '../../../node/features/sites/limits.ts';
import { moveLimits } from '../../../node/features/sites/model.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { backlogFull, bytes, count, refused, type Subjects, time } from './row.ts';

const { agentCallsShare } = siteLimits;

/** The limits of outside workers, the hub, remote sites and the earlier system's API. */
export const extensionSubjects: Subjects = {
  'Registered containers and the hub': [
    ['Registered containers', count(registrantLimits.registrantsMax), '`registrantsTooMany`.'],
    ['One registration', `${count(registrantLimits.registrationLengthMax)} characters of JSON`, refused],
    [
      'Time without a heartbeat (`lease_ms`)',
      `${time(registrantLimits.leaseMsDefault)} by default, at most ${time(registrantLimits.leaseMsMax)}`,
      'The container is inactive, and its agents move to other containers.',
    ],
    [
      'Time for which an inactive container is remembered',
      time(registrantLimits.forgottenAfterMs),
      'The container has to register again.',
    ],
    [
      "Nodes that can host one container's agents",
      count(registrantLimits.viaMax),
      'While these nodes are full, the container gets no further agents.',
    ],
    ['`config` of a `remote` agent', bytes(configBytesMax), refused],
    ['Addresses that a node scans for containers', count(scannedAddressesMax), 'The node does not start.'],
    ['Payload or answer of a message', bytes(hubLimits.payloadBytesMax), refused],
    [
      'Copies of one message',
      `${taskLimits.messagesMax} receivers and ${bytes(hubLimits.copiesBytesMax)}`,
      'No copy is sent.',
    ],
    ["An agent's message to a container", bytes(hubLimits.pageBytesMax), 'The inbox refuses the message.'],
    [
      'Time for which the answers to a message are kept',
      `${time(hubLimits.answersKeptMs)}, or ${time(orphanKeptMs)} after the sender or the only receiver has left`,
      '`messageUnknown`.',
    ],
    [
      'Lifetime of a message (`ttl_ms`)',
      `${time(hubLimits.ttlMsDefault)} by default, at most ${time(hubLimits.ttlMsMax)}`,
      'The message expires.',
    ],
    ['Wait for messages or answers (`wait_ms`)', time(hubApi.waitMsMax), refused],
    [
      'Requests that wait for messages at a node',
      count(hubMessages.waitsMax),
      'A `GET` gets 429, and a `POST` is answered at once.',
    ],
    ['Request through the proxy', bytes(callLimits.requestBytesMax), '413 `bodyTooLarge`.'],
    [
      "A container's answer through the proxy",
      `${bytes(callLimits.answerBytesMax)} and ${time(proxy.containerCallMs)}`,
      '`proxyRefused` for the size, `proxyFailed` for the time.',
    ],
    ['Open requests to the proxy of a node', count(proxy.proxiedMax), backlogFull],
    [
      'Failures in a row of one target of the proxy',
      count(breakerLimits.failuresMax),
      `\`circuitOpen\`, with one attempt every ${time(breakerLimits.halfOpenAfterMs)}.`,
    ],
  ],
  'Remote sites': [
    ['Sites and open invitations of a home', count(siteLimits.sitesMax), refused],
    [
      "Home's agents at one site (`site allow --agents`)",
      `at most ${count(siteLimits.agentsMax)}`,
      'The site refuses the intent.',
    ],
    [
      'Silence of the link to a site',
      time(defaultSettings.siteSilentMs),
      'The site continues by itself, and requests for its agents get `siteUnreachable`.',
    ],
    [
      'Intents that wait at home',
      `${siteLimits.pendingMax} for one site, ${bytes(siteLimits.pendingLengthMax)} for all`,
      refused,
    ],
    ['Events that wait at a site', count(siteLimits.eventsMax), 'The oldest are dropped (`siteEventsLost`).'],
    [
      'Outcomes of intents that a site remembers',
      count(siteLimits.outcomesMax),
      'After a restore of home, an older intent has the outcome `unknown`.',
    ],
    [
      'Tasks and reads in flight to a site',
      `${count(siteLimits.callsMax * agentCallsShare)} and ${bytes(siteLimits.callBytesMax * agentCallsShare)}`,
      'Further requests wait at home until their deadlines.',
    ],
    [
      'Agents that move between home and sites at a time',
      count(moveLimits.sealedMax),
      'Further agents keep running until their turn.',
    ],
    ['Connections of a relay, two for each link', count(relayLimits.connections), 'The connection is refused.'],
  ],
  "The earlier system's API": [
    ['Accounts', count(accountsMax), refused],
    ['Lifetime of the token of a login', `${login.loginHours} hours`, 'The client has to log in again.'],
    [
      'Requests of one address to a node in a minute',
      `${login.failuresMax} failed logins, ${earlierApi.changesMax} changes`,
      '429.',
    ],
  ],
};
