import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { recordingServer, runHere } from '../../../test/support/cli/run.ts';
import { importLimits } from '../../shared/config/import.ts';

it('import sends no request for a file with several meanings, and names the flags', async () => {
  const { url, requests } = await recordingServer();
  const { code, errors } = await runHere(['import', '--endpoints', url], { input: 'a:\n  b: 1' });
  expect([code, requests]).toEqual([3, []]);
  expect(errors).toMatch(
    /line 2: .*nothing was written\n.*\n {2}--nested keys: .*\n {2}--nested json/,
  );
});

it('import checks all of a long pipe, and then writes it in parts, the largest key first', async () => {
  const { url, requests } = await recordingServer({ succeeded: true, responses: [{}] });
  const padding = ' '.repeat(importLimits.pipedBytesMax / 3);
  const records = [
    { key: 'a', value: '1' },
    { key: 'b', value: '2' },
    { key: 'c', value: '-'.repeat(600_000) },
  ];
  const input = records.map((record) => `{${padding}${JSON.stringify(record).slice(1)}\n`).join('');
  const run = (text: string) => runHere(['import', '--endpoints', url], { input: text });
  expect([(await run(`${input}{`)).code, requests]).toEqual([3, []]);
  expect((await run(input)).code).toBe(0);
  const operations = requests.flatMap(({ body }) => JSON.parse(body).success);
  const puts = operations.flatMap((operation) => operation.request_put?.key ?? []);
  // This server never has a key, so the largest one differs again in its own part.
  expect(puts.map(atob).join('')).toBe('cabc');
});

describe('text that is not UTF-8', () => {
  it.runIf(process.platform === 'linux')(
    'stays as it is in an argument',
    async () => {
      const { url, requests } = await recordingServer();
      const args = String.raw`"$(printf 'k\351')" "$(printf '\357\277\275')"`;
      const script = `"$0" --import tsx src/cli/edgetcd.ts put --endpoints ${url} ${args}`;
      const env = { PATH: process.env['PATH'], XDG_CONFIG_HOME: '/nonexistent' };
      await promisify(execFile)('sh', ['-c', script, process.execPath], { env });
      expect(JSON.parse(requests.at(-1)?.body ?? '')).toMatchObject({
        key: btoa('k\xe9'),
        value: btoa('\xef\xbf\xbd'),
      });
    },
    60_000,
  );

  it('stays as it is in a transaction', async () => {
    const { url, requests } = await recordingServer();
    const input = Buffer.concat([
      Buffer.from('\ufeffvalue("'),
      Buffer.from('\xe4") = "\xf6"\r\n\r\nput \xe4 "\xfc\\n"\r\n', 'latin1'),
      Buffer.from('put a b\u2028c\r\n\r\n\r\n'),
    ]);
    expect((await runHere(['txn', '--endpoints', url], { input })).code).toBe(0);
    expect(JSON.parse(requests.at(-1)?.body ?? '')).toMatchObject({
      compare: [{ key: btoa('\xe4'), value: btoa('\xf6') }],
      success: [
        { request_put: { key: btoa('\xe4'), value: btoa('\xfc\n') } },
        { request_put: { value: Buffer.from('b\u2028c').toString('base64') } },
      ],
    });
  });

  it.each([
    [['txn'], Buffer.from('\ufeff\nput a 1\n\n\n', 'utf16le'), /UTF-16/],
    [['put', 'a', 'caf\ufffd'], '', /not UTF-8/],
  ])('is refused by %j', async (args, input, reason) => {
    const { url, requests } = await recordingServer();
    const { code, errors } = await runHere([...args, '--endpoints', url], { input });
    expect([code, requests]).toEqual([3, []]);
    expect(errors).toMatch(reason);
  });
});
