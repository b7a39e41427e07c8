import { defineError, defineErrors } from '../../kernel/model/errors.ts';
import { clusterEvent } from '../../kernel/model/event-codes.ts';

export const registrantErrors = defineErrors({
  registrantUnknown: defineError<{ registrant: string }>(
    404,
    'no container with this id is registered',
    (d) =>
      `No container "${d.registrant}" is registered. Nothing was changed. "conclave containers" lists them; a container ` +
      'that was removed or forgotten has to register again.',
  ),
  registrantAmbiguous: defineError<{ registrant: string; ids: readonly string[] }>(
    409,
    'several containers have this name',
    (d) => `Several containers have the name "${d.registrant}". Nothing was changed. Use an id: ${d.ids.join(', ')}.`,
  ),
  registrantsTooMany: defineError<{ max: number }>(
    409,
    'the cluster has its maximum number of registered containers',
    (d) =>
      `The cluster has reached its limit of ${d.max} containers. Nothing was changed. Remove one with "conclave ` +
      'containers remove".',
  ),
  ownerForbids: defineError<{ registrant: string; name: string }>(
    403,
    'the container was registered with another token',
    (d) =>
      `The container "${d.registrant}" was not registered with this token ("${d.name}"). Nothing was changed. Use the ` +
      'token with which it was, or one with the role admin.',
  ),
  addressRefused: defineError<{ url: string; reason: string }>(
    422,
    'no node may call the address of the container',
    (d) =>
      `The cluster does not call ${d.url}: ${d.reason}. Nothing was changed. Register another address, or have the ` +
      'operator allow its network with CONCLAVE_REGISTRANT_NETWORKS or "conclave up --registrant-networks".',
  ),
  addressTaken: defineError<{ url: string; holder: string }>(
    409,
    'the address belongs to another container',
    (d) =>
      `The address ${d.url} belongs to the container "${d.holder}". Nothing was changed. Register your own address; ` +
      `if that container is gone, try again in a moment, or run "conclave containers remove ${d.holder}".`,
  ),
});

export const registrantEvents = {
  registrantAdded: clusterEvent('info', 'a container registered, or a node found one'),
  registrantActive: clusterEvent('info', 'a node has reached a container, so agents can run there'),
  registrantViaChanged: clusterEvent('info', 'other nodes reach an active container'),
  registrantUnreachable: clusterEvent('warn', 'no node reaches a container; the text says which address was tried'),
  registrantInactive: clusterEvent('warn', "a container's lease has expired; its agents are recovered elsewhere"),
  registrantReturned: clusterEvent('info', 'an inactive container sends heartbeats again'),
  registrantRemoved: clusterEvent('info', 'a container was deregistered, or forgotten after an hour of silence'),
  registrantNetworks: clusterEvent('info', 'a node may call containers in other networks than before, or is gone'),
};
