import type { Jurisdiction } from '../../shared/api/placement/jurisdiction.ts';
import { type HostLocation, hostOf, isLocation } from '../../shared/api/placement/location.ts';
import { type Listed, locationsIn } from '../../shared/api/placement/move_plan.ts';
import { locationInUrl } from '../../shared/api/placement/peer_url.ts';
import { type Continent, roundTripMs } from '../../shared/api/placement/round_trips.ts';
import { Failure } from '../failure.ts';

export interface Member extends Listed {
  readonly id: bigint;
  readonly name: string;
}

/** A cluster before its move. */
export interface Standing {
  readonly members: readonly Member[];
  readonly leader: bigint;
  readonly bytes: number;
  /** By member; empty where the platform has chosen. */
  readonly locations: ReadonlyMap<string, string>;
  readonly jurisdiction: Jurisdiction | null;
}

export interface Wish {
  readonly location: HostLocation;
  readonly onlyMajority: boolean;
  /** A hint that was set after its object was created has had no effect. */
  readonly isForced: boolean;
}

export interface Proposal {
  readonly location: HostLocation;
  /** The voters that make way, in this order. */
  readonly replaced: readonly string[];
  /** Where no voter makes way: the one that should lead instead of a distant one. */
  readonly leader: Member | null;
}

const CONTINENT_NAMES: Readonly<Record<Continent, string>> = {
  EU: 'Europe',
  NA: 'North America',
  SA: 'South America',
  AS: 'Asia',
  OC: 'Oceania',
  AF: 'Africa',
};

/** @throws Failure if the cluster cannot move there */
export function planMove(cluster: Standing, { location, onlyMajority, isForced }: Wish): Proposal {
  const { members, jurisdiction } = cluster;
  const allowed = jurisdiction === null ? [location] : locationsIn(jurisdiction);
  if (!allowed.includes(location)) {
    throw new Failure(`the jurisdiction ${jurisdiction} allows only ${allowed.join(' and ')}`);
  }
  const learner = members.find(({ isLearner }) => isLearner);
  if (learner) throw new Failure(`${learner.name} is a learner: promote or remove it first`);
  const there = isForced ? [] : members.filter((each) => hostIn(cluster, each) === location);
  const wanted = onlyMajority ? Math.floor(members.length / 2) + 1 : members.length;
  // The leader goes last, so that it hands over only once.
  const leads = ({ id }: Member) => Number(id === cluster.leader);
  const others = members
    .filter((each) => !there.includes(each))
    .sort((a, b) => leads(a) - leads(b));
  const replaced = others.slice(0, Math.max(0, wanted - there.length)).map(({ name }) => name);
  const needsLeader = replaced.length === 0 && !there.some(leads);
  return { location, replaced, leader: needsLeader ? (there[0] ?? null) : null };
}

/** What the move does, and its price, as lines. */
export function describeMove(
  cluster: Standing,
  { location, replaced, leader }: Proposal,
): string[] {
  const { members, bytes } = cluster;
  const place = (member: Member) => hostIn(cluster, member) ?? 'a place that the platform chose';
  const now = `now: ${members.map((each) => `${each.name} in ${place(each)}`).join(', ')}`;
  if (replaced.length === 0) {
    const rest =
      leader === null ? 'nothing has to move' : `${leader.name} takes over as the leader`;
    return [now, `enough voters are in ${location}: ${rest}`];
  }
  const current = members.find(({ id }) => id === cluster.leader);
  const from = current === undefined ? null : hostIn(cluster, current);
  const trips = Object.entries(CONTINENT_NAMES).map(([continent, name]) => {
    const ms = (to: HostLocation) => roundTripMs(continent as Continent, to, {});
    return `    ${name}: ${ms(location)} ms${from === null ? '' : ` (now ${ms(from)})`}`;
  });
  const megabytes = Math.max(bytes / 1e6, 0.1).toFixed(1);
  return [
    now,
    `plan: new members in ${location} replace ${replaced.join(', ')}, one at a time, and one of them leads`,
    'price:',
    `  each new member receives and writes ${megabytes} MB; a removed one deletes its data`,
    '  until a majority has moved, a write may wait for a round trip between the locations',
    '  watches and sessions at a removed member end, and their clients connect again',
    ...(members.length === 1 ? ['  for some seconds the cluster needs both of two members'] : []),
    `  afterwards the cluster serves no client while ${location} is down`,
    '  the round trip to the leader is then about',
    ...trips,
  ];
}

function hostIn({ locations }: Standing, { name, url }: Member): HostLocation | null {
  const location = locationInUrl(url) ?? locations.get(name) ?? '';
  return isLocation(location) ? hostOf(location) : null;
}
