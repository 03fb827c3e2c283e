import { resolve } from 'node:path';
import { expect, test } from 'vitest';
import { readCommandLine } from './start_options.ts';

test('without flags, the data directory or a default decides', () => {
  expect(readCommandLine([])).toEqual({
    port: null,
    size: null,
    name: null,
    dataDir: resolve('.edgetcd'),
    logLevel: 'info',
    restart: true,
    grpc: true,
    tls: null,
    defaults: { port: 2379, size: 3, name: 'edgetcd' },
    variables: {},
    notes: [],
  });
});

test('reads every flag', () => {
  const argv = '--port 23790 --data-dir=/x/y --size 5 --name blue --log-level warn --no-restart';
  expect(readCommandLine(argv.split(' '))).toMatchObject({
    port: 23790,
    dataDir: resolve('/x/y'),
    size: 5,
    name: 'blue',
    logLevel: 'warn',
    restart: false,
  });
});

test('shared settings reach all members, and a note names those of a single member', () => {
  const environment = {
    ETCD_NAME: 'x',
    ETCD_SNAPSHOT_COUNT: '5',
    ETCD_LOG_LEVEL: 'warn',
    HOME: '/',
  };
  const options = readCommandLine(
    ['-auto-compaction-retention=1h', '--discovery', 'u'],
    environment,
  );
  expect(options.variables).toEqual({
    ETCD_AUTO_COMPACTION_RETENTION: '1h',
    ETCD_LOG_LEVEL: 'warn',
    ETCD_SNAPSHOT_COUNT: '5',
  });
  expect(options).toMatchObject({ name: null, logLevel: 'warn' });
  const noEffect = 'has no effect on npm start; npm run member obeys it';
  expect(options.notes).toEqual([`ETCD_NAME ${noEffect}`, `--discovery ${noEffect}`]);
});

test('ignores an empty variable, except to keep a cluster closed', () => {
  const environment = { ETCD_SNAPSHOT_COUNT: '', ALLOW_NONE_AUTHENTICATION: '' };
  expect(readCommandLine([], environment).variables).toEqual({ ALLOW_NONE_AUTHENTICATION: '' });
});

test.each([
  ['--cert-file x', 'TLS takes both --cert-file and --key-file'],
  ['--size 4', '--size must be one of 1, 3, 5, not "4"'],
  ['--port 0', '--port must be a number from 1 to 65535, not "0"'],
  ['--port 65536', 'not "65536"'],
  ['--port 1.5', 'not "1.5"'],
  ['--port', '--port'],
  ['--data-dir', '--data-dir'],
  ['--port 1 --port 2', 'more than once'],
  ['--log-level loud', '--log-level must be one of debug, info, warn, error, not "loud"'],
  ['--name a/b', '--name must be'],
  ['--prot 1', '--prot'],
  ['stop', 'unexpected argument "stop"'],
])('rejects %s', (argv, message) => {
  expect(() => readCommandLine(argv.split(' '))).toThrow(message);
});
