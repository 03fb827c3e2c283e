import { spawn } from 'node:child_process';
import { constants } from 'node:os';
import { delimiter, dirname } from 'node:path';

/**
 * Runs a program in the foreground and forwards signals to it. If a signal ends it, this process
 * ends by the same one, so that the shell sees the cause. The program also ends when the process
 * that started this one by {@link runWithNode} is killed.
 * @param {string} program
 * @param {readonly string[]} args
 * @param {import('node:child_process').SpawnOptions & { onMessage?: Function }} options
 * @returns {Promise<number>} its exit code
 */
export function runProgram(program, args, { onMessage, ...options } = {}) {
  return new Promise((resolve, reject) => {
    const stdio = onMessage ? ['inherit', 'inherit', 'inherit', 'ipc'] : 'inherit';
    const child = spawn(program, args, { stdio, ...options });
    if (onMessage) child.on('message', onMessage);
    const pass = (signal) => child.kill(signal);
    const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'];
    for (const signal of signals) process.on(signal, pass);
    const end = () => child.kill('SIGTERM');
    process.on('disconnect', end);
    child.on('error', (cause) => reject(new Error(`cannot run ${program}`, { cause })));
    child.on('exit', (code, signal) => {
      for (const name of signals) process.off(name, pass);
      process.off('disconnect', end);
      if (signal === null) return resolve(code ?? 1);
      process.kill(process.pid, signal);
      // This process may ignore the signal, as it does a hangup under nohup.
      resolve(128 + constants.signals[signal]);
    });
  });
}

/**
 * Runs a script with another Node, as if it had been started by it. The channel tells the script
 * when this process is killed: see also cli/local/run_until_signal.ts.
 * @param {string} node
 * @param {readonly string[]} args the script and its arguments
 * @returns {Promise<number>} its exit code
 */
export function runWithNode(node, args) {
  // The children of the script use the same Node.
  const PATH = `${dirname(node)}${delimiter}${process.env.PATH}`;
  const stdio = ['inherit', 'inherit', 'inherit', 'ipc'];
  return runProgram(node, [...process.execArgv, ...args], { stdio, env: { ...process.env, PATH } });
}
