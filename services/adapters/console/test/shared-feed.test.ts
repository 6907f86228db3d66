import { expect, test } from 'vitest';
import type { Batch, follow } from '../src/api/feed';
import { type BrowserApis, SharedFeed } from '../src/api/shared-feed';

const tick = () => new Promise((resolve) => setTimeout(resolve));

/** A fake browser with tabs, and a fake server whose log has one event per position. */
class World {
  log: string[] = [];
  channels = new Set<BrowserApis['channel']>();
  waiting: (() => void)[] = [];
  isLocked = false;
  feeds = new Set<{ at: number; onEvents: (batch: Batch) => void }>();
  connections = 0;

  append(id: string) {
    this.log.push(id);
    for (const feed of this.feeds) this.read(feed);
  }

  read(feed: { at: number; onEvents: (batch: Batch) => void }) {
    const from = `p${feed.at}`;
    const events = this.log.slice(feed.at).map((id) => JSON.stringify({ id }));
    feed.at = this.log.length;
    if (events.length > 0) feed.onEvents({ from, to: `p${feed.at}`, events });
  }

  apis(): BrowserApis {
    const { channels } = this;
    const channel: BrowserApis['channel'] = {
      onmessage: null,
      postMessage: (data: unknown) => {
        for (const other of [...channels])
          if (other !== channel)
            queueMicrotask(() => other.onmessage?.call(other as BroadcastChannel, { data } as MessageEvent));
      },
      close: () => channels.delete(channel),
    };
    channels.add(channel);
    const request = async (_: string, options: LockOptions, run: () => unknown) => {
      while (this.isLocked) await new Promise<void>((resolve) => this.waiting.push(resolve));
      if (options.signal?.aborted) throw options.signal.reason;
      this.isLocked = true;
      await run();
      this.isLocked = false;
      this.waiting.shift()?.();
    };
    const connect: typeof follow = (_, { after, onEvents }) => {
      this.connections += 1;
      const at = after === undefined ? this.log.length : Number(after.slice(1));
      const feed = { at, onEvents };
      queueMicrotask(() => {
        if (after === undefined) onEvents({ from: undefined, to: `p${at}`, events: [] });
        this.feeds.add(feed);
        this.read(feed);
      });
      return () => this.feeds.delete(feed);
    };
    return { channel, locks: { request } as unknown as LockManager, follow: connect };
  }

  tab() {
    const feed = new SharedFeed('feed', this.apis());
    const seen: string[] = [];
    feed.readers.add({
      onEvents: (events) => seen.push(...events.map(({ id }) => id)),
      restart: (position) => seen.push(`from ${position}`),
    });
    return { feed, seen };
  }
}

test('all tabs see every event over one connection', async () => {
  const world = new World();
  const tabs = [world.tab(), world.tab(), world.tab()];
  await tick();
  world.append('a');
  world.append('b');
  await tick();
  for (const { seen } of tabs) expect(seen).toEqual(['from p0', 'a', 'b']);
  expect(world.feeds.size).toBe(1);
});

test('a tab that closes hands over without a gap', async () => {
  const world = new World();
  const [first, second, third] = [world.tab(), world.tab(), world.tab()];
  await tick();
  world.append('a');
  await tick();
  first.feed.close();
  // No tab is reading the feed when this event is appended.
  world.append('b');
  await tick();
  world.append('c');
  await tick();
  expect(second.feed.isLeading).toBe(true);
  expect(second.seen).toEqual(['from p0', 'a', 'b', 'c']);
  expect(third.seen).toEqual(second.seen);
  expect(world.connections).toBe(2);
});

test('a tab that opens late or misses events is notified to reload', async () => {
  const world = new World();
  const first = world.tab();
  await tick();
  world.append('a');
  await tick();
  const later = world.tab();
  await tick();
  world.append('b');
  await tick();
  expect(later.seen).toEqual(['from p1', 'b']);
  expect(first.seen).toEqual(['from p0', 'a', 'b']);
});
