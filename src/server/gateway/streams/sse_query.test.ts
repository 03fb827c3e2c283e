import { describe, expect, it } from 'vitest';
import { watchRequestOf } from './sse_query.ts';

type Create = Readonly<Record<string, unknown>>;

function createOf(query: string, lastEventId: string | null = null): Create {
  const { create_request: create } = JSON.parse(watchRequestOf(query, lastEventId)) as {
    create_request: Create;
  };
  return create;
}

describe('query of a watch', () => {
  it('accepts the fields of create_request by name', () => {
    const query =
      'key=YQ==&range_end=Yg==&start_revision=7&prev_kv=true&progress_notify&fragment=false' +
      '&filters=NOPUT&filters=NODELETE&watch_id=3';
    expect(createOf(query)).toEqual({
      key: 'YQ==',
      range_end: 'Yg==',
      start_revision: '7',
      watch_id: '3',
      prev_kv: true,
      progress_notify: true,
      fragment: false,
      with_deadlines: false,
      filters: ['NOPUT', 'NODELETE'],
    });
  });

  it('accepts plain text', () => {
    expect(createOf('key_utf8=%C3%A9&range_end_utf8=z')).toMatchObject({
      key: 'w6k=',
      range_end: 'eg==',
    });
  });

  it.each([
    ['key_utf8=ab', 'YWI=', 'YWM='],
    ['key=Yf8=', 'Yf8=', 'Yg=='],
    ['key=//8=', '//8=', 'AA=='],
    ['', 'AA==', 'AA=='],
  ])('supports prefixes: %s', (query, key, rangeEnd) => {
    expect(createOf(`${query}&prefix=true`)).toMatchObject({ key, range_end: rangeEnd });
  });

  it.each(['', 'start_revision=5'])('accepts %j without a key, as etcd does', (query) => {
    expect(createOf(query)).toMatchObject({ key: '', range_end: '' });
  });

  it('accepts an unescaped plus sign', () => {
    expect(createOf('key=++++')['key']).toBe('++++');
  });

  it.each([
    ['key=*', 'key'],
    ['key=YQ==&range_end=***', 'range_end'],
    ['key=YQ==&prefix=yes', 'prefix'],
    ['key=YQ==&prev_kv=1', 'prev_kv'],
    ['key_utf8=config/&prefx=true', 'prefx'],
    ['key_utf8=a&startRevision=5', 'startRevision'],
    ['key_utf8=a&start_revision=x', 'start_revision'],
    ['key_utf8=a&start_revision=', 'start_revision'],
    ['key_utf8=a&watch_id=9223372036854775808', 'watch_id'],
    ['key_utf8=a&filters=NONE', 'filters'],
    ['key_utf8=a&key_utf8=b', 'key_utf8'],
    ['key_utf8=a&key=YQ==', 'key and key_utf8'],
    ['key_utf8=a&range_end_utf8=b&prefix=true', 'range_end and prefix'],
    ['key_utf8=%ff', 'key_utf8'],
    ['kye=YQ==', 'kye'],
  ])('rejects %j and names the parameter', (query, name) => {
    expect(() => watchRequestOf(query, null)).toThrowError(`query parameter ${name} `);
  });

  it('resumes after the last event, regardless of the query', () => {
    expect(createOf('key=YQ==&start_revision=3', '41')['start_revision']).toBe('42');
    expect(createOf('key=YQ==&start_revision=3', 'x')['start_revision']).toBe('3');
    expect(createOf('key=YQ==&lastEventId=41')['start_revision']).toBe('42');
    expect(createOf('key=YQ==', '')).not.toHaveProperty('start_revision');
  });
});
