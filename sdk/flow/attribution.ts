import type { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe } from 'node:diagnostics_channel';
import { EventEmitter } from 'node:events';
import type { ClientRequest } from 'node:http';
import type { StepHeader } from '../../node/features/flows/model/executor-protocol.ts';

type Steps = AsyncLocalStorage<string | undefined>;
type Dispatch = (options: { [sender]?: { step: string | undefined } }, handler: unknown) => unknown;

/** The parts of undici's `Dispatcher` that are changed here. */
interface Dispatcher {
  dispatch: Dispatch;
  compose(...interceptors: unknown[]): unknown;
}

interface UndiciRequest {
  origin: string | URL;
  addHeader(name: string, value: string): void;
}

const stepHeader: StepHeader = 'x-conclave-step';
const sender = Symbol('conclave.sender');

/**
 * Adds the step's header to each request that a step sends to the gateway: libraries read their key once and know
 * nothing of steps. Every HTTP client of Node.js is built on `node:http` or on a copy of undici, and both announce new
 * requests on a diagnostics channel. The gateway refuses a request that gets no header here.
 */
export function attributeRequests(gatewayUrl: string, steps: Steps): void {
  const { origin, host } = new URL(gatewayUrl);
  subscribe('http.client.request.created', (message) => {
    const { request } = message as { request: ClientRequest };
    const step = steps.getStore();
    // Headers that were given as an array are final already.
    if (step !== undefined && !request.headersSent && request.getHeader('host') === host)
      request.setHeader(stepHeader, step);
  });
  subscribe('undici:request:create', (message) => {
    const { request } = message as { request: UndiciRequest };
    const step = steps.getStore();
    if (step !== undefined && URL.parse(String(request.origin))?.origin === origin) request.addHeader(stepHeader, step);
  });
  carryStepsThroughQueues(steps);
}

/**
 * A full pool of undici queues a request's options, and creates the request later, in the asynchronous context of the
 * request that frees a connection. A retry does the same. That context may be a step of another run. So the first
 * dispatcher that sees the options records the step in them, and each further one restores that step.
 *
 * Bundled copies of undici export nothing to this process, but each dispatcher is an `EventEmitter`, whose constructor
 * calls `EventEmitter.init`. `node:domain` uses the same hook.
 */
function carryStepsThroughQueues(steps: Steps): void {
  const carrying =
    (dispatch: Dispatch): Dispatch =>
    (options, handler) => {
      const known = options?.[sender];
      if (known !== undefined) return steps.run(known.step, dispatch, options, handler);
      return dispatch({ ...options, [sender]: { step: steps.getStore() } }, handler);
    };
  const emitters = EventEmitter as unknown as { init(this: object, ...options: unknown[]): void };
  const { init } = emitters;
  emitters.init = function (...options) {
    init.apply(this, options);
    if (!isDispatcher(this)) return;
    const inherited: Dispatcher = Object.getPrototypeOf(this);
    this.dispatch = carrying((...request) => inherited.dispatch.apply(this, request));
    this.compose = function (...interceptors) {
      // The last interceptor is the first that sees a request.
      return inherited.compose.call(this, [...interceptors.flat(), carrying]);
    };
  };
}

const isDispatcher = (emitter: Partial<Dispatcher>): emitter is Dispatcher =>
  'dispatch' in emitter && 'compose' in emitter && 'destroy' in emitter && typeof emitter.dispatch === 'function';
