import { release } from '../../node/common/version.ts';
import { ETCD_VERSION } from '../../shared/config/etcd_version.ts';
import { hexId } from '../client/key_requests.ts';
import { isMessage, printHeader, printMessage } from '../client/print.ts';
import type { ClientCommand, Commands } from '../command.ts';
import { badArguments, Failure } from '../failure.ts';
import { FORMATS as ALL_FORMATS } from '../global_flags.ts';
import type { Task } from '../task.ts';

const FORMATS = ['simple', 'json', 'fields', 'protobuf'] as const;

export const commands: Commands = {
  'alarm list': {
    about: 'Lists the alarms of the members.',
    usage: '[flags]',
    formats: FORMATS,
    examples: ['alarm list'],
    run: (task) => alarms(task, 'GET'),
  },
  'alarm disarm': {
    about: 'Ends all alarms.',
    usage: '[flags]',
    formats: FORMATS,
    examples: ['alarm disarm'],
    run: (task) => alarms(task, 'DEACTIVATE'),
  },
  'downgrade validate': downgradeCommand('VALIDATE', 'Checks whether a downgrade may begin.'),
  'downgrade enable': downgradeCommand('ENABLE', 'Prepares the members for the previous release.'),
  'downgrade cancel': downgradeCommand('CANCEL', 'Ends a downgrade.'),
  'move-leader': {
    about: 'Makes another member the leader.',
    usage: '<id> [flags]',
    examples: ['move-leader 8211f1d0f64f3269'],
    run: moveLeader,
  },
  version: {
    about: 'Prints the version of this program.',
    usage: '[flags]',
    formats: ALL_FORMATS,
    examples: ['version'],
    run: async ({ out }) => {
      out.line(`edgetcd version: ${release()}`);
      out.line(`API version: ${ETCD_VERSION.replace(/\.\d+$/, '')}`);
    },
  },
};

async function alarms(task: Task, action: 'GET' | 'DEACTIVATE'): Promise<void> {
  if (task.args.length > 0) {
    const name = action === 'GET' ? 'list' : 'disarm';
    throw badArguments(`alarm ${name} command accepts no arguments`);
  }
  const etcd = await task.etcd();
  const path = '/v3/maintenance/alarm';
  let response = await etcd.call(path, {});
  if (action === 'DEACTIVATE' && response.alarms.length > 0) {
    const { alarms: active } = response;
    for (const { memberID, alarm } of active)
      response = await etcd.call(path, { action, memberID, alarm });
    response = { ...response, alarms: active };
  }
  const { out, format } = task;
  if (isMessage(task)) {
    printMessage(task, 'AlarmResponse', response);
    return;
  }
  if (format === 'fields') printHeader(out, response.header);
  for (const { memberID, alarm } of response.alarms) {
    if (format === 'fields') out.line(`"MemberID" : ${memberID}\n"AlarmType" : ${alarm}\n`);
    else out.line(`memberID:${memberID} alarm:${alarm} `);
  }
}

function downgradeCommand(action: 'VALIDATE' | 'ENABLE' | 'CANCEL', about: string): ClientCommand {
  const verb = action.toLowerCase();
  const hasTarget = action !== 'CANCEL';
  const run = async (task: Task): Promise<void> => {
    const [version = ''] = task.args;
    if (hasTarget && version === '') throw badArguments('TARGET_VERSION not provided');
    if (task.args.length > (hasTarget ? 1 : 0)) throw badArguments('too many arguments');
    const etcd = await task.etcd();
    const response = await etcd.call('/v3/maintenance/downgrade', { action, version });
    if (isMessage(task)) printMessage(task, 'DowngradeResponse', response);
    else task.out.line(`Downgrade ${verb} success, cluster version ${response.version}`);
  };
  return {
    about,
    usage: hasTarget ? '<version> [flags]' : '[flags]',
    formats: ['simple', 'json', 'protobuf'],
    examples: [hasTarget ? `downgrade ${verb} 3.6` : 'downgrade cancel'],
    run,
  };
}

async function moveLeader(task: Task): Promise<void> {
  const [text, ...more] = task.args;
  if (text === undefined || more.length > 0) {
    throw badArguments('move-leader command needs 1 argument');
  }
  if (!/^[\da-f]{1,16}$/i.test(text)) {
    const reason = `parsing ${JSON.stringify(text)}: invalid syntax`;
    throw badArguments(`strconv.ParseUint: ${reason}`);
  }
  const target = hexId(text, 'bad member ID');
  // Only the leader can do it, and it knows its own id.
  for (const endpoint of task.target.endpoints) {
    const etcd = await task.target.clientOf([endpoint]);
    const { header, leader } = await etcd.maintenance.status();
    if (header?.memberId !== leader) continue;
    await etcd.maintenance.moveLeader(target);
    const ids = [leader, target].map((id) => id.toString(16));
    task.out.line(`Leadership transferred from ${ids[0]} to ${ids[1]}`);
    return;
  }
  throw new Failure(
    `no leader endpoint given at [${task.target.endpoints.join(' ')}]: --endpoints must include the leader`,
    128,
  );
}
