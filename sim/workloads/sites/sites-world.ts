import type { Allowance } from '../../../node/features/sites/model.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { Violation } from '../../engine/checker.ts';
import type { Director } from '../../faults/director.ts';
import { RetryingClient, retried } from '../../world/clients.ts';
import type { LinkTransport } from '../../world/host.ts';
import type { Eligibility } from '../../world/oracle/eligibility.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';
import { keysOf, Wan } from './wan.ts';

/** Time within which a healthy cluster answers, and a site that has joined is connected, ms. */
const joinWithinMs = 30_000;
const invitationValidMs = 3_600_000;

/** One cluster of the world: home or a site. */
export interface Cluster {
  readonly name: string;
  readonly world: World;
  readonly ledger: Ledger;
  readonly eligibility: Eligibility;
  readonly director: Director;
}

export interface RemoteSite<C extends Cluster = Cluster> {
  readonly cluster: C;
  readonly wan: Wan;
}

/** Home and its sites: clusters with a network each and one virtual time, and the WANs between them. */
export class SitesWorld<C extends Cluster = Cluster> {
  readonly home: C;
  readonly sites: readonly RemoteSite<C>[];
  /** The healed nodes of each cluster, while the others stay broken. */
  readonly majorities = new Map<Cluster, readonly NodeId[]>();

  /** `wans`: those of the sites, if they exist already. */
  constructor(home: C, sites: readonly C[], wans: readonly Wan[] = []) {
    this.home = home;
    this.sites = sites.map((cluster, at) => ({
      cluster,
      wan: wans[at] ?? new Wan(cluster.name, home.world, cluster.world),
    }));
    for (const { cluster, wan } of this.sites) cluster.world.links = wan;
    home.world.links = allOf(this.sites.map(({ wan }) => wan));
  }

  /** The same clusters and WANs, with a new cluster in the place of one that is lost. */
  withReplacement(lost: C, replacement: C): SitesWorld<C> {
    const wans = this.sites.map(({ wan }) => wan);
    for (const wan of wans) wan.replace(lost.world, replacement.world);
    const [home, ...sites] = this.clusters.map((cluster) => (cluster === lost ? replacement : cluster));
    return new SitesWorld(home as C, sites, wans);
  }

  /** Home first. */
  get clusters(): C[] {
    return [this.home, ...this.sites.map(({ cluster }) => cluster)];
  }

  get nodes(): NodeId[] {
    return this.clusters.flatMap(({ world }) => world.nodes);
  }

  /** The nodes of a cluster that users ask, and whose agents count. */
  nodesOf(cluster: Cluster): readonly NodeId[] {
    return this.majorities.get(cluster) ?? cluster.world.nodes;
  }

  site(name: string): RemoteSite<C> {
    const site = this.sites.find(({ cluster }) => cluster.name === name);
    if (site === undefined) throw new RangeError(`there is no site ${name}`);
    return site;
  }

  /** The WAN that carries the link which a node knows by this name. */
  wanOf(node: NodeId, link: string): Wan | undefined {
    return this.sites.find(({ wan }) => wan.carries(node, link))?.wan;
  }

  /** Does what `conclave site invite` and `conclave site join` do. The site dials once its log has its home. */
  join(name: string, allow?: Partial<Allowance>): void {
    const { home } = this;
    const id = `id-of-${name}`;
    const secretHash = '0'.repeat(64);
    const { homeKey, publicKey } = keysOf(name);
    const invitation = { id, site: name, secretHash, homeKey, invitedBy: 'simulator' };
    this.carryOut(home, { type: 'siteInvite', invitation, validMs: invitationValidMs });
    const redeemed = this.carryOut(home, { type: 'siteRedeem', id, secretHash, publicKey });
    const { cluster } = redeemed as { cluster: string };
    const addresses = home.world.nodes.flatMap((node) => home.world.host(node).profile.addresses);
    const record = { cluster, site: name, siteId: id, credentials: `credentials-of-${name}`, addresses };
    this.carryOut(this.site(name).cluster, { type: 'homeJoin', home: record, ...(allow && { allow }) });
  }

  /** Repeats an operation until its outcome is known, and advances the world meanwhile. */
  outcomeOf(cluster: Cluster, operation: Operation): Outcome {
    const { world } = cluster;
    const random = world.random.fork(`${operation.type} ${world.nowMs}`);
    let outcome: Outcome | undefined;
    new RetryingClient({ world, random, askedAgain: retried, entryNodes: () => this.nodesOf(cluster) }).ask(
      operation,
      (known) => {
        outcome = known;
      },
    );
    world.runUntil(() => outcome !== undefined, joinWithinMs, `an answer to ${operation.type}`, 'eventually-progress');
    return outcome as Outcome;
  }

  /** Returns the result of an operation. A refusal ends the run. */
  carryOut(cluster: Cluster, operation: Operation): unknown {
    const outcome = this.outcomeOf(cluster, operation);
    if (outcome.ok) return outcome.result;
    const what = `${cluster.name} refused ${operation.type}: ${outcome.error.message}`;
    throw cluster.world.failure(what, new Violation('workload', what));
  }
}

/** The transport of home's machines. Each WAN ignores the links that it does not carry. */
function allOf(wans: readonly Wan[]): LinkTransport {
  return {
    dial(node) {
      throw new Violation('anytime-sites-apart', `${node} of home dials, and only a site may open a link`);
    },
    send: (node, effect) => wans.forEach((wan) => wan.send(node, effect)),
    close: (node, effect) => wans.forEach((wan) => wan.close(node, effect)),
    ended: (node, notice) => wans.forEach((wan) => wan.ended(node, notice)),
  };
}
