import { file } from '../../config/forms.ts';
import { defineSection, setting } from '../../config/setting.ts';
import { defineHost } from '../../host/host-part.ts';
import { ownProgram } from '../../host/program.ts';
import type { createNodeBackups, NodeBackups, NodeBackupsInit } from './host/node-backups.ts';
import { backupOf, type ScheduledBackups } from './state.ts';

interface BackupsOnDemandInit extends NodeBackupsInit {
  load(): Promise<{ createNodeBackups: typeof createNodeBackups }>;
  /** The schedule in the log, if this node leads. */
  scheduleOfLeader(): ScheduledBackups | undefined;
}

/** Loads the code for backups at its first use, and follows the schedule while this node leads. */
export class BackupsOnDemand {
  readonly #init: BackupsOnDemandInit;
  #loaded: Promise<NodeBackups> | undefined;
  #following: { backups: ScheduledBackups; ended: AbortController } | undefined;

  constructor(init: BackupsOnDemandInit) {
    this.#init = init;
  }

  readonly service = (): Promise<NodeBackups> =>
    (this.#loaded ??= this.#init.load().then((bundle) => bundle.createNodeBackups(this.#init)));

  /** To be called with every event of this node: each change of the leader, the schedule or its outcomes has one. */
  look(): void {
    const backups = this.#init.scheduleOfLeader();
    if (backups === this.#following?.backups) return;
    this.#following?.ended.abort();
    this.#following = backups && { backups, ended: new AbortController() };
    if (this.#following === undefined) return;
    const { backups: followed, ended } = this.#following;
    this.service()
      .then((service) => service.takeNext(followed, ended.signal))
      .catch((error: Error) => this.#init.warn(`the schedule of backups cannot be followed: ${error.message}`));
  }
}

export const backupHost = defineHost({
  settings: defineSection('Backups', {
    secretsFile: setting.optional({
      variable: 'CONCLAVE_BACKUP_SECRETS_FILE',
      form: file,
      example: '/etc/conclave/backup.env',
      description: 'The credentials of the store and the passphrase for scheduled backups.',
    }),
  }),
  start({ environment, resources, host, importModule, log }, { secretsFile }) {
    const backups = new BackupsOnDemand({
      load: () => importModule('./backup.mjs'),
      scheduleOfLeader() {
        const { node } = host();
        const scheduled = node && backupOf(node.state).scheduled;
        return scheduled && node.leads() ? scheduled : undefined;
      },
      ask: (operation) => host().ask(operation),
      keyFiles: () => resources.keys.currentKeys(),
      release: ownProgram().version,
      secretsFile,
      variables: environment.outgoingVariables,
      warn: (text) => log.warn(text),
    });
    return { services: { backups: backups.service }, onReport: () => backups.look() };
  },
});
