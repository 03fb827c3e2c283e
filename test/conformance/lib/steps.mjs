// Runs one case against one server and returns the normalised answers of its steps.

import { randomBytes } from 'node:crypto';
import { Exchange } from './client.mjs';
import { Normaliser } from './normalise.mjs';
import { bytes, fill } from './template.mjs';
import { flattenWatch } from './watch.mjs';

export async function runCase(testCase, base) {
  const run = new CaseRun(testCase, base);
  try {
    await run.prepare();
    return await run.steps(testCase.steps);
  } catch (error) {
    return [{ step: 'prepare', answer: { harness: error.message } }];
  } finally {
    await run.cleanUp();
  }
}

class CaseRun {
  #streams = new Map();

  constructor(testCase, base) {
    this.case = testCase;
    this.base = base;
    const digits = String(randomBytes(6).readUIntBE(0, 6)).padStart(15, '0');
    this.variables = { p: `zz${randomBytes(5).toString('hex')}`, n: `7${digits}` };
    this.normaliser = new Normaliser(this.variables);
    this.source = JSON.stringify(testCase);
  }

  // Reads the revision and the index that all others are counted from.
  async prepare() {
    const read = async (name, step) => {
      const answer = await this.#step(step);
      if (this.variables[name] === undefined)
        throw new Error(`cannot read the base ${name}: ${JSON.stringify(answer)}`);
    };
    if (this.source.includes(' /v3')) {
      await read('rev', {
        req: 'POST /v3/kv/range',
        json: { key: '{{k:}}' },
        capture: { rev: 'header.revision' },
      });
    }
    if (this.source.includes(' /v2')) {
      await read('idx', { req: 'GET /v2/keys/{{p}}', capture: { idx: '@x-etcd-index' } });
    }
  }

  async steps(steps) {
    const results = [];
    for (const [i, step] of steps.entries()) {
      const answer = await this.#step(step).catch((error) => ({ harness: error.message }));
      if (answer !== undefined)
        results.push({ step: labelOf(step, i + 1), answer, approx: step.approx });
    }
    return results;
  }

