import { expect, test } from 'vitest';
import { layoutGraph, ordered, reduced } from '../src/model/plan-graph';

const plan = (steps: Record<string, string>) =>
  Object.entries(steps).map(([id, needs]) => ({ id, needs: needs.split(' ').filter(Boolean) }));
const ids = (steps: { id: string }[]) => steps.map(({ id }) => id).join(' ');

test('a step follows its dependencies, and chains stay together', () => {
  const steps = plan({ mail: 'pay', a1: '', a2: 'a1', b1: '', b2: 'b1', pay: 'a2 b2' });
  expect(ids(ordered(steps))).toBe('a1 a2 b1 b2 pay mail');
});

test('steps in a dependency cycle are still listed', () => {
  expect(ids(ordered(plan({ a: 'b', b: 'a', c: '' })))).toBe('c a b');
});

test('a chain is one straight line', () => {
  const steps = reduced(plan({ lookup: '', refund: 'lookup', notify: 'lookup refund' }));
  const { lanes, lines } = layoutGraph(steps);
  expect(lanes).toBe(1);
  expect(lines.map(({ from, to }) => `${from.id} ${to.id}`)).toEqual(['lookup refund', 'refund notify']);
});

test('a hundred parallel steps take three lanes, and no node overlaps a line', () => {
  const many = Array.from({ length: 100 }, (_, index) => `check${index}`);
  const steps = plan({
    start: '',
    ...Object.fromEntries(many.map((id) => [id, 'start'])),
    end: many.join(' '),
  });
  const { lanes, lines, nodes } = layoutGraph(ordered(steps));
  expect(lanes).toBe(3);
  for (const { from, to, lane } of lines) {
    const between = nodes.filter((stop) => stop.row > from.row && stop.row < to.row);
    expect(between.some((stop) => stop.lane === lane)).toBe(false);
  }
});
