import { earlierHost } from '../features/earlier/host.ts';
import { hubHost } from '../features/hub/host.ts';
import { sitesHost } from '../features/sites/host.ts';
import { webhookHost } from '../features/webhook/host.ts';
import type { HostKernel, HostPart } from './host-part.ts';

/** The host's part of each feature, in the order in which they are called. */
const list = [sitesHost, earlierHost, webhookHost, hubHost] as const;

type Services = ReturnType<(typeof list)[number]> extends infer Part ? AllOf<Part> : never;
/** The intersection of the `services` of a union of parts. */
type AllOf<Part> = (Part extends { services: infer S } ? (services: S) => void : never) extends (all: infer All) => void
  ? All
  : never;

export function createHostParts(kernel: HostKernel) {
  const parts: readonly HostPart[] = list.map((create) => create(kernel));
  const effects: NonNullable<HostPart['effects']> = Object.assign({}, ...parts.map((part) => part.effects));
  const services: Services = Object.assign({}, ...parts.map((part) => part.services));
  return { parts, effects, services };
}
