import type { MemberRpc } from '../../src/shared/api/call.ts';
import { EtcdMember as Member } from '../../src/worker.ts';

export { default } from '../../src/worker.ts';

/** A local member can finish a put before any timer fires, and then no client could cancel it. */
export class EtcdMember extends Member {
  override async call(...args: Parameters<MemberRpc['call']>) {
    await scheduler.wait(100);
    return super.call(...args);
  }
}
