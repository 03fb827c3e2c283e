import { afterAll, beforeEach } from 'vitest';
import { beginScope, logError } from './error_logs.ts';

// Vitest itself fails a run that has an unhandled rejection.
console.error = logError;
afterAll(beginScope(0));
// These hooks run in reverse order, so this one follows the cleanups of the test.
beforeEach(({ onTestFinished }) => onTestFinished(beginScope()));
