// HTTP for the harness. One Exchange is one request and whatever comes back: a
// plain answer, a stream of JSON lines, or the messages of a WebSocket. node:http
// is used and not fetch because cases need raw paths, bodies with GET, and
// answers that never end.

import { randomBytes } from 'node:crypto';
import http from 'node:http';
import https from 'node:https';

const AGENTS = {
  'http:': new http.Agent({ keepAlive: true }),
  'https:': new https.Agent({ keepAlive: true }),
};

export class Exchange {
  status = 0;
  headers = {};
  text = '';
  ended = false;
  error = null;
  #checks = new Set();
  #socket = null;
  #unsent = [];
  #raw = '';

  constructor(base, { method, path, headers, body, ws, chunks }) {
    this.path = path;
    const { protocol, hostname, port } = new URL(base);
    const options = { protocol, hostname, port, method, path, headers: { ...headers } };
    if (ws) Object.assign(options.headers, upgradeHeaders());
    else options.agent = AGENTS[protocol];
    if (ws && body !== undefined) this.send(body);
    if (!ws && body !== undefined) options.headers['content-length'] = Buffer.byteLength(body);

    const end = (error = null) => this.ended || this.#change({ ended: true, error });
    this.request = (protocol === 'https:' ? https : http).request(options);
    this.request.on('error', end);
    if (chunks) this.request.on('socket', (socket) => this.#tap(socket));
    this.request.on('response', (response) => {
      this.#change({ status: response.statusCode, headers: response.headers });
      response.setEncoding('utf8');
      response.on('data', (text) => this.#change({ text: this.text + text }));
      response.on('end', () => end());
      response.on('error', end);
    });
    this.request.on('upgrade', (response, socket, head) => {
      this.#socket = socket;
      this.#change({ status: response.statusCode, headers: response.headers });
      socket.on(
        'data',
        frameReader((text) => this.#change({ text: `${this.text}${text.trimEnd()}\n` }), end),
      );
      socket.on('close', () => end());
      socket.on('error', end);
      if (head.length) socket.emit('data', head);
      this.#unsent.forEach((text) => this.send(text));
    });
    this.request.end(ws ? undefined : body);
  }

  // The complete lines received so far, and the rest once the answer has ended.
  get lines() {
    const lines = this.text.split('\n');
    if (!this.ended) lines.pop();
    return lines.filter((line) => line.trim() !== '');
  }

  // The complete chunks received so far. Node's parser does not report where they end.
  get chunks() {
    const raw = this.#raw;
    const chunks = [];
    for (let at = raw.indexOf('\r\n\r\n') + 4; raw.includes('\r\n', at); ) {
      const start = raw.indexOf('\r\n', at) + 2;
      const end = start + Number.parseInt(raw.slice(at, start), 16);
      if (!(start < end && end <= raw.length)) break;
      chunks.push(raw.slice(start, end));
      at = end + 2;
    }
    return chunks;
  }

  // Resolves once test(this) holds, the answer has ended, or the time is up.
  until(test, ms) {
    return new Promise((resolve) => {
      const finish = () => {
        clearTimeout(timer);
        this.#checks.delete(check);
        resolve();
      };
      const check = () => (this.ended || test(this)) && finish();
      const timer = setTimeout(finish, ms);
      this.#checks.add(check);
      check();
    });
  }

  // Sends one WebSocket message, as soon as the connection is there.
  send(text) {
    if (this.#socket) this.#socket.write(textFrame(text));
    else this.#unsent.push(text);
  }

  abort() {
    this.#socket?.destroy();
    this.request.destroy();
  }

  #tap(socket) {
    const keep = (bytes) => {
      this.#raw += bytes.toString('latin1');
    };
    socket.prependListener('data', keep);
    this.request.once('close', () => socket.off('data', keep));
  }

  #change(fields) {
    Object.assign(this, fields);
    for (const check of [...this.#checks]) check();
  }
}

// ---- The little of RFC 6455 that the cases need: whole text messages.

function upgradeHeaders() {
  const key = randomBytes(16).toString('base64');
  return {
    connection: 'Upgrade',
    upgrade: 'websocket',
    'sec-websocket-version': '13',
    'sec-websocket-key': key,
  };
}

function textFrame(text) {
  const payload = Buffer.from(text);
  const mask = randomBytes(4);
  // Up to 64 KiB.
  const head = Buffer.from([0x81, 0xfe, payload.length >> 8, payload.length & 0xff]);
  return Buffer.concat([head, mask, payload.map((byte, i) => byte ^ mask[i % 4])]);
}

function frameReader(onText, onClose) {
  let data = Buffer.alloc(0);
  return (chunk) => {
    data = Buffer.concat([data, chunk]);
    while (data.length >= 2) {
      const short = data[1] & 0x7f;
      const start = { 126: 4, 127: 10 }[short] ?? 2;
      if (data.length < start) return;
      const length =
        start === 2 ? short : Number(start === 4 ? data.readUInt16BE(2) : data.readBigUInt64BE(2));
      if (data.length < start + length) return;
      const opcode = data[0] & 0x0f;
      if (opcode === 1) onText(data.toString('utf8', start, start + length));
      if (opcode === 8) onClose();
      data = data.subarray(start + length);
    }
  };
}
