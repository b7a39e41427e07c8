/** What the module and the host's transport tell each other about links. A frame carries only what is committed. */
export type LinkEffect =
  /** Opens a link from this site to any of the addresses of its home. The host feeds `linkOpened` or `linkClosed`. */
  | { type: 'dialHome'; link: string; siteId: string; credentials: string; addresses: string[] }
  /** Sends a frame of at most `frameBytesMax` over a link between home and a site. */
  | { type: 'sendFrame'; link: string; bytes: Uint8Array }
  /** Closes a link behind the frames that were sent, or cancels its dial. No event need follow. */
  | { type: 'closeLink'; link: string };

export type LinkEvent =
  /** The dial of a `dialHome` has reached home, and both ends have proved their keys. */
  | { type: 'linkOpened'; link: string }
  /** A site has dialled this node, and has proved the key that it is pinned to. `link` is unique in this process. */
  | { type: 'linkAccepted'; link: string; siteId: string }
  /** Frames arrive whole and in order. An empty one is a keep-alive: the host sends it while a large frame arrives. */
  | { type: 'linkFrame'; link: string; bytes: Uint8Array }
  /** A link has ended, or its dial has failed. */
  | { type: 'linkClosed'; link: string; reason: string };

declare module '../../../kernel/declared.ts' {
  interface ModuleEffects {
    sites: LinkEffect & { urgent: true };
  }
  interface ModuleEvents {
    sites: LinkEvent;
  }
}
