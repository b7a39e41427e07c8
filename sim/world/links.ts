import type { EffectOf } from '../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';

/** The transport between a site and its home, as the machines at both ends use it. */
export interface LinkTransport {
  dial(node: NodeId, effect: EffectOf<'dialHome'>): void;
  send(node: NodeId, effect: EffectOf<'sendFrame'>): void;
  close(node: NodeId, effect: EffectOf<'closeLink'>): void;
  /** The process of a node ended. With `notice` its kernel closes the links; otherwise they fall silent. */
  ended(node: NodeId, notice: boolean): void;
}
