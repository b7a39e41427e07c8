import { readSection, type Section, type SettingRow } from '../config/setting.ts';
import { nodeSections } from '../config/settings.ts';
import { backupHost } from '../features/backup/host.ts';
import { blobsHost } from '../features/blobs/host.ts';
import { earlierHost } from '../features/earlier/host.ts';
import { flowsHost } from '../features/flows/host.ts';
import { gatewayHost } from '../features/gateway/host.ts';
import { hubHost } from '../features/hub/host.ts';
import { auditHost, observabilityHost } from '../features/observability/host.ts';
import { protocolsHost } from '../features/protocols/host.ts';
import { registrantsHost } from '../features/registrants/host.ts';
import { sitesHost } from '../features/sites/host.ts';
import { webhookHost } from '../features/webhook/host.ts';
import type { AskForClient, CreateRunner, HostKernel, HostPart, RunnerHooks } from './host-part.ts';
import type { HostSetup } from './resources.ts';
import type { Runners } from './runner-by-kind.ts';

/** The host's part of each feature, in the order in which they start and are called. */
const list = [
  observabilityHost,
  blobsHost,
  gatewayHost,
  flowsHost,
  protocolsHost,
  registrantsHost,
  earlierHost,
  sitesHost,
  backupHost,
  webhookHost,
  hubHost,
  auditHost,
] as const;

type Services = AllOf<Awaited<ReturnType<(typeof list)[number]['start']>>>;
/** The intersection of the `services` of a union of parts. */
type AllOf<Part> = (Part extends { services: infer S } ? (services: S) => void : never) extends (all: infer All) => void
  ? All
  : never;

/** All settings of a node and its features, in the order of the reference. */
export function settingRows(): SettingRow[] {
  const sections: (Section | undefined)[] = [...nodeSections, ...list.map(({ settings }) => settings)];
  return sections.flatMap((section = {}) => Object.values(section));
}

/** Checks the settings of all features, and returns the function that starts them. Throws `EnvironmentError`. */
export async function configureFeatures(setup: HostSetup) {
  const configs: unknown[] = [];
  for (const { settings = {}, configure } of list) {
    const values = readSection(settings, setup.environment.variables);
    configs.push(configure === undefined ? values : await configure(setup, values));
  }
  return async (kernel: Omit<HostKernel, 'partOf' | 'mask'>): Promise<HostParts> => {
    const parts = new HostParts();
    const whole: HostKernel = {
      ...kernel,
      partOf: (feature) => parts.all[list.indexOf(feature as never)] as never,
      mask: parts.mask,
    };
    for (const [at, feature] of list.entries()) parts.all.push(await feature.start(whole, configs[at] as never));
    return parts;
  };
}

/** The started parts of one node, combined. */
export class HostParts {
  readonly all: HostPart[] = [];

  readonly mask = (text: string): string => this.all.reduce((masked, part) => part.mask?.(masked) ?? masked, text);

  merged<K extends 'settings' | 'nodeCode' | 'profile' | 'effects' | 'loop'>(key: K): NonNullable<HostPart[K]> {
    return Object.assign({}, ...this.all.map((part) => part[key]));
  }

  get services(): Services {
    return Object.assign({}, ...this.all.map((part) => part.services));
  }

  get capabilities(): string[] {
    return this.all.flatMap((part) => part.profile?.capabilities ?? []);
  }

  runners(hooks: RunnerHooks): Partial<Runners> {
    return Object.assign({}, ...this.all.map((part) => part.runners?.(hooks)));
  }

  aroundRunner(innermost: CreateRunner): CreateRunner {
    return this.all.reduceRight<CreateRunner>(
      (create, { aroundRunner }) => (aroundRunner ? (onReport) => aroundRunner(create, onReport) : create),
      innermost,
    );
  }

  aroundAsk(innermost: AskForClient): AskForClient {
    return this.all.reduceRight((next, part) => part.aroundAsk?.(next) ?? next, innermost);
  }
}
