import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Etcd } from 'edgetcd/client';
import { discover, register } from './registry.ts';

// Each process is a server of the service `echo`, and prints the others.
const { ETCD = 'http://127.0.0.1:2379', ETCD_USER = 'root', ETCD_PASSWORD } = process.env;
const login = ETCD_PASSWORD ? { auth: { username: ETCD_USER, password: ETCD_PASSWORD } } : {};
const etcd = new Etcd({ endpoints: ETCD, ...login });
const server = createServer((request, response) => void request.pipe(response));
server.listen(0, '127.0.0.1', async () => {
  const { port } = server.address() as AddressInfo;
  const registration = await register(etcd, 'echo', `http://127.0.0.1:${port}`);
  process.once('SIGINT', () => registration.leave().finally(() => process.exit(0)));
  await discover(etcd, 'echo', console.log);
});
