import { setTimeout as sleep } from 'node:timers/promises';
import { isResumable } from '../../client/error.ts';
import { type Etcd, EtcdError } from '../../client/index.ts';
import { Code } from '../../shared/api/errors/client_errors.ts';
import { JURISDICTIONS } from '../../shared/api/placement/jurisdiction.ts';
import { hostOf, isLocation, LOCATIONS } from '../../shared/api/placement/location.ts';
import {
  type MoveStep,
  newcomerUrl,
  nextMoveStep,
  withReplaced,
} from '../../shared/api/placement/move_plan.ts';
import { asLast, locationInUrl, nameInUrl } from '../../shared/api/placement/peer_url.ts';
import { metricsOf } from '../client/cost_command.ts';
import type { Commands } from '../command.ts';
import { badArguments, Failure } from '../failure.ts';
import type { Task } from '../task.ts';
import { describeMove, type Member, planMove } from './move_proposal.ts';

/** How often the command asks for the members, and how long the cluster may be unavailable. */
const POLL_MS = 250;
const PATIENCE_MS = 60_000;
/** An election may end the request that begins a move. */
const ADD_ATTEMPTS = 3;

export const commands: Commands = {
  move: {
    about: 'Moves the voters of a deployment to a location, while the cluster serves.',
    usage: '<location> [flags]',
    flags: [
      { flag: 'dry-run', meaning: 'Only show the plan and its price' },
      { flag: 'majority', meaning: 'Move only a majority: the other voters stay where they are' },
      { flag: 'force', meaning: 'Also replace voters whose hint names the location' },
      { flag: 'cancel', meaning: 'End the move that is under way; what has moved stays there' },
    ],
    notes: [
      `The locations are ${LOCATIONS.join(', ')}.`,
      'The leader carries the move out, also if this command ends. Run it again to follow.',
      'Where clients log in, the user needs the role root.',
    ],
    examples: ['move oc --dry-run', 'move enam --cluster shop'],
    run: (task) => (task.line.isOn('cancel') ? cancel(task) : move(task)),
  },
};