  // Puts the server back as it was, whatever went wrong before.
  async cleanUp() {
    for (const exchange of this.#streams.values()) exchange.abort();
    const steps = [...(this.case.cleanup ?? [])];
    if (this.source.includes(' /v3'))
      steps.push({
        req: 'POST /v3/kv/deleterange',
        json: { key: '{{k:}}', range_end: '{{kend:}}' },
      });
    if (this.source.includes(' /v2')) steps.push({ req: 'DELETE /v2/keys/{{p}}?recursive=true' });
    for (const ID of this.normaliser.leases)
      steps.push({ req: 'POST /v3/lease/revoke', json: { ID } });
    for (const step of steps) await this.#step(step).catch(() => {});
  }

  // Every kind of step; the result is its answer, or nothing to compare.
  async #step(step) {
    if (step.sleep) return void (await sleep(step.sleep));
    if (step.open) return this.#open(step);
    if (step.collect) return this.#collect(step);
    if (step.send) return void this.#stream(step.send).send(this.#bodyOf(step));
    if (step.close) return void this.#stream(step.close).abort();
    if (step.parallel) {
      const answers = await Promise.all(step.parallel.map((inner) => this.#step(inner)));
      return step.anyOrder
        ? answers
            .map((answer) => JSON.stringify(answer))
            .sort()
            .map(parse)
        : answers;
    }
    if (step.repeat) {
      let last;
      for (let i = 0; i < step.repeat; i++) {
        this.variables.i = i;
        for (const inner of step.steps) last = await this.#step(inner);
      }
      return last;
    }
    return this.#plain(step);
  }

  async #plain(step) {
    const deadline = Date.now() + (step.timeout ?? 10000);
    for (;;) {
      const exchange = this.#request(step);
      await exchange.until(() => false, step.timeout ?? 10000);
      if (!exchange.ended) exchange.abort();
      if (step.retryUntil && !holds(step.retryUntil, exchange) && Date.now() < deadline) {
        await sleep(200);
        continue;
      }
      const body = parseWhole(exchange);
      this.#capture(step, exchange, body);
      return this.#answer(step, exchange, {
        body: this.normaliser.body(body, exchange.path, step),
      });
    }
  }

  // Starts a request and leaves it running. Goes on once its `ready` first
  // messages have come, or its headers for ready: 0, or after a short while.
  async #open(step) {
    const exchange = this.#request(step);
    this.#streams.set(step.open, exchange);
    const { ready = 0, readyTimeout = ready ? 3000 : 400 } = step;
    await exchange.until(
      ({ status, lines }) => (ready ? lines.length >= ready : status),
      readyTimeout,
    );
    exchange.step = step;
    this.#capture(step, exchange, parse(exchange.lines[0] ?? ''));
  }

  // Waits for so many messages or events of an opened request (for its end if
  // neither is given), then a moment longer for any that should not come.
  async #collect(step) {
    const exchange = this.#stream(step.collect);
    const { messages = 0, events = 0, timeout = 3000, settle = 100, firstOnly } = step;
    const enough = ({ lines }) => lines.length >= messages && countEvents(lines) >= events;
    await exchange.until(messages || events ? enough : () => false, timeout);
    if (!exchange.ended) await sleep(settle);
    const merged = { ...exchange.step, ...step };
    const received = exchange.lines.slice(0, firstOnly ? messages : Infinity).map(parse);
    this.#capture(step, exchange, received);
    const normalised = received.map((message) =>
      this.normaliser.body(message, exchange.path, merged),
    );
    const content = exchange.path.endsWith('/watch')
      ? { watches: flattenWatch(normalised) }
      : { messages: normalised };
    if (merged.chunks) content.chunks = [...new Set(exchange.chunks.map(kindOf))].sort();
    if (firstOnly) exchange.abort();
    else content.ended = exchange.ended;
    return this.#answer(merged, exchange, content);
  }

  #stream(name) {
    const exchange = this.#streams.get(name);
    if (!exchange) throw new Error(`no stream called ${name}`);
    return exchange;
  }

  #request(step) {
    const [, method, path] = /^(\S+) (.*)$/s.exec(fill(step.req, this.variables));
    const headers = fill(step.headers ?? {}, this.variables);
    if (step.json !== undefined) headers['content-type'] ??= 'application/json';
    if (step.form !== undefined) headers['content-type'] ??= 'application/x-www-form-urlencoded';
    return new Exchange(this.base, {
      method,
      path,
      headers,
      body: this.#bodyOf(step),
      ws: step.ws,
      chunks: step.chunks,
    });
  }

  #bodyOf({ json, form, text }) {
    if (json !== undefined) return JSON.stringify(fill(json, this.variables));
    const raw = form ?? text;
    return raw === undefined ? undefined : bytes(fill(raw, this.variables));
  }

  #answer(step, { status, headers, error, ended }, content) {
    if (!status)
      return { failed: error ? (error.code ?? error.message) : ended ? 'no answer' : 'timed out' };
    const answer = { status };
    if (headers['content-type'])
      answer.type = headers['content-type'].split(';')[0].trim().toLowerCase();
    if (headers['x-etcd-index'])
      answer['x-etcd-index'] = this.normaliser.index(headers['x-etcd-index']);
    for (const name of step.checkHeaders ?? [])
      answer[name] = this.normaliser.text(headers[name] ?? '<absent>');
    return parse(JSON.stringify({ ...answer, ...content }));
  }

  #capture(step, { headers }, body) {
    for (const [name, path] of Object.entries(step.capture ?? {})) {
      this.variables[name] = path.startsWith('@') ? headers[path.slice(1)] : pick(body, path);
    }
  }
}

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const pick = (value, path) => path.split('.').reduce((inner, key) => inner?.[key], value);
const countEvents = (lines) =>
  lines.reduce((sum, line) => sum + (parse(line)?.result?.events?.length ?? 0), 0);

function parse(text) {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

// What a client finds that parses each chunk by itself.
function kindOf(chunk) {
  if (chunk.trim() === '') return 'blank';
  return typeof parse(chunk) === 'object' ? 'one message' : 'not one message';
}

// A whole answer: one JSON value, or a list of them line by line, or text.
function parseWhole({ text, lines }) {
  const value = parse(text);
  const values = lines.map(parse);
  return typeof value === 'string' &&
    values.length > 1 &&
    values.every((line) => typeof line !== 'string')
    ? values
    : value;
}

// { status: 404 }, { path: "kvs", absent: true } or { path: "kvs.0.version", equals: "2" }
function holds({ status, path, absent, equals }, exchange) {
  if (status !== undefined) return exchange.status === status;
  const value = pick(parse(exchange.text), path);
  return absent ? value === undefined : value === equals;
}

function labelOf(step, number) {
  const what =
    step.req ??
    (step.parallel
      ? 'parallel'
      : step.collect
        ? `collect ${step.collect}`
        : `repeat ${step.repeat}`);
  const body = step.json !== undefined ? JSON.stringify(step.json) : (step.form ?? step.text ?? '');
  const text = `step ${number}${step.name ? ` "${step.name}"` : ''}, ${what} ${body}`.trim();
  return text.length > 200 ? `${text.slice(0, 200)}…` : text;
}
