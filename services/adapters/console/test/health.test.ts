import { expect, test } from 'vitest';
import { checkedIn, reportedProblems, serverState } from '../src/model/health';

test('the health page names a failing backup and a tool that is not running', () => {
  const health: Parameters<typeof checkedIn>[0] = {
    replicas: [
      { service: 'projector', host: 'n1', sessionKeys: [], backup: { state: 'failing', lagSeconds: 20 } },
      { service: 'projector', host: 'n2', sessionKeys: [], backup: { state: 'current', lagSeconds: 0 } },
    ],
    runners: [
      {
        host: 'n1',
        places: {},
        tools: { shop: { state: 'failed', reason: 'no key' }, desk: { state: 'standby' } },
      },
    ],
  };
  expect(reportedProblems(health)).toEqual([
    'On n1, `shop` is not running: no key',
    'The projector on n1 cannot write the backup.',
  ]);
  expect(checkedIn(health)).toEqual([
    ['projector', ['n1', 'n2']],
    ['runner', ['n1']],
  ]);
});

test('the health page reports only the restore that has replaced the installation', () => {
  const backup = { state: 'failing', lagSeconds: 20, replacedAt: '2026-03-02T14:00:00.000Z' } as const;
  const replicas = [{ service: 'projector', host: 'n1', sessionKeys: [], backup }];
  expect(reportedProblems({ replicas })).toEqual([
    'A restore has replaced this installation. Use the restored one.',
  ]);
});

test('a server is down only if no runner has it working', () => {
  const failed = { host: 'n1', places: {}, tools: { shop: { state: 'failed', reason: 'no key' } } } as const;
  const running = { host: 'n2', places: {}, tools: { shop: { state: 'running' } } } as const;
  expect(serverState({ runners: [failed] }, 'shop')).toEqual({
    problem: 'is not running: no key',
    isDown: true,
  });
  expect(serverState({ runners: [failed, running] }, 'shop')).toBeUndefined();
  expect(serverState({ runners: [failed] }, 'desk')).toBeUndefined();
});
