import { limits } from '../../kernel/model/settings.ts';
import { isObject, isWhole } from '../../lib/json.ts';
import { nodeCodeOf } from './node-code.ts';

/**
 * Runtime of a type's agents: an interpreter runs the source, a container runs its image, a placement target has the
 * code of remote agents, otherwise a worker thread runs the source.
 */
export interface TypeRuntime {
  /** Interpreter that runs the source as a separate process. */
  interpreter?: string | undefined;
  /** Container that runs in place of a source. */
  container?: ContainerSpec | undefined;
  /** The agents run in placement targets, which have the code themselves. */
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

/** Whether two runtimes need the same capability, so that agents can switch between them on their current hosts. */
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

/** Time within which a placement target has to start an agent, ms. */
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

/** Validated, complete options of the container that runs a type's agents. A container can request nothing else. */
export interface ContainerSpec {
  /** Reference of an image that the nodes' operators allow. */
  image: string;
  /** Replaces the command of the image. */
  command?: string[];
  memoryMb: number;
  cpus: number;
  /** Maximum number of processes and threads. */
  pids: number;
  env?: Record<string, string>;
}

/**
 * Image reference as `docker run` accepts it: a name with its registry, a tag, a digest; short enough for the name of a
 * capability.
 */
export const imagePattern = /^(?=.{1,118}$)[a-z0-9]+(?:(?:[./:]|_{1,2}|-+)[A-Za-z0-9]+)*(?:@sha256:[0-9a-f]{64})?$/;
const wordsMax = 64;
const commandLengthMax = 64 * 1024;
const variablesMax = 32;
const variableLengthMax = 1_024;
const variablePattern = /^(?:LANG|LC_ALL|TZ|AGENT_[A-Z0-9_]{1,56})$/;
/** Specs are stored in the log and shown to every user with access, so they must not contain secrets. */
const secretPattern = /SECRET|TOKEN|PASSW|KEY|CREDENTIAL|AUTH/;

function isCommand(value: unknown): boolean {
  if (!Array.isArray(value) || value.length < 1 || value.length > wordsMax) return false;
  const fits = (value as unknown[]).every((word) => typeof word === 'string' && !word.includes('\0'));
  return fits && value[0] !== '' && value.join(' ').length <= commandLengthMax;
}

function whatIsWrongWithEnv(value: unknown): string | undefined {
  if (!isObject(value) || Object.keys(value).length > variablesMax) return `names and values, at most ${variablesMax}`;
  for (const [name, text] of Object.entries(value)) {
    const called = JSON.stringify(name.slice(0, 64));
    if (!variablePattern.test(name)) return `${called} is none of LANG, LC_ALL, TZ and AGENT_…`;
    if (secretPattern.test(name)) return `${called} looks like a secret, and every API client can read a spec`;
    const fits = typeof text === 'string' && text.length <= variableLengthMax && !text.includes('\0');
    if (!fits) return `${called} is no text of at most ${variableLengthMax} characters`;
  }
  return undefined;
}

interface Field {
  name: keyof ContainerSpec;
  /** Default when the manifest omits the field. Fields without a default are required, unless they are optional. */
  otherwise?: number;
  optional?: true;
  problem(value: unknown): string | undefined;
}

const unless = (isRight: (value: unknown) => boolean, rule: string) => (value: unknown) =>
  isRight(value) ? undefined : rule;

/** The resources that a container may ask for, and what it gets otherwise. */
export const containerResources = {
  memoryMb: { min: 16, max: 4_096, otherwise: 256 },
  cpus: { min: 0.05, max: 16, otherwise: 1 },
  pids: { min: 4, max: 512, otherwise: 64 },
} as const;

function resourceField(name: keyof typeof containerResources, kind: 'whole number' | 'number'): Field {
  const { min, max, otherwise } = containerResources[name];
  const isRight = (value: unknown): boolean =>
    kind === 'number' ? typeof value === 'number' && value >= min && value <= max : isWhole(value, min, max);
  return { name, otherwise, problem: unless(isRight, `a ${kind} from ${min} to ${max}`) };
}

/** Fields by their names in a manifest, in the order that they have in a spec. */
const fields: ReadonlyMap<string, Field> = new Map<string, Field>([
  [
    'image',
    {
      name: 'image',
      problem: unless(
        (value) => typeof value === 'string' && imagePattern.test(value),
        'the reference of an image, at most 118 characters',
      ),
    },
  ],
  ['command', { name: 'command', optional: true, problem: unless(isCommand, '1 to 64 texts, 64 KiB together') }],
  ['memory_mb', resourceField('memoryMb', 'whole number')],
  ['cpus', resourceField('cpus', 'number')],
  ['pids', resourceField('pids', 'whole number')],
  ['env', { name: 'env', optional: true, problem: whatIsWrongWithEnv }],
]);

/** Explains why an unknown field is refused, for users who expect other options of Docker. */
const notGiven = 'no such field: a container gets nothing of its host';

/**
 * Validates a spec from another node, field by field. Returns the problem, or undefined when the spec is complete and
 * valid.
 */
export function whatIsWrongWithContainer(spec: unknown): string | undefined {
  if (!isObject(spec)) return 'an object with an image';
  const known = new Set<string>([...fields.values()].map(({ name }) => name));
  const unknown = Object.keys(spec).find((name) => !known.has(name));
  if (unknown !== undefined) return `${unknown.slice(0, 64)}: ${notGiven}`;
  for (const [outside, { name, optional, problem }] of fields) {
    const value = spec[name];
    if (value === undefined && optional) continue;
    const wrong = problem(value);
    if (wrong !== undefined) return `${outside}: ${wrong}`;
  }
  return undefined;
}

/** Reads the spec from the `container` field of a manifest. Returns a text with the wrong field when it is invalid. */
export function readContainerSpec(manifest: unknown): ContainerSpec | string {
  if (!isObject(manifest)) return 'an object with an image';
  const unknown = Object.keys(manifest).find((name) => !fields.has(name));
  if (unknown !== undefined) return `${unknown.slice(0, 64)}: ${notGiven}`;
  const spec: Record<string, unknown> = {};
  for (const [outside, { name, otherwise }] of fields) {
    const value = Object.hasOwn(manifest, outside) ? manifest[outside] : otherwise;
    if (value !== undefined) spec[name] = value;
  }
  const { env } = spec;
  if (isObject(env)) spec['env'] = Object.fromEntries(Object.entries(env).sort(([a], [b]) => (a < b ? -1 : 1)));
  return whatIsWrongWithContainer(spec) ?? (spec as unknown as ContainerSpec);
}

/** Whether two specs are equal: the fields of a spec always have the same order. */
const isSameContainer = (a: ContainerSpec | undefined, b: ContainerSpec | undefined): boolean =>
  JSON.stringify(a) === JSON.stringify(b);

/** A path that the operator of a node opens to the confined code of a type. */
export interface Grant {
  /** The name of an agent type, or `everyType`. */
  type: string;
  path: string;
  isWritable: boolean;
}

export const everyType = '*';
