import { hostname } from 'node:os';
import { imageCapability, interpreterCapability } from '../agents/model/agent-type.ts';
import { defaultSettings, type Settings } from '../kernel/model/settings.ts';
import { nodeNameOfHost } from '../lib/name-text.ts';
import { readConfinement } from './confinement-settings.ts';
import { readAdmin } from './https-settings.ts';
import { readKeySettings } from './key-settings.ts';
import { readPlacement } from './placement-settings.ts';
import { missingBeside, readSection, type ValuesOf, type Variables } from './setting.ts';
import { agentSettings, clusterSettings, outgoingSettings, processSettings, stopTimeoutSDefault } from './settings.ts';

/** The time that a stop may take beyond the default. All of it goes to the drain. */
export const extraStopMs = (stopTimeoutS: number): number => (stopTimeoutS - stopTimeoutSDefault) * 1_000;

export function stopSettingsOf(stopTimeoutS: number): Pick<Settings, 'stopDrainMs' | 'leaveTimeoutMs'> {
  const extraMs = extraStopMs(stopTimeoutS);
  const { stopDrainMs, leaveTimeoutMs } = defaultSettings;
  return { stopDrainMs: stopDrainMs + extraMs, leaveTimeoutMs: leaveTimeoutMs + extraMs };
}

/**
 * Returns the number of founders that this node expects. Nodes that all have the same settings, as the pods of a
 * StatefulSet do, name their founders instead: six nodes that each expected three could found two clusters.
 */
function expectOf(name: string, { founders, expect }: ValuesOf<typeof clusterSettings>): number {
  if (founders.length === 0) return expect;
  if (expect > 0)
    throw clusterSettings.founders.invalid('excludes CONCLAVE_EXPECT: the founders expect as many as it names');
  return founders.includes(name) ? new Set(founders).size : 0;
}

/** The settings for agents in containers; undefined if the node runs none. */
function containersOf({ socketPath, images, owner }: ValuesOf<typeof agentSettings>) {
  if (socketPath === undefined && images.length === 0) return undefined;
  if (socketPath === undefined) throw missingBeside(agentSettings.socketPath, agentSettings.images);
  if (images.length === 0) throw missingBeside(agentSettings.images, agentSettings.socketPath);
  return { socketPath, images, owner };
}

/** The variables for connections to outside services, unchecked. Those of proxies are also common in lower case. */
function outgoingVariablesIn(variables: Variables): Variables {
  const names = new Set(Object.values(outgoingSettings).map(({ variable }) => variable));
  return Object.fromEntries(Object.entries(variables).filter(([name]) => names.has(name.toUpperCase())));
}

/**
 * Returns the intended value of a variable: without the carriage return that a file saved on Windows has at the end of
 * a line, and without the quotes that Docker keeps.
 */
function plainValue(value: string): string {
  const line = value.replace(/[\r\n]+$/, '');
  return /^(["']).*\1$/s.test(line) && line.length > 1 ? line.slice(1, -1) : line;
}

const plainValues = (given: Variables): Variables =>
  Object.fromEntries(
    Object.entries(given).map(([name, value]) => [name, value === undefined ? undefined : plainValue(value)]),
  );

const announcedMax = 8;

/**
 * Reads the settings that `settings.ts` declares, checks those that depend on each other, and computes the defaults that
 * depend on the machine. Throws `EnvironmentError` for the first invalid one.
 */
export function readEnvironment(given: Variables) {
  const variables = plainValues(given);
  const own = readSection(processSettings, variables);
  const name = own.name ?? nodeNameOfHost(hostname());
  const cluster = readSection(clusterSettings, variables);
  const agents = readSection(agentSettings, variables);
  return {
    /** For the settings of features. */
    variables,
    ...own,
    name,
    ...cluster,
    announce: cluster.announce.slice(0, announcedMax),
    expect: expectOf(name, cluster),
    ...readAdmin(variables),
    ...readKeySettings(variables),
    ...readPlacement(variables),
    typesDirectory: agents.typesDirectory,
    agentVariablesFile: agents.agentVariablesFile,
    /** Name → absolute path. */
    interpreters: new Map(agents.interpreters),
    containers: containersOf(agents),
    confinement: readConfinement(variables),
    outgoingVariables: outgoingVariablesIn(variables),
    /** A process in a development container shares its loopback with its neighbours, so only the image says so. */
    isInContainer: outgoingSettings.inContainer.read(variables) === 'on',
  };
}

/** The settings of this node, read from the environment and checked. */
export type Environment = ReturnType<typeof readEnvironment>;

/** Largest number of capabilities of a node, including those for interpreters, images and discovery. */
const capabilitiesMax = 64;

/** All capabilities of a node. Those that the operator named yield to those for what the node can run. */
export function capabilitiesOf(
  { capabilities, interpreters, containers }: Environment,
  ofFeatures: readonly string[],
): string[] {
  const added = [
    ...interpreters.keys().map(interpreterCapability),
    ...(containers?.images ?? []).map(imageCapability),
    ...ofFeatures,
  ];
  return [...capabilities.slice(0, capabilitiesMax - added.length), ...added];
}
