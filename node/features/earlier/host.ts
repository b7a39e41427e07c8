import { defineSection, setting } from '../../config/setting.ts';
import { defineHost } from '../../host/host-part.ts';
import { registrantsHost } from '../registrants/host.ts';
import { earlierDialect } from './host/dialect.ts';

export const earlierHost = defineHost({
  settings: defineSection('Earlier API', {
    servesApi: setting.toggle({
      variable: 'CONCLAVE_EARLIER_API',
      description: 'Serves the API of the earlier system as well.',
    }),
  }),
  start({ host, partOf, importModule }, { servesApi }) {
    const load = <Bundle>(): Promise<Bundle> => importModule('./earlier.mjs');
    /** Whether the agent is placed in a registrant with this address, as far as this node has applied the log. */
    function isNeededAt(agent: string, url: string): boolean {
      const state = host().node?.state;
      const { registrant = '', lost } = state?.agents.get(agent)?.placement ?? {};
      return lost === undefined && state?.placementTargets.get(registrant)?.url === url;
    }
    // Discovery finds such containers without the API, and a node may host an agent that another node deployed.
    const { dialects, client } = partOf(registrantsHost);
    dialects.earlier = earlierDialect(client, isNeededAt);
    return { services: { loadExtension: servesApi ? load : undefined } };
  },
});
