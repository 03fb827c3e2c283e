import { expect, test } from 'vitest';
import { ERRORS } from '../../shared/api/errors/error.ts';
import { firstSteps } from './ready_report.ts';

const url = 'http://127.0.0.1:2379';
const stepsOf = (access: Parameters<typeof firstSteps>[0]) => firstSteps(access, url).join('\n');

test('an open cluster: write a key and read it', () => {
  expect(stepsOf('open')).toMatch(/v3\/kv\/put .*\n.*v3\/kv\/range/);
});

test('a cluster with authentication: the same calls, for which curl asks for the password', () => {
  expect(stepsOf('login')).toMatch(/curl -u root .*v3\/kv\/put .*\ncurl -u root .*v3\/kv\/range/);
});

test('a closed cluster: the variables of its error message, and no request', () => {
  const [, message] = ERRORS.closed;
  const variables = (text: string) => text.match(/\b[A-Z]+_[A-Z_]+\b/g);
  expect(variables(stepsOf('closed'))).toEqual(variables(message));
  expect(stepsOf('closed')).not.toMatch(/curl|authenticate\b/);
});
