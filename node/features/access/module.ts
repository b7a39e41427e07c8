import { clusterEvent } from '../../kernel/model/event-codes.ts';
import type { Module } from '../../kernel/module.ts';
import { Table } from '../../kernel/registry.ts';
import { accessErrors } from './errors.ts';
import {
  type InvitationCommand,
  type Invitations,
  invitationAppliers,
  invitationHandlers,
  invitationOperations,
} from './invitations.ts';
import { KeyRotation } from './key-rotation.ts';
import { type KeyCommand, keyAppliers, keyHandlers, keyOperations } from './keys.ts';
import { type RemovalCommand, Removals, removalAppliers, removeNode } from './removals.ts';

const declared = {
  name: 'access',
  title: 'Cluster and nodes',
  state: (): Invitations => new Table(),
  isSecret: true as const,
  errors: accessErrors,
  events: {
    invitationCreated: clusterEvent('info', 'an operator made an invitation', { outlivesLog: true }),
    invitationRedeemed: clusterEvent('info', 'a node used an invitation; the text says who invited it', {
      outlivesLog: true,
    }),
    invitationWithdrawn: clusterEvent('info', 'an operator withdrew an invitation', { outlivesLog: true }),
    memberRemoved: clusterEvent('info', 'an operator removed a node for good; its agents are recovered elsewhere', {
      outlivesLog: true,
    }),
    networkKeyOrdered: clusterEvent('info', 'an operator asked for a new network key'),
    keyRotated: clusterEvent('info', 'the network, signing or join key has a new generation', { outlivesLog: true }),
    keysConfirmed: clusterEvent('info', 'more members have the newest keys on their disks'),
    keysRetired: clusterEvent('info', 'the older generations of a key are no longer accepted', { outlivesLog: true }),
    networkKeyMissing: clusterEvent(
      'warn',
      'a node was removed from a cluster without a network key, and can join again with a new identity. Use a network key',
    ),
  },
  operations: { ...invitationOperations, ...keyOperations, removeNode },
  messages: ['keysHeld'] as const,
};

/**
 * Invitations, the rotation of keys, and the removal of nodes. The commands change `admissions` and `keys` of the cluster
 * state, by which the kernel admits and refuses nodes.
 */
export const access: Module<typeof declared, InvitationCommand | KeyCommand | RemovalCommand> = {
  ...declared,

  apply: { ...invitationAppliers, ...keyAppliers, ...removalAppliers },

  start(kernel) {
    const rotation = new KeyRotation(kernel);
    const removals = new Removals(kernel);
    return {
      handle: {
        ...invitationHandlers(kernel),
        ...keyHandlers(kernel),
        removeNode: (order, { by, done }) => removals.remove(order, by, done),
      },
      messages: { keysHeld: (from, body) => rotation.onHeld(from, body) },
      events: { keysKept: ({ ring }) => rotation.onDurable(ring) },
      onApplied({ agents }) {
        if (agents.length === 0) rotation.touch();
      },
      onSnapshotInstalled: () => rotation.touch(),
      onLeadershipChanged: () => rotation.touch(),
      // Answers the user who asked this node to remove itself.
      onRemoved(result) {
        for (const pending of kernel.rpc.pending()) {
          const { operation } = pending;
          if (operation.type === 'removeNode' && operation.node === result.node)
            kernel.rpc.end(pending, { ok: true, result });
        }
      },
      tick: () => removals.tick(),
      reconcile() {
        rotation.reconcile();
        removals.tick();
      },
    };
  },
};
