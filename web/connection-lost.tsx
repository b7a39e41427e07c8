import { Fragment } from 'preact';
import type { ClusterNode } from './client/answers.ts';
import { lost } from './client/connection.ts';
import { nodeName, nodes, self } from './client/nodes.ts';
import { timeText } from './parts/format.ts';

const linksMax = 8;

const hasPage = ({ id, reachable, admin }: ClusterNode): boolean =>
  id !== self.value && reachable && /^https?:\/\//.test(admin);

/**
 * Links to the present view at other nodes. They carry no token: the page cannot check who listens at an address that a
 * node advertises, and the default one is on the loopback interface.
 */
function OtherNodes() {
  const others = (nodes.value ?? []).filter(hasPage).slice(0, linksMax);
  if (others.length === 0) return null;
  return (
    <>
      Other nodes serve this page, too:{' '}
      {others.map(({ id, name, admin }, at) => (
        <Fragment key={id}>
          <a href={`${admin.replace(/\/+$/, '')}/${location.hash}`}>{name}</a>
          {at < others.length - 1 ? ', ' : '. '}
        </Fragment>
      ))}
    </>
  );
}

/** Says that the page's node does not answer, and where else to look. */
export function ConnectionLost() {
  if (lost.value === undefined) return null;
  const { reason, sinceMs } = lost.value;
  return (
    <p class="note bad" role="alert">
      <strong>{reason}</strong>{' '}
      {nodes.value !== undefined &&
        `${nodeName(self.value)} last answered at ${timeText(sinceMs)}; what has happened since is unknown. `}
      The page keeps trying. <OtherNodes />
      <code>npx conclave open</code> opens the page of a node that answers, with a token.
    </p>
  );
}
