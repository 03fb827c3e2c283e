import { runInDurableObject } from 'cloudflare:test';
import { env } from 'cloudflare:workers';
import { expect, it, vi } from 'vitest';
import { ObjectPlatform } from '../../src/server/object/platform/object_platform.ts';
import { limits } from '../../src/shared/config.ts';
import { POLL } from '../support/polls.ts';

it('long work rings the alarm, which renews the CPU time of the object', async () => {
  await runInDurableObject(env.MEMBER.getByName('slices'), async (_, ctx) => {
    const setAlarm = vi.spyOn(ctx.storage, 'setAlarm').mockResolvedValue();
    const platform = new ObjectPlatform(ctx);
    const slice = () => new Promise<void>((resolve) => platform.nextSlice(resolve));
    for (let i = 1; i < limits.slicesPerAlarm; i++) await slice();
    expect(setAlarm).not.toHaveBeenCalled();
    await slice();
    await vi.waitFor(() => expect(setAlarm).toHaveBeenCalledOnce(), POLL);
  });
});
