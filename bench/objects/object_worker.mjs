import { DurableObject } from 'cloudflare:workers';

/** As a member's log: the platform rejects longer rows. */
const ROW_BYTES_MAX = 1_900_000;
const ANSWER = new Uint8Array(64);

/**
 * Does the I/O that objects of a Kubernetes cluster require, and nothing else. The path of a
 * WebSocket says what its messages are: each has one or more requests, and gets one response.
 */
export class EtcdMember extends DurableObject {
  #sql;
  #pageLimit;
  #peers = null;
  #batches = 0;
  #peerAnswered = () => undefined;
  #waiting = [];
  #isWriting = false;
  #reads = [];
  #readPeer = null;

  constructor(ctx, env) {
    super(ctx, env);
    this.#sql = ctx.storage.sql;
    this.#sql.exec('CREATE TABLE IF NOT EXISTS log (at INTEGER PRIMARY KEY, body BLOB NOT NULL)');
    this.#sql.exec(
      'CREATE TABLE IF NOT EXISTS objects (id INTEGER PRIMARY KEY, value BLOB NOT NULL)',
    );
    const { rows, bytesMin, bytesMax, pageLimit } = JSON.parse(env.OBJECTS);
    this.#pageLimit = pageLimit;
    // An earlier instance has created them.
    if (this.#sql.exec('SELECT id FROM objects LIMIT 1').toArray().length > 0) return;
    // The multiplier is prime, so that neighbours differ and all lengths are equally frequent.
    this.#sql.exec(
      `WITH RECURSIVE n(id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM n WHERE id < ? - 1)
       INSERT INTO objects SELECT id, zeroblob(? + id * 7919 % ?) FROM n`,
      ...[rows, bytesMin, bytesMax - bytesMin + 1],
    );
  }

  async fetch(request) {
    const serve = this.#services[new URL(request.url).pathname.slice(1)];
    // The object exists, with its rows.
    if (serve === undefined) return new Response(null, { status: 204 });
    const { 0: client, 1: server } = new WebSocketPair();
    server.binaryType = 'arraybuffer';
    server.accept();
    server.addEventListener('message', ({ data }) => void serve(server, data));
    return new Response(null, { status: 101, webSocket: client });
  }

  #services = {
    update: (socket, data) => {
      this.#waiting.push({ socket, data });
      return this.#isWriting ? undefined : this.#write();
    },
    append: async (socket, data) => {
      this.#append(data);
      await this.ctx.storage.sync();
      socket.send(ANSWER);
    },
    confirm: (socket) => socket.send(ANSWER),
    get: async (socket, data) => {
      await this.#confirm();
      const ids = [...new Uint32Array(data)];
      const query = 'SELECT value FROM objects WHERE id = ?';
      socket.send(joined(ids.map((id) => this.#sql.exec(query, id).one().value)));
    },
    list: async (socket, data) => {
      await this.#confirm();
      const [first] = new Uint32Array(data);
      const query = 'SELECT value FROM objects WHERE id >= ? ORDER BY id LIMIT ?';
      const rows = this.#sql.exec(query, first, this.#pageLimit).toArray();
      socket.send(joined(rows.map(({ value }) => value)));
    },
  };

  /** A message to another process and back, as a linearizable read needs it. */
  async #confirm() {
    const [url] = JSON.parse(this.env.PEERS);
    this.#readPeer ??= this.#connect(`${url}/confirm`, () => this.#reads.shift()());
    const peer = await this.#readPeer;
    await new Promise((resolve) => {
      this.#reads.push(resolve);
      peer.send(ANSWER);
    });
  }

  /** All messages that arrive during a write are the next one. */
  async #write() {
    this.#isWriting = true;
    this.#peers ??= await this.#connectPeers();
    while (this.#waiting.length > 0) {
      const batch = this.#take();
      const body = joined(batch.map(({ data }) => data));
      // First, because the platform would withhold it until the rows are durable.
      this.#batches++;
      for (const peer of this.#peers) peer.send(body);
      const answered = new Promise((resolve) => {
        this.#peerAnswered = resolve;
      });
      const events = batch.map(({ data }) => this.#events(data));
      this.#append(body);
      await Promise.all([this.ctx.storage.sync(), answered]);
      for (const [i, { socket }] of batch.entries()) socket.send(events[i]);
    }
    this.#isWriting = false;
  }

  /** The new and the previous values, as a watch with `prev_kv` receives them. */
  #events(data) {
    const query = 'SELECT value FROM objects WHERE id = ?';
    const previous = objectsIn(data).map(({ id }) => this.#sql.exec(query, id).one().value);
    return joined([data, ...previous]);
  }

  /** As many of the waiting messages as a row can hold. */
  #take() {
    let bytes = 0;
    const count = this.#waiting.findIndex(({ data }) => {
      bytes += data.byteLength;
      return bytes > ROW_BYTES_MAX;
    });
    return this.#waiting.splice(0, count < 0 ? this.#waiting.length : Math.max(1, count));
  }

  /** A row of the log, and the row of each object. */
  #append(body) {
    this.#sql.exec('INSERT INTO log (body) VALUES (?)', body);
    const update = 'UPDATE objects SET value = ? WHERE id = ?';
    for (const { id, value } of objectsIn(body)) this.#sql.exec(update, value, id);
  }

  /** The first peer that responds to a batch completes the majority. */
  #connectPeers() {
    const connected = JSON.parse(this.env.PEERS).map((url) => {
      let responses = 0;
      return this.#connect(`${url}/append`, () => {
        responses++;
        if (responses === this.#batches) this.#peerAnswered();
      });
    });
    return Promise.all(connected);
  }

  async #connect(url, onMessage) {
    const { webSocket } = await fetch(url, { headers: { upgrade: 'websocket' } });
    webSocket.accept();
    webSocket.addEventListener('message', onMessage);
    return webSocket;
  }
}

/** The objects of an update: the number of the row and the length, in four bytes each, then it. */
function objectsIn(data) {
  const bytes = new Uint8Array(data);
  const head = new DataView(bytes.buffer);
  const objects = [];
  for (let at = 0; at < bytes.length; ) {
    const [id, end] = [head.getUint32(at), at + 8 + head.getUint32(at + 4)];
    objects.push({ id, value: bytes.subarray(at + 8, end) });
    at = end;
  }
  return objects;
}

function joined(parts) {
  const bytes = new Uint8Array(parts.reduce((sum, part) => sum + part.byteLength, 0));
  let at = 0;
  for (const part of parts) {
    bytes.set(new Uint8Array(part), at);
    at += part.byteLength;
  }
  return bytes;
}

export default {
  fetch: (request, env) => env.MEMBER.get(env.MEMBER.idFromName('m')).fetch(request),
};
