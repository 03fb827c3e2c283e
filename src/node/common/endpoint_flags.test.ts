import { expect, test } from 'vitest';
import { CommandLine } from '../../shared/lib/command.ts';
import { CLUSTER_FLAG, endpointOf, readCluster } from './endpoint_flags.ts';

test.each([
  ['127.0.0.1:2379', 'http://127.0.0.1:2379'],
  [' https://[::1]:2/ ', 'https://[::1]:2'],
  ['http://a/clusters/room-42/', 'http://a/clusters/room-42'],
  ['a:1/etcd', 'http://a:1/etcd'],
  [':2379', 'http://127.0.0.1:2379'],
  ['https://:2379', 'https://127.0.0.1:2379'],
  ['http://[127.0.0.1]:2379', 'http://127.0.0.1:2379'],
  ['[localhost]:2379', 'http://localhost:2379'],
  ['[::1]:2379', 'http://[::1]:2379'],
  ['ftp://a', null],
  ['http://a/?x', null],
  ['http://a/#x', null],
  ['"http://a"', null],
  ['http://', null],
  ['', null],
])('the endpoint %j is %j', (text, url) => {
  expect(endpointOf(text)).toBe(url);
});

const COMMAND = {
  name: 'npx x',
  about: '',
  usage: '',
  flags: [['Flags', [CLUSTER_FLAG]]] as const,
  examples: [],
};

test('--cluster leads to the path of a named cluster', () => {
  const urlOf = (...argv: string[]) => {
    const line = new CommandLine(COMMAND, argv);
    const convert = readCluster(line);
    line.check();
    return convert('http://a:1/below');
  };
  expect(urlOf()).toBe('http://a:1/below');
  expect(urlOf('--cluster', 'room-42')).toBe('http://a:1/below/clusters/room-42');
  expect(() => urlOf('--cluster', 'room/42')).toThrow(
    '--cluster: the name of a cluster consists of letters, digits, ".", "_" and "-"',
  );
});
