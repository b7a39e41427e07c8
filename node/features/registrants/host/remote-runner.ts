import { remoteStartMsMax } from '../../../agents/model/agent-type.ts';
import { LineRunner } from '../../../host/json-rpc/line-runner.ts';
import { defaultLineLimits, type LineLimits } from '../../../host/runner/line-limits.ts';
import type { OnReport, Runner } from '../../../host/runner/ports.ts';
import type { Dialect, Dialects } from './dialect.ts';
import type { GuardedClient } from './guarded-client.ts';
import { HttpChannel } from './http-channel.ts';
import { Session } from './session.ts';
import { SocketChannel } from './socket-channel.ts';

export interface RemoteRunnerInit {
  client: GuardedClient;
  onReport: OnReport;
  /** The protocols that features add to Conclave's own. */
  dialects?: Dialects;
  limits?: Partial<LineLimits>;
}

/** The registrant speaks the JSON-RPC protocol itself: over a WebSocket if it has that capability, else over HTTP. */
function conclaveDialect(client: GuardedClient, { lineBytesMax }: LineLimits): Dialect {
  let sessions = 0;
  return {
    open(order, events) {
      sessions += 1;
      const Channel = order.target.registrant.capabilities.includes('websocket') ? SocketChannel : HttpChannel;
      return new Channel(client, new Session(order, sessions, events), lineBytesMax);
    },
  };
}

/** Creates the runner of `remote` agents. It has no timer and no connection until it starts an agent. */
export function createRemoteRunner({ client, onReport, ...init }: RemoteRunnerInit): Runner {
  const limits = { ...defaultLineLimits, startTimeoutMs: remoteStartMsMax, ...init.limits };
  const dialects: Dialects = { conclave: conclaveDialect(client, limits), ...init.dialects };
  return new LineRunner({
    limits,
    onReport,
    open({ target, ...order }, channelEvents) {
      const dialect = target && dialects[target.registrant.protocol];
      if (target === undefined || dialect === undefined) throw new Error('this node cannot call its container');
      return dialect.open({ ...order, target }, channelEvents);
    },
  });
}
