// The Worker, with routes that count the rows of its members and reset them.
import worker, { EtcdMember as Member } from './worker.js';

const counters = { rowsRead: 0, instances: 0, aborts: [] };

export class EtcdMember extends Member {
  #abort;

  constructor(ctx, env) {
    const abort = ctx.abort.bind(ctx);
    ctx.abort = (reason) => {
      counters.aborts.push(reason);
      abort(reason);
    };
    const bytesMax = Number(env.BENCH_DATABASE_BYTES);
    if (bytesMax > 0) refuseAtCommit(ctx.storage.sql, bytesMax, abort);
    countRows(ctx.storage.sql);
    counters.instances++;
    super(ctx, env);
    this.#abort = abort;
  }

  reset() {
    this.#abort('the benchmark resets the member');
  }
}

/** No statement fails: writes that end beyond the limit are lost, and so is their instance. */
function refuseAtCommit(sql, bytesMax, abort) {
  const exec = sql.exec.bind(sql);
  let isWriting = false;
  const commit = () => {
    isWriting = false;
    if (sql.databaseSize > bytesMax) abort('Exceeded the maximum database size.');
  };
  sql.exec = (query, ...bindings) => {
    if (!isWriting && !query.startsWith('SELECT')) {
      isWriting = true;
      queueMicrotask(commit);
    }
    return exec(query, ...bindings);
  };
}

/** A cursor knows its rows once it has been read, which is before the next statement. */
function countRows(sql) {
  const exec = sql.exec.bind(sql);
  let last = null;
  const settle = () => {
    counters.rowsRead += last?.rowsRead ?? 0;
    last = null;
  };
  sql.exec = (...statement) => {
    if (last === null) queueMicrotask(settle);
    else settle();
    last = exec(...statement);
    return last;
  };
}

async function resetAll({ MEMBER, ETCD_INITIAL_CLUSTER }) {
  const names = ETCD_INITIAL_CLUSTER.split(',').map((peer) => peer.split('=')[0]);
  await Promise.allSettled(names.map((name) => MEMBER.getByName(`edgetcd/${name}`).reset()));
  return Response.json(counters);
}

export default {
  fetch(request, env, ctx) {
    if (request.url.endsWith('/bench/counters')) return Response.json(counters);
    if (request.url.endsWith('/bench/reset')) return resetAll(env);
    return worker.fetch(request, env, ctx);
  },
};
