import type { messages } from '../../client/index.ts';
import { encodeBinary } from '../../client/transport/binary.ts';
import { type Fields, messageSchema } from '../../client/transport/schema.ts';
import { hexText, type Output, type Part } from '../output.ts';
import type { Task } from '../task.ts';
import { messageJson, quoted } from './go_text.ts';

/** Prints the messages of the API in the formats of etcdctl. */

/** Whether the user wants the message itself. */
export function isMessage({ format }: Pick<Task, 'format'>): boolean {
  return format === 'json' || format === 'protobuf';
}

/** Prints a message of the API as JSON, or in protobuf's binary format. */
export function printMessage(
  { out, format }: Pick<Task, 'out' | 'format'>,
  type: string,
  message: object,
): void {
  if (format === 'json') out.line(messageJson(type, message));
  else out.part(encodeBinary(messageSchema(type), message as Fields));
}

const NO_HEADER: messages.ResponseHeader = {
  clusterId: 0n,
  memberId: 0n,
  revision: 0,
  raftTerm: 0,
};

export function printHeader(out: Output, header: messages.ResponseHeader = NO_HEADER): void {
  out.line(`"ClusterID" : ${header.clusterId}`);
  out.line(`"MemberID" : ${header.memberId}`);
  out.line(`"Revision" : ${header.revision}`);
  out.line(`"RaftTerm" : ${header.raftTerm}`);
}

export function printKeyFields(out: Output, kv: messages.KeyValue, prefix = ''): void {
  out.line(`"${prefix}Key" : ${quoted(kv.key)}`);
  out.line(`"${prefix}CreateRevision" : ${kv.createRevision}`);
  out.line(`"${prefix}ModRevision" : ${kv.modRevision}`);
  out.line(`"${prefix}Version" : ${kv.version}`);
  out.line(`"${prefix}Value" : ${quoted(kv.value)}`);
  out.line(`"${prefix}Lease" : ${kv.lease}`);
}

/** Bytes as the user wants to see them. */
export function shown({ isHex }: Task, bytes: Uint8Array): Part {
  return isHex ? hexText(bytes) : bytes;
}

/** A line with the key, and one with the value. */
export function printKey(task: Task, { key, value }: messages.KeyValue, isValueOnly = false): void {
  if (!isValueOnly) task.out.line(shown(task, key));
  task.out.line(shown(task, value));
}

/** A table with a frame, as by Go's tablewriter. */
export function printTable(
  out: Output,
  titles: readonly string[],
  rows: readonly (readonly string[])[],
): void {
  const widths = titles.map((title, i) =>
    Math.max(title.length, ...rows.map((row) => row[i]?.length ?? 0)),
  );
  const frame = `+${widths.map((width) => '-'.repeat(width + 2)).join('+')}+`;
  const centered = titles.map((title, i) => {
    const width = widths[i] ?? 0;
    const left = Math.floor((width - title.length) / 2);
    return title
      .toUpperCase()
      .padStart(left + title.length)
      .padEnd(width);
  });
  const lines = rows.map((row) => row.map((cell, i) => cell.padStart(widths[i] ?? 0)));
  out.line(frame);
  out.line(`| ${centered.join(' | ')} |`);
  out.line(frame);
  for (const line of lines) out.line(`| ${line.join(' | ')} |`);
  if (lines.length > 0) out.line(frame);
}

/** Rows as a table, or as lines with commas. */
export function printRows(
  { out, format }: Task,
  titles: readonly string[],
  rows: readonly (readonly string[])[],
): void {
  if (format === 'table') printTable(out, titles, rows);
  else for (const row of rows) out.line(row.join(', '));
}

export function printPut(task: Task, { header, prevKv }: messages.PutResponse): void {
  if (task.format === 'fields') {
    printHeader(task.out, header);
    if (prevKv !== undefined) printKeyFields(task.out, prevKv, 'Prev');
    return;
  }
  task.out.line('OK');
  if (prevKv !== undefined) printKey(task, prevKv);
}

export function printRange(
  task: Task,
  { header, kvs, more, count }: messages.RangeResponse,
  isValueOnly = false,
): void {
  if (task.format !== 'fields') {
    for (const kv of kvs) printKey(task, kv, isValueOnly);
    return;
  }
  printHeader(task.out, header);
  for (const kv of kvs) printKeyFields(task.out, kv);
  task.out.line(`"More" : ${more}`);
  task.out.line(`"Count" : ${count}`);
}

export function printDelete(task: Task, response: messages.DeleteRangeResponse): void {
  const { header, deleted, prevKvs } = response;
  if (task.format === 'fields') {
    printHeader(task.out, header);
    task.out.line(`"Deleted" : ${deleted}`);
    for (const kv of prevKvs) printKeyFields(task.out, kv, 'Prev');
    return;
  }
  task.out.line(String(deleted));
  for (const kv of prevKvs) printKey(task, kv);
}

export function printTxn(task: Task, { header, succeeded, responses }: messages.TxnResponse): void {
  const isFields = task.format === 'fields';
  if (isFields) {
    printHeader(task.out, header);
    task.out.line(`"Succeeded" : ${succeeded}`);
  } else {
    task.out.line(succeeded ? 'SUCCESS' : 'FAILURE');
  }
  for (const { responsePut, responseRange, responseDeleteRange } of responses) {
    if (!isFields) task.out.line('');
    if (responsePut) printPut(task, responsePut);
    if (responseRange) printRange(task, responseRange);
    if (responseDeleteRange) printDelete(task, responseDeleteRange);
  }
}
