import { defineHost, type HostPart } from '../../host/host-part.ts';
import type { Event } from '../../kernel/interface/event.ts';
import { counter, labelled, type Metric } from '../../kernel/interface/metric.ts';
import type { Operation, OperationOf, Outcome } from '../../kernel/interface/operation.ts';
import { refusal } from '../../kernel/model/errors.ts';
import type { Profile } from '../../kernel/wire/message.ts';
import { registrantErrors } from './codes.ts';
import { noDiscovery, placesOf } from './discovery.ts';
import {
  AddressGuard,
  type AddressGuardInit,
  CallFailed,
  type Endpoint,
  hostOf,
  Networks,
  portOf,
} from './host/address-guard.ts';
import { Discovery } from './host/discovery/discovery.ts';
import { Lease } from './host/discovery/lease.ts';
import { GuardedClient, probe } from './host/guarded-client.ts';
import { createRemoteRunner, type Dialects } from './host/remote-runner.ts';
import { discoveryOf, registrantSettings } from './host/settings.ts';
import type { Registrant } from './registrant.ts';
import { registrantsOf } from './state.ts';

interface RegistrantCallsInit extends Pick<AddressGuardInit, 'networks' | 'resolve'> {
  /** The port of this node's API, and the multiaddrs on which it listens. */
  adminPort: number;
  listening(): readonly string[];
  /** The profiles of the members that have not left. */
  profiles(): readonly Pick<Profile, 'addresses' | 'admin'>[];
  ask(operation: Operation): Promise<Outcome>;
  dispatch(event: Event): void;
  /** Like `dispatch`, in one batch with the other events of this turn of the event loop. */
  gather(event: Event): void;
}

function peerEndpoints(multiaddrs: readonly string[]): Endpoint[] {
  return multiaddrs.flatMap((multiaddr) => {
    const [, host, port] = /^\/\w+\/([^/]+)\/tcp\/(\d+)/.exec(multiaddr) ?? [];
    return host === undefined ? [] : [{ host, port: Number(port) }];
  });
}

function* nodeEndpoints({ adminPort, listening, profiles }: RegistrantCallsInit): Iterable<Endpoint> {
  yield { host: '0.0.0.0', port: adminPort };
  yield* peerEndpoints(listening());
  for (const { addresses, admin } of profiles()) {
    const peers = peerEndpoints(addresses);
    yield* peers;
    // A profile has the API's address as users see it. Inside a network of containers, all nodes use the same port.
    yield* peers.map(({ host }) => ({ host, port: adminPort }));
    const url = URL.parse(admin);
    if (url !== null) yield { host: hostOf(url), port: portOf(url) };
  }
}

/** Connects the guarded client to a node: checks the address of a registration, and carries out the node's probes. */
class RegistrantCalls {
  readonly client: GuardedClient;
  readonly #init: RegistrantCallsInit;
  readonly #probes = { reached: 0, failed: 0, outside: 0 };

  constructor(init: RegistrantCallsInit) {
    this.#init = init;
    const onNetworks = (networks: string[]): void => init.dispatch({ type: 'networksAllowed', networks });
    this.client = new GuardedClient(
      new AddressGuard({ ...init, nodeEndpoints: () => nodeEndpoints(init), onNetworks }),
    );
  }

  /** Tells the node the networks of its settings. */
  start(): void {
    const { networks } = this.client.guard;
    if (networks.length > 0) this.#init.dispatch({ type: 'networksAllowed', networks });
  }

  async probe(registrant: Registrant): Promise<void> {
    const failure = await probe(this.client, registrant);
    if (failure === undefined) this.#probes.reached += 1;
    else this.#probes[failure.isOutside ? 'outside' : 'failed'] += 1;
    this.#init.gather({ type: 'registrantProbed', registrant: registrant.id, failure });
  }

  /**
   * Registers a program under the one spelling of its address, unless no node may call that address. This refusal only
   * tells the program early: each call is checked again by the node that makes it.
   */
  async register(operation: OperationOf<'register'>, ask = this.#init.ask): Promise<Outcome> {
    const { guard } = this.client;
    const given = operation.registration.url;
    const url = URL.parse(given);
    if (url === null) return refusal(registrantErrors.addressRefused({ url: given, reason: 'it is not a URL' }));
    const ofOthers = await this.#init.ask({ type: 'registrantNetworks', consistency: 'leader' });
    if (!ofOthers.ok) return ofOthers;
    try {
      await guard.check(url, new Networks([...guard.networks, ...(ofOthers.result as string[])]));
    } catch (error) {
      if (!(error instanceof CallFailed)) return refusal(error);
      // Another node may know the name, as the names of containers are known only in their network.
      if (error.kind !== 'unresolved')
        return refusal(registrantErrors.addressRefused({ url: given, reason: error.message }));
    }
    const registration = { ...operation.registration, url: url.href.replace(/\/$/, '') };
    return ask({ ...operation, registration });
  }

  metrics(): Metric[] {
    if (this.client.guard.networks.length === 0) return [];
    return [probeMetric(this.#probes)];
  }
}

/** The number of health checks, by their outcomes. */
export const probeMetric = (probes: Readonly<Record<'reached' | 'failed' | 'outside', number>>): Metric =>
  counter(
    'conclave_registrant_probes_total',
    'Health checks of registered containers by this node',
    labelled('outcome', probes),
  );

export const registrantsHost = defineHost({
  settings: registrantSettings,
  configure: (_setup, values) => ({ networks: values.networks, settings: discoveryOf(values) }),
  start({ environment, resources, host }, { networks, settings }) {
    const ask = (operation: Operation) => host().ask(operation);
    const calls = new RegistrantCalls({
      networks,
      adminPort: environment.adminPort,
      listening: () => [...environment.listen, ...resources.transport.addresses()],
      profiles: () => host().node?.profiles() ?? [],
      ask,
      dispatch: (event) => host().dispatch(event),
      gather: (event) => host().gather(event),
    });
    const { client } = calls;
    const discovery = settings && new Discovery({ settings, client, createLease: () => new Lease(ask) });
    /** How the runner calls the registrants of each protocol. A feature that comes later in the list may add one. */
    const dialects: Dialects = {};
    const part = {
      profile: { capabilities: settings ? placesOf(settings).map((place) => `discovery:${place}`) : [] },
      effects: { probeRegistrant: ({ registrant }) => void calls.probe(registrant) },
      services: {
        discovery: discovery ?? noDiscovery,
        callContainer: client.request.bind(client),
        containersNamed(name: string) {
          const { node } = host();
          return node === undefined ? [] : registrantsOf(node.state).named(name);
        },
      },
      runners: ({ onReport }) => ({ remote: createRemoteRunner({ client, onReport, dialects }) }),
      aroundAsk:
        (next) =>
        (operation, ...more) =>
          operation.type === 'register'
            ? calls.register(operation, (checked) => next(checked, ...more))
            : next(operation, ...more),
      onStarted: () => calls.start(),
      onAdmitted: () => void discovery?.start(),
      metrics: () => calls.metrics(),
    } satisfies HostPart;
    return { ...part, client, dialects };
  },
});
