// Measures the CPU time in which workerd takes no request: at least that of its longest event.
// It has a thread of its own, so that a busy client does not look like a busy server.
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { parentPort, workerData } from 'node:worker_threads';

const { url, pid } = workerData;
const pauseMs = 20;

const cpuMs = () => Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, 'utf8'), 10) / 1e6;
let answeredMs = cpuMs();
const report = () => parentPort.postMessage(cpuMs() - answeredMs);

// An event may never end.
setInterval(report, 1_000);
for (;;) {
  // After a long event, workerd closes the connection as idle.
  await fetch(`${url}/bench/counters`).then((response) => response.text(), String);
  report();
  answeredMs = cpuMs();
  await sleep(pauseMs);
}
