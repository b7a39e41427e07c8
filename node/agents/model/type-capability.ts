import { limits } from '../../kernel/model/settings.ts';
import { type ContainerSpec, isSameContainer } from './container-spec.ts';
import { nodeCodeOf } from './node-code.ts';

/**
 * Runtime of a type's agents: an interpreter runs the source, a container runs its image, a registrant has the
 * code of remote agents, otherwise a worker thread runs the source.
 */
export interface TypeRuntime {
  /** Interpreter that runs the source as a separate process. */
  interpreter?: string | undefined;
  /** Container that runs in place of a source. */
  container?: ContainerSpec | undefined;
  /** The agents run in registrants, which have the code themselves. */
  remote?: true | undefined;
}

/** Whether an agent runs in a thread of the node. */
export const isThread = ({ interpreter, container, remote }: TypeRuntime): boolean =>
  interpreter === undefined && container === undefined && remote === undefined;

/** Whether a request defines its type, and does not only name one that the cluster has. */
export const hasCode = ({ source, container, remote }: TypeRuntime & { source?: string | undefined }): boolean =>
  source !== undefined || container !== undefined || remote !== undefined;

/** Names of interpreters, as deploy requests and operators give them. */
export const interpreterPattern = /^[A-Za-z0-9][A-Za-z0-9._+-]{0,62}$/;

/** Capability of a node that can run agents with this interpreter. */
export const interpreterCapability = (interpreter: string): string => `interpreter:${interpreter}`;

/** Capability of a node that can run containers of this image. */
export const imageCapability = (image: string): string => `container:${image}`;

function runtimeCapability({ interpreter, container }: TypeRuntime): string | undefined {
  if (container !== undefined) return imageCapability(container.image);
  return interpreter === undefined ? undefined : interpreterCapability(interpreter);
}

/** Capabilities that an agent's node must have: those that the user requested, and the one that the runtime needs. */
export function neededCapabilities(wanted: readonly string[], runtime: TypeRuntime): string[] {
  const own = runtimeCapability(runtime);
  return [...new Set(own === undefined ? wanted : [...wanted, own])];
}

/** Whether two runtimes need the same capability, so that agents can switch between them on their present hosts. */
export const isSameRuntime = (a: TypeRuntime, b: TypeRuntime): boolean =>
  runtimeCapability(a) === runtimeCapability(b) && a.remote === b.remote;

/**
 * Extra time that the start of an agent may take, ms, beyond the usual time for a recovery: its host reports a failed
 * start.
 */
export function startMsMax({ container, remote }: TypeRuntime = {}): number {
  if (remote) return remoteStartMsMax;
  return container === undefined ? 0 : limits.containerStartMsMax;
}

/** Time within which a registrant has to start an agent, ms. */
export const remoteStartMsMax = 10_000;

/** Returns only the fields of a runtime that are set. */
export const runtimeOf = ({ interpreter, container, remote }: TypeRuntime) => ({
  ...(interpreter !== undefined && { interpreter }),
  ...(container !== undefined && { container }),
  ...(remote !== undefined && { remote }),
});

/** Whether two types have the same source and the same container with its limits. */
export const isSameCode = (a: TypeRuntime & { source: string }, b: TypeRuntime & { source: string }): boolean =>
  a.source === b.source && isSameContainer(a.container, b.container);

/** Describes a runtime for people. */
export function runtimeName({
  interpreter,
  container,
  remote,
  source = '',
}: TypeRuntime & { source?: string }): string {
  if (remote) return 'the runtime remote';
  return container === undefined
    ? (interpreter ?? nodeCodeOf(source) ?? 'worker threads')
    : `containers of ${container.image}`;
}

/** Whether the code runs in a thread or a process of the host. Only such agents may have a large state. */
export const isLocalCode = (runtime: TypeRuntime): boolean => isThread(runtime) || runtime.interpreter !== undefined;
