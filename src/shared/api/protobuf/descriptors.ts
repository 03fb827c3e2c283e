import type { DescFile, DescMessage } from '@bufbuild/protobuf';
import { must } from '../../lib/assert.ts';
import { file_auth } from '../gen/auth_pb.ts';
import { file_command } from '../gen/command_pb.ts';
import { file_counter } from '../gen/counter_pb.ts';
import { file_election } from '../gen/election_pb.ts';
import { file_history } from '../gen/history_pb.ts';
import { file_kv } from '../gen/kv_pb.ts';
import { file_lock } from '../gen/lock_pb.ts';
import { file_presence } from '../gen/presence_pb.ts';
import { file_read_lease } from '../gen/read_lease_pb.ts';
import { file_rpc } from '../gen/rpc_pb.ts';
import type { MessageName } from './message_plan.ts';

/** The files of the API and of the log. A gateway does without them: see message_plan.ts. */
export const API_FILES: readonly DescFile[] = [
  ...[file_kv, file_auth, file_rpc, file_lock, file_election, file_command],
  ...[file_history, file_read_lease, file_counter, file_presence],
];

const byName: ReadonlyMap<string, DescMessage> = new Map(
  API_FILES.flatMap((file) => file.messages).map((message) => [message.typeName, message]),
);

/** What the protobuf library needs to encode or decode the message. */
export function descriptorOf({ typeName }: MessageName): DescMessage {
  return must(byName.get(typeName), 'every message has a descriptor');
}
