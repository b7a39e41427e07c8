import { defineHost, type HostPart } from '../../host/host-part.ts';
import type { Operation } from '../../kernel/interface/operation.ts';
import { placesOf } from './discovery.ts';
import type { Dialects } from './host/dialect.ts';
import { Discovery } from './host/discovery/discovery.ts';
import { readDiscovery } from './host/discovery-settings.ts';
import { RegistrantCalls } from './host/registrant-calls.ts';
import { createRemoteRunner } from './host/remote-runner.ts';
import { readRegistrantNetworks } from './host/settings.ts';

export const registrantsHost = defineHost({
  configure: ({ environment: { read } }) => ({
    networks: readRegistrantNetworks(read.text('CONCLAVE_REGISTRANT_NETWORKS', '')),
    settings: readDiscovery(read.text, read.list),
  }),
  start({ environment, resources, host }, { networks, settings }) {
    const ask = (operation: Operation) => host().ask(operation);
    const calls = new RegistrantCalls({
      networks,
      adminPort: environment.adminPort,
      listening: () => [...environment.listen, ...resources.transport.addresses()],
      profiles: () => host().node?.profiles() ?? [],
      ask,
      dispatch: (event) => host().dispatch(event),
    });
    const { client } = calls;
    const discovery = settings && new Discovery({ settings, client, ask });
    /** How the runner calls the registrants of each protocol. A feature that comes later in the list may add one. */
    const dialects: Dialects = {};
    const part = {
      profile: { capabilities: settings ? placesOf(settings).map((place) => `discovery:${place}`) : [] },
      effects: { probeRegistrant: ({ registrant }) => void calls.probe(registrant) },
      services: { discovery, callContainer: client.request.bind(client) },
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
