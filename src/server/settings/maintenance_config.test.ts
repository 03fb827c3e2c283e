import { describe, expect, it } from 'vitest';
import { defaults, limits } from '../../shared/config.ts';
import { EnvReader } from '../../shared/lib/env_reader.ts';
import { readFeatureGates } from './feature_gates.ts';
import { type MaintenanceEnv, maintenanceConfig } from './maintenance_config.ts';

const settings = (env: MaintenanceEnv) => {
  const read = new EnvReader<keyof MaintenanceEnv>(env);
  const gates = readFeatureGates(env.ETCD_FEATURE_GATES ?? '');
  read.refuse(...gates.problems);
  const made = maintenanceConfig(read, gates);
  read.check();
  return made;
};

describe('maintenance settings', () => {
  it('have the defaults of etcd, except for the corruption check and a full quota', () => {
    expect(settings({})).toEqual({
      quotaBackendBytes: 2 * 1024 ** 3,
      quotaNotice: null,
      featureDelayMs: 72 * 3_600_000,
      hasDefaultFeatureDelay: true,
      minFeatureLevel: 0,
      autoCompaction: null,
      hasRetention: false,
      keepsHistory: false,
      hasDefaultQuota: true,
      isOnFreePlan: false,
      isSelfHosted: false,
      reclaimSpace: 'all',
      corruptCheckMs: defaults.corruptCheckMs,
      initialCorruptCheck: false,
      backupIntervalMs: 86_400_000,
      backupRetentionMs: 30 * 86_400_000,
      restore: false,
    });
  });

  it('treat a negative quota as the maximum of the platform', () => {
    const { quotaBackendBytes, quotaNotice } = settings({ ETCD_QUOTA_BACKEND_BYTES: '-1' });
    expect(quotaBackendBytes).toBe(limits.stateBytesMax);
    expect(quotaNotice).toMatch(/no quota is set/);
    expect(settings({ ETCD_QUOTA_BACKEND_BYTES: '0' }).quotaNotice).toBeNull();
  });

  it('accept the names of the corruption check before and after 3.6', () => {
    const older = { ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME: '5m' };
    expect(settings(older).corruptCheckMs).toBe(300_000);
    expect(settings({ ...older, ETCD_CORRUPT_CHECK_TIME: '0' }).corruptCheckMs).toBe(0);
  });

  it('support the feature gate InitialCorruptCheck', () => {
    const check = (gates: string) => settings({ ETCD_FEATURE_GATES: gates }).initialCorruptCheck;
    expect(check('InitialCorruptCheck=true')).toBe(true);
    expect(check('CompactHashCheck=true, InitialCorruptCheck=False')).toBe(false);
    expect(() => check('InitialCorruptCheck')).toThrow('must be a list like');
  });

  it.each([
    [{ ETCD_AUTO_COMPACTION_RETENTION: 'soon' }, /a duration or a number of hours/],
    [
      { ETCD_AUTO_COMPACTION_MODE: 'revision', ETCD_AUTO_COMPACTION_RETENTION: '1h' },
      /a number of revisions in the mode revision, not "1h"/,
    ],
    [{ ETCD_AUTO_COMPACTION_MODE: 'often' }, /one of periodic, revision, not "often"/],
    [{ ETCD_QUOTA_BACKEND_BYTES: '8GiB' }, /must be a number, not "8GiB"/],
  ] as const)('report the error in %o', (env, message) => {
    expect(() => settings(env)).toThrow(message);
  });
});
