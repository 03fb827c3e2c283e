import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { DATABASES } from '../../src/node/supervisor/data_directory.ts';
import { HOST } from '../../src/node/supervisor/ports.ts';
import {
  type MemberAddress,
  memberAddresses,
  memberBindings,
  memberUrl,
} from '../../src/node/supervisor/worker_bindings.ts';
import { startWorkerd, type WorkerdProcess } from '../../src/node/supervisor/workerd.ts';
import { decodeMeta, type Meta } from '../../src/server/state/meta.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { BinaryReader } from '../../src/shared/lib/binary.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { call } from '../e2e/client.ts';
import { eventually } from '../e2e/cluster.ts';
import { isHealthy } from '../e2e/real_etcd.ts';

const SECRET = 'a secret of the members';

/** Members in processes of their own, each of which may run another release of the Worker. */
export class Federation {
  readonly members: readonly FederationMember[];
  readonly urls: readonly string[];

  constructor(dataDir: string, ports: readonly number[], variables: Record<string, string>) {
    const addresses = memberAddresses(ports);
    const input = {
      clusterName: 'edgetcd',
      clusterToken: 'upgrade',
      members: addresses,
      identityPorts: ports,
      peerSecret: SECRET,
      logLevel: 'info',
      environment: { EDGETCD_FEATURE_DELAY: '0', ...variables },
    };
    this.members = addresses.map(
      (address) =>
        new FederationMember(address, memberBindings(address, input), join(dataDir, address.name)),
    );
    this.urls = this.members.map(({ url }) => url);
  }

  async start(script: string): Promise<void> {
    await Promise.all(this.members.map((member) => member.start(script)));
    await Promise.all(this.members.map((member) => member.healthy()));
  }

  async stop(): Promise<void> {
    await Promise.all(this.members.map((member) => member.stop()));
  }
}

export class FederationMember {
  readonly url: string;
  readonly name: string;
  /** The lines that all its processes have written. */
  readonly log: string[] = [];
  readonly #port: number;
  readonly #bindings: Record<string, string>;
  readonly #persistPath: string;
  #process: WorkerdProcess | null = null;

  constructor(
    { name, port }: MemberAddress,
    bindings: Record<string, string>,
    persistPath: string,
  ) {
    this.name = name;
    this.url = memberUrl(port);
    this.#port = port;
    this.#bindings = bindings;
    this.#persistPath = persistPath;
  }

  async start(script: string): Promise<void> {
    this.#process = await startWorkerd({
      script,
      bindings: this.#bindings,
      persistPath: this.#persistPath,
      listeners: [{ host: HOST, port: this.#port }],
      onLine: (_stream, line) => this.log.push(line),
    });
  }

  async healthy(): Promise<void> {
    await eventually(`${this.name} is healthy`, 30_000, () => isHealthy(this.url)).catch(
      (error) => {
        throw new Error(`${error.message}; it said:\n${this.log.slice(-20).join('\n')}`);
      },
    );
  }

  async stop(): Promise<void> {
    await this.#process?.stop();
    this.#process = null;
  }

  /** The applied index, and the checksum over the outcomes of all commands up to it. */
  async outcome(): Promise<Pick<Meta, 'appliedIndex' | 'chain'>> {
    const { appliedIndex, chain } = decodeMeta(must(await this.#row('meta'), 'a state'));
    return { appliedIndex, chain };
  }

  /** The version of the state's rows. */
  async stateVersion(): Promise<number> {
    return new BinaryReader(must(await this.#row('meta'), 'a state')).varint();
  }

  /** The feature level of the cluster, as far as this member has applied it. */
  async featureLevel(): Promise<number> {
    const row = await this.#row('version');
    if (row === null) return 0;
    const reader = new BinaryReader(row);
    // The version of etcd and the target of a downgrade come first.
    reader.text();
    reader.text();
    return reader.done ? 0 : reader.varint();
  }

  /** The row that has the name of its table as its key, after all rows are written. */
  async #row(table: 'meta' | 'version'): Promise<Uint8Array | null> {
    await call(this.url, '/v3/maintenance/defragment', {});
    return this.#read((database) => {
      const tables = `SELECT name FROM sqlite_master WHERE name GLOB 'state_${table}_*'`;
      const found = database.prepare(tables).get();
      // A member creates a table with its first row.
      if (found === undefined) return null;
      const { name } = found;
      const row = database.prepare(`SELECT v FROM ${name} WHERE k = ?`).get(utf8(table));
      return must(row, 'a row')['v'] as Uint8Array;
    });
  }

  #read<T>(work: (database: DatabaseSync) => T): T {
    const directory = join(this.#persistPath, DATABASES);
    const file = readdirSync(directory).find((name) => /^(?!metadata).*\.sqlite$/.test(name));
    const database = new DatabaseSync(join(directory, must(file, 'a database')), {
      readOnly: true,
    });
    try {
      return work(database);
    } finally {
      database.close();
    }
  }

  /** Stops the member, and starts it with the same data and this script. */
  async replace(script: string): Promise<void> {
    await must(this.#process, 'it runs').stop();
    await this.start(script);
    await this.healthy();
  }
}
