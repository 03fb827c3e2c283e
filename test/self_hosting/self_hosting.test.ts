import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { readMemberCommandLine } from '../../src/cli/local/member_options.ts';
import { readProxyOptions } from '../../src/cli/local/proxy_options.ts';
import { memberConfig } from '../../src/server/settings/member_config.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { variableOf } from '../../src/shared/lib/flags.ts';
import { isInstalled } from '../support/node/installed.ts';
import { readCompose } from './compose_file.ts';
import { argumentsOf, lastStage, readDockerfile, variablesOf } from './docker_file.ts';
import { environmentOf, readEnvironment, readUnit, valuesOf } from './unit_file.ts';

/** Checks the files for self-hosting; test/e2e runs their commands. */

const root = fileURLToPath(new URL('../..', import.meta.url));
const read = (path: string): string => readFileSync(join(root, path), 'utf8');
const scripts = (JSON.parse(read('package.json')) as { scripts: Record<string, string> }).scripts;

/** The options that a member reads from its environment, and its warnings about them. */
function memberOf(environment: Record<string, string>) {
  const options = readMemberCommandLine([], environment);
  return { options, settings: memberConfig(`edgetcd/${options.name}`, options.variables) };
}

/** The members' own entries in the initial cluster, as name=url. */
function own(environment: Readonly<Record<string, string>>): string {
  return `${environment['ETCD_NAME']}=${environment['ETCD_INITIAL_ADVERTISE_PEER_URLS']}`;
}

describe('docker-compose.yml', () => {
  const text = read('docker-compose.yml');
  const file = readCompose(text, { PEER_SECRET: 'secret' });
  const members = Object.entries(file.services).filter(([, { profiles }]) => !profiles);

  test('requires a shared secret', () => {
    expect(() => readCompose(text, {})).toThrow('PEER_SECRET: set PEER_SECRET');
  });

  test('uses only supported keys and existing scripts', () => {
    expect(Object.keys(file).sort()).toEqual(['name', 'services', 'volumes']);
    const known = [
      ...['build', 'command', 'environment', 'healthcheck', 'image', 'init', 'ports', 'profiles'],
      ...['restart', 'stop_grace_period', 'volumes'],
    ];
    for (const service of Object.values(file.services)) {
      expect(known).toEqual(expect.arrayContaining(Object.keys(service)));
      const script = /^npm run ([\w:]+)$/.exec(service.command)?.[1];
      expect(scripts).toHaveProperty(script ?? 'no script');
      // YAML would parse an unquoted text with a colon or digits as another type.
      const texts = [...Object.values(service.environment), ...service.healthcheck.test];
      for (const text of texts) expect(text).toBeTypeOf('string');
    }
  });

  test.each(members)('%s has valid settings and its own volume', (name, service) => {
    const { options, settings } = memberOf({ ...service.environment });
    expect(settings.notes).toEqual([]);
    expect(options.name).toBe(name);
    expect(service.environment['ETCD_INITIAL_CLUSTER']?.split(',')).toContain(
      own(service.environment),
    );
    expect(service.volumes).toEqual([`${name}:${options.dataDir}`]);
    expect(file.volumes).toHaveProperty(name);
  });

  test('has three members with the same cluster list, on different loopback ports', () => {
    const lists = members.map(([, { environment }]) => environment['ETCD_INITIAL_CLUSTER']);
    expect(new Set(lists).size).toBe(1);
    expect(lists[0]?.split(',')).toEqual(members.map(([, { environment }]) => own(environment)));
    expect(members).toHaveLength(3);
    const ports = Object.values(file.services).flatMap((service) => service.ports);
    expect(ports.every((port) => /^127\.0\.0\.1:\d+:2379$/.test(port))).toBe(true);
    expect(new Set(ports).size).toBe(4);
  });

  test('has a proxy for the members', () => {
    const { environment } = must(file.services['proxy'], 'there is a proxy');
    const clients = members.map(([, member]) => member.environment['ETCD_ADVERTISE_CLIENT_URLS']);
    expect(readProxyOptions([], environment).start).toEqual({ kind: 'clients', urls: clients });
  });
});

