import { expect, test } from 'vitest';
import { type Message, messageReader } from '../src/api/feed';

test('parses messages regardless of chunk boundaries', () => {
  const stream = ': hello\n\nid: p1\ndata: {"a":\ndata: 1}\n\n: quiet\nid: p2\n\r\n\n';
  const whole: Message[] = [];
  messageReader((message) => whole.push(message))(stream);
  expect(whole).toEqual([{}, { id: 'p1', data: '{"a":\n1}' }, { id: 'p2' }]);
  const pieces: Message[] = [];
  const read = messageReader((message) => pieces.push(message));
  for (const sign of stream) read(sign);
  expect(pieces).toEqual(whole);
});
