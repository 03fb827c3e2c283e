import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { limits } from '../../../shared/config.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { MessageCutter } from './message_cutter.ts';

describe('a streamed body', () => {
  it('is split after complete messages, wherever its chunks end', () => {
    const message = fc
      .dictionary(fc.string(), fc.jsonValue())
      .map((value) => JSON.stringify(value));
    const sizes = fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1 });
    fc.assert(
      fc.property(fc.array(message, { maxLength: 5 }), sizes, (messages, pieces) => {
        const bytes = utf8(messages.join('\n'));
        const cutter = new MessageCutter();
        let all = '';
        for (let at = 0, i = 0; at < bytes.length; i++) {
          const size = pieces[i % pieces.length] ?? 1;
          const whole = cutter.push(bytes.subarray(at, at + size));
          at += size;
          if (whole !== null) {
            expect(whole.endsWith('}')).toBe(true);
            all += whole;
          }
          expect(messages.join('\n').startsWith(all)).toBe(true);
        }
        expect(all).toBe(messages.join('\n'));
        expect(cutter.rest()).toBe('');
      }),
    );
  });

  it('returns each message once its last byte arrived', () => {
    const cutter = new MessageCutter();
    expect(cutter.push(utf8('{"ID":1}\n{"I'))).toBe('{"ID":1}');
    expect(cutter.push(utf8('D":"}"'))).toBeNull();
    expect(cutter.push(utf8('} {}{'))).toBe('\n{"ID":"}"} {}');
    expect(cutter.rest()).toBe('{');
  });

  it('returns invalid input at once, and keeps incomplete messages', () => {
    expect(new MessageCutter().push(utf8('hello'))).toBe('hello');
    expect(new MessageCutter().push(utf8('}'))).toBe('}');
    const cutter = new MessageCutter();
    expect(cutter.push(utf8(' nul'))).toBeNull();
    expect(cutter.push(utf8('l'))).toBeNull();
    expect(cutter.rest()).toBe(' null');
  });

  it('limits the size of an incomplete message', () => {
    const cutter = new MessageCutter();
    cutter.push(utf8('{"key":"'));
    const piece = new Uint8Array(limits.bodyBytesMax / 2).fill(0x61);
    expect(cutter.push(piece)).toBeNull();
    expect(() => cutter.push(piece)).toThrow('received message larger than max');
  });
});
