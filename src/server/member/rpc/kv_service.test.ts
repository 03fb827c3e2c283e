import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it } from 'vitest';
import { FakeMember } from '../../../../test/support/member/fake_member.ts';
import { put } from '../../../../test/support/state/single.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import {
  History,
  HistoryRequestSchema,
  type HistoryResponse,
} from '../../../shared/api/gen/history_pb.ts';
import { must } from '../../../shared/lib/assert.ts';
import { textOf, utf8 } from '../../../shared/lib/bytes.ts';
import { kvService } from './kv_service.ts';

const CONTEXT: CallContext = { token: null, timeoutMs: null, requireLeader: false };

describe('a call of the history', () => {
  let member: FakeMember;
  const write = (value: string) => member.apply({ case: 'put', value: put('a', value) });
  beforeEach(() => {
    member = new FakeMember();
    write('1');
    member.fakeNode.beforeConfirmed = () => write('2');
  });

  async function history(fields: MessageInitShape<typeof HistoryRequestSchema>): Promise<string> {
    const route = kvService(member).find(({ method }) => method === History.method.list);
    const request = create(HistoryRequestSchema, fields) as never;
    try {
      const answer = await must(route, 'it is served').serve(request, CONTEXT);
      const { header, changes } = answer as HistoryResponse;
      const values = changes.map(({ kv }) => textOf(must(kv, 'the key').value));
      return `${header?.revision}: ${values}`;
    } catch (error) {
      if (error instanceof EtcdError) return error.message;
      throw error;
    }
  }

  it('waits for writes that had finished, unless it is serializable', async () => {
    expect(await history({ key: utf8('a'), serializable: true })).toBe('2: 1');
    expect(await history({ key: utf8('a') })).toBe('3: 2,1');
  });

  it('needs a key', async () => {
    expect(await history({ rangeEnd: utf8('a') })).toBe('etcdserver: key is not provided');
  });
});