async function move(task: Task): Promise<void> {
  task.check('the location');
  const { out, line, args } = task;
  const [given = ''] = args;
  if (!isLocation(given)) {
    throw badArguments(`${given} is not a location; there are ${LOCATIONS.join(', ')}`);
  }
  const location = hostOf(given);
  if (location !== given)
    out.line(`${given} hosts no objects; the nearest location is ${location}`);
  const etcd = await task.etcd();
  const members = await membersOf(etcd);
  const running = nextMoveStep(members)?.location;
  if (running !== undefined && running !== location) {
    throw new Failure(`a move to ${running} is under way: wait for it, or run move --cancel`);
  }
  if (running !== undefined) out.line(`the move to ${location} is under way`);
  else if (!(await begin(task, etcd, members, location))) return;
  if (line.isOn('dry-run')) return;
  const moved = await follow(task, etcd);
  const voters = moved.filter(({ isLearner }) => !isLearner);
  out.line(`the voters are ${voters.map(({ name }) => name).join(', ')}`);
  if (task.target.urls.some((url) => url.includes('/clusters/'))) return;
  out.line('A new isolate first asks a founder for them. These variables spare it that detour:');
  out.line(`  ETCD_INITIAL_CLUSTER = "${voters.map(({ name }) => `${name}=do://${name}`)}"`);
  const { locations } = await placesOf(task);
  const hints = voters.flatMap(({ name, url }) => {
    const at = locationInUrl(url) ?? locations.get(name);
    return at ? [`${name}=${at}`] : [];
  });
  out.line(`  ETCD_LOCATION_HINTS = "${hints}"`);
}

/** Shows the plan, and gives it to the cluster. @returns whether there is a move to follow */
async function begin(
  task: Task,
  etcd: Etcd,
  members: readonly Member[],
  location: ReturnType<typeof hostOf>,
): Promise<boolean> {
  const { out, line } = task;
  const { leader, dbSize } = await etcd.maintenance.status();
  const cluster = { members, leader, bytes: Number(dbSize), ...(await placesOf(task)) };
  const wish = { location, onlyMajority: line.isOn('majority'), isForced: line.isOn('force') };
  const plan = planMove(cluster, wish);
  for (const text of describeMove(cluster, plan)) out.line(text);
  out.flush();
  if (line.isOn('dry-run')) return false;
  if (plan.replaced.length === 0) {
    if (plan.leader !== null) await etcd.maintenance.moveLeader(plan.leader.id);
    return false;
  }
  const url = newcomerUrl(members, location, plan.replaced);
  await addNewcomer(etcd, url, location);
  return true;
}

/** A repeat cannot add a second member, because the cluster refuses a peer URL that it has. */
export async function addNewcomer(etcd: Etcd, url: string, location: string): Promise<void> {
  for (let attemptsLeft = ADD_ATTEMPTS; ; await sleep(POLL_MS)) {
    try {
      await etcd.call('/v3/cluster/member/add', { peerURLs: [url], isLearner: true });
      return;
    } catch (error) {
      // The request may have had its effect.
      const now = await membersOf(etcd).catch(() => []);
      if (nextMoveStep(now)?.location === location) return;
      if (!isResumable(error) || --attemptsLeft === 0) throw error;
    }
  }
}

async function cancel(task: Task): Promise<void> {
  task.check();
  const etcd = await task.etcd();
  if (nextMoveStep(await membersOf(etcd)) === null) throw new Failure('no move is under way');
  if (task.line.isOn('dry-run')) throw badArguments('--cancel and --dry-run exclude each other');
  const members = await follow(task, etcd, (step) => shorten(etcd, step));
  task.out.line(`the move has ended with ${members.map(({ name }) => name).join(', ')}`);
}

/** A replacement whose newcomer votes is completed, so that the number of voters stays the same. */
async function shorten(etcd: Etcd, step: MoveStep<Member>): Promise<unknown> {
  const { id: ID, url } = step.newcomer;
  if (step.kind === 'promote') return etcd.call('/v3/cluster/member/remove', { ID });
  if (step.kind === 'release') return null;
  const peerURLs = [step.kind === 'remove' ? asLast(url) : withReplaced(url, [])];
  if (peerURLs[0] === url) return null;
  return etcd.call('/v3/cluster/member/update', { ID, peerURLs }).catch(async (error: unknown) => {
    // The next newcomer may have taken over the plan.
    if ((await membersOf(etcd)).some((member) => member.url === url)) throw error;
  });
}

/** Shows the steps until the move has ended. @returns the members at that time */
async function follow(
  { out }: Task,
  etcd: Etcd,
  act?: (step: MoveStep<Member>) => Promise<unknown>,
): Promise<readonly Member[]> {
  let shown = '';
  for (let lastMs = Date.now() + PATIENCE_MS; ; await sleep(POLL_MS)) {
    try {
      const members = await membersOf(etcd);
      const step = nextMoveStep(members);
      if (step === null) return members;
      const text = wordsFor(step) ?? shown;
      if (text !== shown) out.line(text);
      shown = text;
      out.flush();
      await act?.(step);
      lastMs = Date.now() + PATIENCE_MS;
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      if (!isResumable(error) && error.code !== Code.deadlineExceeded) throw error;
      if (Date.now() < lastMs) continue;
      throw new Failure(`${error.message}. The move continues once the cluster has a leader`);
    }
  }
}

function wordsFor(step: MoveStep<Member>): string | null {
  const { name } = step.newcomer;
  if (step.kind === 'promote') return `${name} receives the data`;
  return step.kind === 'remove' ? `${name} votes, and replaces ${step.voters[0]?.name}` : null;
}

/** @throws Failure for a cluster that is not one deployment */
async function membersOf(etcd: Etcd): Promise<readonly Member[]> {
  const { members } = await etcd.call('/v3/cluster/member/list', { linearizable: true });
  return members
    .map(({ ID: id, peerURLs: [url = ''], isLearner }) => {
      if (nameInUrl(url) !== '') return { id, name: nameInUrl(url), url, isLearner };
      throw new Failure(
        `the member at ${url} runs in a place of its own, as in a federation. move needs a ` +
          'deployment whose members are all its objects: replace these by member add and remove',
      );
    })
    .sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
}

/** The list of members has no locations of founders. The metrics have. */
async function placesOf(task: Task) {
  const metrics = await metricsOf(task, task.environment['EDGETCD_METRICS_TOKEN'] ?? null);
  const rows = [...metrics.matchAll(/^edgetcd_member_info\{(.*)\}/gm)].map(([, labels = '']) => {
    const pairs = [...labels.matchAll(/(\w+)="(.*?)"/g)];
    return Object.fromEntries(pairs.map(([, label, value]) => [label, value]));
  });
  return {
    locations: new Map<string, string>(rows.map(({ member, location }) => [member, location])),
    jurisdiction: JURISDICTIONS.find((each) => each === rows[0]?.jurisdiction) ?? null,
  };
}
