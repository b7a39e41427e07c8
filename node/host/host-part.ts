import type { Server } from 'node:http';
import type { FastifyInstance } from 'fastify';
import type { Logger } from 'pino';
import type { Environment } from '../config/environment.ts';
import type { Dialects } from '../features/registrants/host/dialect.ts';
import type { GuardedClient } from '../features/registrants/host/guarded-client.ts';
import type { EffectOf, ModuleEffectType, Report } from '../kernel/interface/effect.ts';
import type { Metric } from '../kernel/interface/metric.ts';
import type { EventCode } from '../kernel/model/event-codes.ts';
import type { Settings } from '../kernel/model/settings.ts';
import type { LiveHost } from './live-host.ts';

/** What the effects of a feature get of a live node. */
export interface HostKernel {
  environment: Environment;
  /** There is none yet while the parts are created, which is when they read and check their variables. */
  host(): LiveHost;
  log: Logger;
  /** Reports an event of this node, which the other nodes receive as well. */
  reportEvent(kind: EventCode, what: string, details: Record<string, unknown>): void;
  /** An event as the API shows it. */
  eventJson(report: Report): unknown;
  /** This node's HTTP API, which may have to be loaded first. */
  routes(): FastifyInstance | Promise<FastifyInstance>;
  /** The place of a file beside the program. */
  bundleUrl(path: string): URL;
  /** Loads a bundle beside the program, so that a node without the feature spends neither time nor memory on it. */
  importModule<T>(url: string): Promise<T>;
}

/** The part of a feature that has sockets, files or clocks. The simulator has its own counterpart of each. */
export interface HostPart {
  /** Reads the feature's files, before the node touches its data directory. */
  open?(): Promise<void>;
  /** The settings that the feature's module finds in its context. */
  settings?(): Partial<Settings>;
  /** Carries out the effects of the feature's module. Each type has one owner. */
  effects?: { [T in ModuleEffectType]?: (effect: EffectOf<T>) => void };
  /** What the feature's routes find in their `Api`. */
  services?: object;
  /** How the runner of `remote` agents calls the registrants of the feature's protocols. */
  dialects?(client: GuardedClient): Dialects;
  /** Called before the API listens. */
  attach?(server: Server): void;
  /** Opens the feature's own ports, before the node starts. */
  listen?(): Promise<void>;
  everySecond?(): void;
  /** Called with each event of this node, those of the log included. */
  onReport?(report: Report): void;
  metrics?(): Metric[];
  stop?(): Promise<void>;
}
