import type { Observer } from './checker.ts';

type Hook = Exclude<keyof Observer, 'outlastsCluster'>;
type Callback<H extends Hook> = NonNullable<Observer[H]>;
type Callbacks = { readonly [H in Hook]-?: Callback<H>[] };

/** Callbacks of the observers of a world by hook, in order of registration: most steps concern few observers. */
export class Observers implements Callbacks {
  readonly sent: Callback<'sent'>[] = [];
  readonly happened: Callback<'happened'>[] = [];
  readonly decided: Callback<'decided'>[] = [];
  readonly queued: Callback<'queued'>[] = [];
  readonly began: Callback<'began'>[] = [];
  readonly did: Callback<'did'>[] = [];
  readonly durable: Callback<'durable'>[] = [];
  readonly reported: Callback<'reported'>[] = [];
  readonly started: Callback<'started'>[] = [];
  readonly ended: Callback<'ended'>[] = [];
  readonly acted: Callback<'acted'>[] = [];
  readonly asked: Callback<'asked'>[] = [];
  readonly answered: Callback<'answered'>[] = [];
  readonly #lasting: Observer[] = [];

  constructor(observers: readonly Observer[]) {
    for (const observer of observers) this.add(observer);
  }

  /** Removes all observers but those that outlast a cluster. */
  dismiss(): void {
    for (const hook of Object.keys(this) as Hook[]) this[hook].length = 0;
    for (const observer of this.#lasting.splice(0)) this.add(observer);
  }

  add(observer: Observer): void {
    if (observer.outlastsCluster) this.#lasting.push(observer);
    for (const hook of Object.keys(this) as Hook[]) {
      const callback = observer[hook] as ((...args: unknown[]) => void) | undefined;
      if (callback !== undefined) (this[hook] as unknown[]).push(callback.bind(observer));
    }
  }
}
