import { declarationOf } from '../../../node/features/backup/restore/restore-plan.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { SimCluster } from '../../harness/cluster.ts';
import { deploymentOf, ttlMs } from '../../world/clients.ts';
import { backupOf } from '../backup/backup-operator.ts';
import { Restorer, takeBackup } from '../backup/restorer.ts';
import { backupWorkload } from '../backup/workload.ts';
import type { DirectiveOnce } from './checkers/links.ts';
import { namesake, namesakeGroup } from './checkers/sites-checker.ts';
import type { SitesOperators } from './operators.ts';
import type { Cluster, SitesWorld } from './sites-world.ts';

type Site = Cluster & SimCluster;

/**
 * Home creates and deletes two agents of one name, again and again: its own, and one at the first site, which the owner
 * also replaces from backups. Tasks go to both names meanwhile, and none may reach the other agent.
 */
export class Namesakes {
  readonly #all: SitesWorld<Site>;
  readonly #site: Site;
  readonly #operators: SitesOperators;
  readonly #random: Random;
  /** The tasks that named the site. */
  readonly #forSite = new Set<string>();
  /** The other tasks since home's own agent was deployed; undefined from the request to delete that agent. */
  #forHome: Set<string> | undefined;
  #serial = 0;
  #openLoops = 0;
  #isStopped = false;

  constructor(all: SitesWorld<Site>, operators: SitesOperators) {
    this.#all = all;
    this.#site = all.clusters[1] as Site;
    this.#operators = operators;
    this.#random = all.home.world.random.fork('namesakes');
    for (const cluster of all.clusters)
      cluster.world.watch({
        began: (node, _agent, task) => {
          if ((cluster === all.home ? this.#forSite : this.#forHome)?.has(task))
            throw new Violation('anytime-right-namesake', `${node} of ${cluster.name} runs ${task} of its namesake`);
        },
      });
  }

  /** Whether home's own agent is deleted for good, and no restore is under way. */
  get isOver(): boolean {
    return this.#openLoops === 0;
  }

  begin(directives: DirectiveOnce): void {
    this.#loop(2_000, (next) => this.#liveAtHome(next));
    this.#loop(2_000, (next) => {
      // An agent that is restored after its deletion is the owner's, so no order may be under way.
      const mayRestore = this.#site.ledger.agents.has(namesake) && directives.pendingAt(this.#site.name).length === 0;
      if (mayRestore && this.#random.chance(0.6)) this.#restore(next);
      else this.#order(next);
    });
    this.#loop(300, (next) => this.#send(next));
  }

  stop(): void {
    this.#isStopped = true;
  }

  #after(msMax: number, run: () => void): void {
    this.#all.home.world.timeline.after(this.#random.between(0, msMax), run);
  }

  #loop(pauseMsMax: number, act: (next: () => void) => void): void {
    this.#openLoops += 1;
    const next = (): void => this.#after(pauseMsMax, () => (this.#isStopped ? (this.#openLoops -= 1) : act(next)));
    next();
  }

  /** The deployment is refused while the site's agent has the name. */
  #liveAtHome(done: () => void): void {
    const { home } = this.#all;
    const deployment = { ...deploymentOf('envoy', 1, 3), name: namesake, request: `namesake-${++this.#serial}` };
    this.#operators.ask(home, deployment, ({ ok }) => {
      if (!ok) return done();
      this.#forHome = new Set();
      this.#after(5_000, () => {
        this.#forHome = undefined;
        this.#operators.ask(home, { type: 'delete', agent: namesake }, done);
      });
    });
  }

  #order(done: () => void): void {
    const deploy = this.#operators.envoyOrder(namesakeGroup);
    const order = this.#random.chance(0.6) ? deploy : ({ kind: 'delete', name: namesakeGroup } as const);
    this.#operators.order(this.#site.name, order, done);
  }

  #restore(done: () => void): void {
    const { world } = this.#site;
    const entryNodes = () => this.#all.nodesOf(this.#site);
    takeBackup(world, this.#random.pick(entryNodes()), (taken) => {
      if (!taken.ok || this.#isStopped) return done();
      const backup = backupOf(taken.backup);
      const [record, checkpoint] = [backup.state.agents.get(namesake), backup.checkpoints.get(namesake)];
      if (record === undefined || checkpoint === undefined) return done();
      const above = backup.source.index;
      const declaration = { ...declarationOf(backup, record, namesake), above, replaces: record.created };
      this.#site.of(backupWorkload).restored.restoring(declaration.id, namesake, checkpoint, above);
      new Restorer(world, this.#random, entryNodes).running(
        declaration,
        () => checkpoint.rows,
        done,
        this.#random.pick([0, 500]),
      );
    });
  }

  #send(done: () => void): void {
    const { home } = this.#all;
    const serial = ++this.#serial;
    const task = `namesake-${serial}`;
    const namesSite = this.#random.chance(0.5);
    (namesSite ? this.#forSite : this.#forHome)?.add(task);
    const agent = namesSite ? `${this.#site.name}:${namesake}` : namesake;
    const payload = toBytes(JSON.stringify({ serial }));
    home.world.request(this.#random.pick(home.world.nodes), { type: 'task', agent, task, payload, ttlMs });
    done();
  }
}
