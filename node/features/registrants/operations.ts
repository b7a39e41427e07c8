import { ownerLengthMax } from '../../kernel/model/requester.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { type Fields, isListOf, isObject, isWhole } from '../../lib/json.ts';
import {
  type AllowedNetworks,
  registrantLimits as most,
  type Ownership,
  type ReachFailure,
  type RegistrantLoad,
  type RegistrantView,
  type Registration,
  registrantProtocols,
  registrantSources,
} from './registrant.ts';

/** `registrant` is an id. Only the query also takes a name. */
export type RegistrantOperation =
  /**
   * The same name and address as before mean the same registrant. With `idNumber`, a new one takes its place, whose id
   * ends with that number in place of the log index.
   */
  | ({ type: 'register'; registration: Registration; idNumber?: number } & Ownership)
  | ({ type: 'heartbeat'; registrant: string } & RegistrantLoad & Ownership)
  | ({ type: 'deregister'; registrant: string } & Ownership)
  /** Only the leader knows scores and loads. */
  | { type: 'registrants'; registrant?: string; consistency: 'leader' | 'stale' }
  /** The networks in which any node may call registrants. */
  | { type: 'registrantNetworks'; consistency: 'leader' }
  /** Between nodes: the networks in which a node may call registrants. */
  | ({ type: 'announceNetworks'; node: NodeId } & AllowedNetworks)
  /** Between nodes: a node has reached a registrant, or has failed to. */
  | { type: 'reportReach'; registrant: string; node: NodeId; failure?: ReachFailure | undefined };

export interface RegistrantResults {
  register: RegistrantView;
  heartbeat: RegistrantView;
  deregister: { registrant: string };
  /** With `registrant`, exactly one. */
  registrants: RegistrantView[];
  registrantNetworks: string[];
  announceNetworks: { node: NodeId };
  reportReach: { registrant: string };
}

const isText = (value: unknown, lengthMax: number): value is string =>
  typeof value === 'string' && value.length <= lengthMax;
/** Names reach terminals and logs, so they have no control characters. */
const isName = (value: unknown): boolean => isText(value, most.nameLengthMax) && /^\P{C}+$/u.test(value);
const isAmounts = (value: unknown): boolean =>
  isObject(value) &&
  isListOf(Object.keys(value), most.amountsMax, isName) &&
  Object.values(value).every((amount) => Number.isFinite(amount) && Number(amount) >= 0);
const amountsRule = `at most ${most.amountsMax} numbers, none below 0`;
/** A host, perhaps a port and a path; no user, query or fragment. */
const urlPattern = /^https?:\/\/(?:[\w.-]+|\[[\da-f:.]+\])(?::\d{1,5})?(?:\/[\w.~-]+)*$/i;

function whatIsWrongWithRegistration(f: Fields): string | undefined {
  if (!isName(f.name)) return `name: 1 to ${most.nameLengthMax} printable characters`;
  if (!(isText(f.url, most.urlLengthMax) && urlPattern.test(f.url)))
    return 'url: an address such as http://10.0.0.7:8001, without a user or a query';
  if (!registrantProtocols.some((one) => one === f.protocol)) return `protocol: ${registrantProtocols.join(' or ')}`;
  if (!registrantSources.some((one) => one === f.source)) return 'source';
  if (!isListOf(f.capabilities, most.capabilitiesMax, isName))
    return `list of capabilities: at most ${most.capabilitiesMax} names`;
  if (!isAmounts(f.resources)) return `list of resources: ${amountsRule}`;
  if (!isObject(f.metadata)) return 'metadata';
  if (!isWhole(f.leaseMs, most.leaseMsMin, most.leaseMsMax))
    return `lease: ${most.leaseMsMin} to ${most.leaseMsMax} ms`;
  if (f.secret !== undefined && !(isText(f.secret, most.secretLengthMax) && f.secret.length >= most.secretLengthMin))
    return `secret: ${most.secretLengthMin} to ${most.secretLengthMax} characters`;
  const fits = JSON.stringify(f).length <= most.registrationLengthMax;
  return fits ? undefined : `size: at most ${most.registrationLengthMax} characters of JSON`;
}

const checkOwner = ({ owner, asAdmin = false }: Fields): string | undefined =>
  isText(owner, ownerLengthMax) && typeof asAdmin === 'boolean' ? undefined : 'owner';
const checkRegistrant = (f: Fields): string | undefined => (isName(f.registrant) ? undefined : 'registrant');

/** The checks of these operations' fields, as in `operation-check.ts`. */
export const registrantChecks = {
  register(f) {
    if (f.idNumber !== undefined && !isWhole(f.idNumber, 1e13, 1e14)) return 'number of the id: 14 digits';
    return isObject(f.registration) ? (whatIsWrongWithRegistration(f.registration) ?? checkOwner(f)) : 'registration';
  },
  heartbeat(f) {
    if (!isWhole(f.score, 0, 100)) return 'score: 0 to 100';
    return isAmounts(f.load) ? (checkRegistrant(f) ?? checkOwner(f)) : `load: ${amountsRule}`;
  },
  deregister: (f) => checkRegistrant(f) ?? checkOwner(f),
  registrants(f) {
    if (f.consistency !== 'leader' && f.consistency !== 'stale') return 'consistency';
    return f.registrant === undefined ? undefined : checkRegistrant(f);
  },
  registrantNetworks: (f) => (f.consistency === 'leader' ? undefined : 'consistency'),
  announceNetworks: ({ node, boot, networks }) =>
    isName(node) && Number.isSafeInteger(boot) && isListOf(networks, most.networksMax, isName) ? undefined : 'network',
  reportReach(f) {
    const { node, failure = { reason: '' } } = f;
    const isFailure = isObject(failure) && isText(failure.reason, most.reasonLengthMax);
    return isName(node) && isFailure ? checkRegistrant(f) : 'report';
  },
} satisfies Record<RegistrantOperation['type'], (fields: Fields) => string | undefined>;