describe('the Dockerfile', () => {
  const instructions = readDockerfile(read('Dockerfile'));
  const of = (name: string) => argumentsOf(instructions, name);
  const image = variablesOf(instructions);

  test('contains only known instructions', () => {
    const known = /^(FROM|WORKDIR|COPY|RUN|ENV|USER|VOLUME|EXPOSE|ENTRYPOINT|CMD)$/;
    expect(instructions.filter(([name]) => !known.test(name))).toEqual([]);
    expect(instructions[0]?.[0]).toBe('FROM');
  });

  test('uses a recent official image and an unprivileged user', () => {
    const major = Number(/^node:(\d+)-/.exec(of('FROM')[0] ?? '')?.[1]);
    const { engines } = JSON.parse(read('package.json')) as { engines: { node: string } };
    expect(major).toBeGreaterThanOrEqual(Number(/\d+/.exec(engines.node)?.[0]));
    expect(of('USER')).toEqual(['node']);
  });

  test('ends with a stage that has only what the build has prepared', () => {
    const last = lastStage(instructions);
    expect(last.filter(([name]) => name === 'COPY')).toEqual([['COPY', '--from=build /image .']]);
    expect(last.filter(([name, rest]) => name === 'RUN' && /\bnpm\b/.test(rest))).toEqual([]);
    expect(of('RUN')).toContain('node src/build/build.mjs && node src/build/image.mjs /image');
  });

  test('exposes the ports on which the member listens', () => {
    const { options } = memberOf(image);
    expect(of('VOLUME')).toEqual([options.dataDir]);
    const listeners = [...options.clientListeners, ...options.peerListeners];
    expect(of('EXPOSE')).toEqual([listeners.map((at) => 'port' in at && at.port).join(' ')]);
  });

  test('gives a member without settings no complaint, no secret and no open door', () => {
    const { options, settings } = memberOf(image);
    expect([...options.notes, ...settings.notes]).toEqual([]);
    expect(options.variables['ETCD_ADVERTISE_CLIENT_URLS']).toBe('http://127.0.0.1:2379');
    expect(options.variables).not.toHaveProperty('ALLOW_NONE_AUTHENTICATION');
    const cluster = 'default=http://localhost:2380,m2=http://m2:2380';
    expect(() => memberOf({ ...image, ETCD_INITIAL_CLUSTER: cluster })).toThrow('PEER_SECRET');
  });

  test.each([
    ['data-dir', '/data', { dataDir: '/data' }],
    ['listen-client-urls', 'http://10.0.0.1:1', { clientListeners: [{ port: 1 }] }],
    ['listen-peer-urls', 'http://10.0.0.1:2', { peerListeners: [{ port: 2 }] }],
  ])('has a default for --%s, which the flag or its variable overrides', (flag, value, wanted) => {
    const argv = [`--${flag}`, value];
    const withVariable = { ...image, [variableOf(flag)]: value };
    expect(readMemberCommandLine(argv, image)).toMatchObject(wanted);
    expect(readMemberCommandLine([], withVariable)).toMatchObject(wanted);
    expect(() => readMemberCommandLine(argv, withVariable)).toThrow('conflicting environment');
  });

  test('keeps the data in the volume if a script leaves the flag empty', () => {
    expect(readMemberCommandLine(['--data-dir='], image).dataDir).toBe(of('VOLUME')[0]);
  });

  test('has no default for a variable that the user has emptied', () => {
    const { options } = memberOf({ ...image, ETCD_LISTEN_PEER_URLS: '' });
    expect(options.peerListeners).toEqual([{ host: '127.0.0.1', port: 2380 }]);
  });

  test('asks a user who listens on all addresses for the URL to advertise, as etcd does', () => {
    const argv = ['--listen-client-urls', 'http://0.0.0.0:2379'];
    expect(() => readMemberCommandLine(argv, image)).toThrow('--advertise-client-urls is required');
  });

  test('lets a proxy listen on all addresses, unless its flag says otherwise', () => {
    const proxyOf = (...argv: string[]) =>
      readProxyOptions(['--endpoints=m1:2379', ...argv], image);
    expect(proxyOf()).toMatchObject({ listen: [{ host: '0.0.0.0', port: 2379 }], notes: [] });
    expect(proxyOf('--listen-client-urls=http://10.0.0.1:1').listen).toMatchObject([{ port: 1 }]);
  });
});

describe('the systemd unit', () => {
  const path = 'contrib/systemd/edgetcd.service';
  const unit = readUnit(read(path));
  const service = (directive: string) => valuesOf(unit, 'Service', directive);

  test('has the sections of a service', () => {
    expect([...unit.keys()]).toEqual(['Unit', 'Service', 'Install']);
    const script = /^\/usr\/bin\/npm run (\w+)$/.exec(service('ExecStart')[0] ?? '')?.[1];
    expect(scripts).toHaveProperty(script ?? 'no script');
    const twice = [...(unit.get('Service') ?? [])].map(([name]) => name);
    expect(twice.filter((name, i) => twice.indexOf(name) !== i)).toEqual(['Environment']);
  });

  test('gives the member valid settings and its data directory', () => {
    const example = readEnvironment(read('contrib/systemd/edgetcd.env'));
    expect(service('EnvironmentFile')).toEqual(['/etc/edgetcd/edgetcd.env']);
    const environment = { ...environmentOf(unit, 'tmp'), ...example };
    expect(() => memberOf(environment)).toThrow('PEER_SECRET is not set');
    const { options, settings } = memberOf({ ...environment, PEER_SECRET: 'secret' });
    expect(settings.notes).toEqual([]);
    expect(options.dataDir).toBe(`/var/lib/${service('StateDirectory')[0]}`);
    expect(example['ETCD_INITIAL_CLUSTER']?.split(',')).toContain(own(example));
  });

  const hasSystemd = isInstalled('systemd-analyze', '--version');
  if (!hasSystemd) console.log('there is no systemd here to verify its unit');

  test.skipIf(!hasSystemd)('passes systemd-analyze verify', () => {
    const { status, stderr } = spawnSync('systemd-analyze', ['verify', join(root, path)]);
    expect([status, stderr.toString()]).toEqual([0, '']);
  });
});

describe('the parsers of this test', () => {
  test('reject invalid files like systemd', () => {
    expect(() => readUnit('A=b')).toThrow('outside of all sections');
    expect(() => readUnit('[S]\nnonsense')).toThrow('no directive: nonsense');
    expect(() => readUnit('[S]\n[S]')).toThrow('twice');
    expect(() => readEnvironment('export A=b')).toThrow('no assignment');
  });

  test('substitute variables', () => {
    const text = `services:\n  a: { x: "\${A} \${B:-b} $$C \${D:-}" }\n`;
    const { services } = readCompose(text, { A: 'a' });
    expect(services['a']).toEqual({ x: 'a b $C ' });
    expect(() => readCompose('a: b\na: c', {})).toThrow();
  });
});
