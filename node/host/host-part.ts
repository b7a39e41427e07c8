import type { Server } from 'node:http';
import type { FastifyInstance } from 'fastify';
import type { Logger } from 'pino';
import type { NodeAgent } from '../agents/hosting/node-agent.ts';
import type { Section, ValuesOf } from '../config/setting.ts';
import type { EffectOf, ModuleEffectType, Report } from '../kernel/interface/effect.ts';
import type { Metric } from '../kernel/interface/metric.ts';
import type { EventCode } from '../kernel/model/event-codes.ts';
import type { Settings } from '../kernel/model/settings.ts';
import type { Profile } from '../kernel/wire/message.ts';
import type { LiveHost, LiveHostInit } from './live-host.ts';
import type { HostSetup, Resources } from './resources.ts';
import type { OnReport, Runner, StartedInstance } from './runner/ports.ts';
import type { Runners } from './runner-by-kind.ts';

/** Reports an event of this node, which the other nodes receive as well. */
export type ReportEvent = (kind: EventCode, what: string, details: Record<string, unknown>) => void;
export type CreateRunner = (onReport: OnReport) => Runner;
export type AskForClient = LiveHost['askForClient'];

/** What a feature gets of a live node. */
export interface HostKernel extends HostSetup {
  resources: Resources;
  /** Undefined until all parts have started. */
  host(): LiveHost;
  /** The part of a feature that comes earlier in the list. */
  partOf<Part extends HostPart>(feature: HostFeature<never, Part>): Part;
  log: Logger;
  /** Hides the values of secrets in a text. */
  mask(text: string): string;
  reportEvent: ReportEvent;
  /** An event as the API shows it. */
  eventJson(report: Report): unknown;
  /** This node's HTTP API, which may have to be loaded first. */
  routes(): FastifyInstance | Promise<FastifyInstance>;
  /** Loads a bundle beside the program, so that a node without the feature spends neither time nor memory on it. */
  importModule<T>(url: string): Promise<T>;
}

export interface RunnerHooks {
  onReport: OnReport;
  /** Logs a line that an agent has printed, and keeps it for the inspection. */
  log(agent: string | undefined, text: string): void;
}

/** The part of a feature that has sockets, files or clocks. The simulator has its own counterpart of each. */
export interface HostPart {
  /** The settings that the feature's module finds in its context. */
  settings?: Partial<Settings>;
  /** What the node tells other nodes about the feature. `capabilities` are added to the node's own. */
  profile?: Partial<Profile>;
  /** Carries out the effects of the feature's module. Each type has one owner. */
  effects?: { [T in ModuleEffectType]?: (effect: EffectOf<T>) => void };
  /** The options of the event loop that a feature provides. Each has one owner. */
  loop?: Pick<LiveHostInit, 'spans'>;
  /** What the feature's routes find in their `Api`. */
  services?: object;
  /** The runners for the feature's kinds of agents. */
  runners?(hooks: RunnerHooks): Partial<Runners>;
  /** Creates an instance of the module's `nodeCode`, by the module's name. Throws the reason why the agent cannot start. */
  nodeCode?: Record<
    string,
    (instance: StartedInstance, print: (line: string) => void) => NodeAgent | Promise<NodeAgent>
  >;
  /** Middleware around all runners. That of the first feature in the list gets an order first. */
  aroundRunner?(create: CreateRunner, onReport: OnReport): Runner;
  /** Middleware around the operations of the API, in the same order. */
  aroundAsk?(next: AskForClient): AskForClient;
  mask?(text: string): string;
  /** Called before the API listens. */
  attach?(server: Server): void;
  /** Opens the feature's own ports, before the node starts. */
  listen?(): Promise<void>;
  /** The event loop runs. */
  onStarted?(): void;
  /** The cluster has admitted this start of the node. */
  onAdmitted?(): void;
  everySecond?(): void;
  /** Called with each event of this node, those of the log included. */
  onReport?(report: Report): void;
  metrics?(): Metric[];
  /** `apiClosed`: settles when the API has answered its last request. */
  stop?(apiClosed: Promise<unknown>): Promise<void>;
}

export interface HostFeature<Config, Part extends HostPart, Declared extends Section = Section> {
  /** The feature's environment variables. Without `configure`, their values are the `config`. */
  settings?: Declared;
  /** Checks settings that depend on each other, and reads their files. Throws `EnvironmentError`, and changes nothing. */
  configure?(setup: HostSetup, values: ValuesOf<Declared>): unknown;
  start(kernel: HostKernel, config: Config): Part | Promise<Part>;
}

/** Infers the types of a feature's settings, of its configuration and of its part. */
export const defineHost = <Declared extends Section, Part extends HostPart, Config = ValuesOf<Declared>>(feature: {
  settings?: Declared;
  configure?(setup: HostSetup, values: ValuesOf<Declared>): Config | Promise<Config>;
  start(kernel: HostKernel, config: NoInfer<Config>): Part | Promise<Part>;
}): HostFeature<Config, Part> => feature;
