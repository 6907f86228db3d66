/**
 * One live feed shared by all tabs of a browser. Over HTTP/1.1 a browser allows six connections per server,
 * and each feed would occupy one.
 *
 * The tab that holds the lock (the leader) reads the feed and broadcasts its events to the other tabs. When
 * it closes or sleeps, the next tab acquires the lock and resumes after the last event that all tabs have
 * seen.
 */
import { useEffect, useRef } from 'preact/hooks';
import { Store } from '../store';
import { type Batch, type ConnectionState, eventOf, follow, SILENCE_MS } from './feed';
import type { FeedEvent } from './types';

export const link = new Store<ConnectionState>({ state: 'none', since: 0, behind: 0 });

/** A hidden tab gives up the lock after this delay. */
const HIDDEN_MS = 60_000;

export interface FeedSubscriber {
  onEvents: (events: FeedEvent[]) => void;
  /** Events before this position may have been missed, so the displayed data must be reloaded. */
  restart: (position: string | undefined) => void;
}

type TabMessage = (Batch & { link: ConnectionState }) | 'hello';

/** The browser APIs that a tab depends on. Tests supply fakes. */
export interface BrowserApis {
  channel: Pick<BroadcastChannel, 'postMessage' | 'close' | 'onmessage'>;
  /** Unavailable outside secure contexts (HTTPS or localhost). Each tab then opens its own feed. */
  locks: Pick<LockManager, 'request'> | undefined;
  follow: typeof follow;
}

export class SharedFeed {
  readonly readers = new Set<FeedSubscriber>();
  private position: string | undefined;
  private link: ConnectionState = { state: 'opening', since: Date.now(), behind: 0 };
  private lastMessageAt = Date.now();
  /** Set while this tab waits for the lock or holds it. */
  private lockRequest: AbortController | undefined;
  /** Set while this tab is the leader. */
  private resign: (() => void) | undefined;

  constructor(
    private readonly name: string,
    private readonly apis: BrowserApis,
  ) {
    apis.channel.onmessage = ({ data }) => this.receive(data as TabMessage);
    apis.channel.postMessage('hello');
    this.wake();
  }

  get feedPosition(): string | undefined {
    return this.position;
  }

  get isLeading(): boolean {
    return this.resign !== undefined;
  }

  /** Requests the lock, and reads the feed once it is acquired. */
  wake() {
    if (this.lockRequest) return;
    this.requestLock(new AbortController());
  }

  /** Releases the lock so that another tab can read the feed. */
  sleep() {
    this.lockRequest?.abort();
    this.lockRequest = undefined;
    this.resign?.();
  }

  /** Steals the lock from a leader that has stopped broadcasting. */
  checkLeader() {
    if (this.resign || !this.lockRequest || Date.now() - this.lastMessageAt < SILENCE_MS + 5000) return;
    this.lastMessageAt = Date.now();
    this.lockRequest.abort();
    this.requestLock(new AbortController(), true);
  }

  close() {
    this.sleep();
    this.apis.channel.close();
  }

  private requestLock(lockRequest: AbortController, isSteal = false) {
    this.lockRequest = lockRequest;
    const { locks } = this.apis;
    if (!locks) {
      this.lead();
      return;
    }
    const options: LockOptions = isSteal ? { steal: true } : { signal: lockRequest.signal };
    locks
      .request(this.name, options, () => (this.lockRequest === lockRequest ? this.lead() : undefined))
      .catch(() => {
        // Another tab stole the lock, or this tab cancelled its request.
        if (this.lockRequest !== lockRequest) return;
        this.resign?.();
        this.requestLock(new AbortController());
      });
  }

  private lead(): Promise<void> {
    return new Promise((done) => {
      const stop = this.apis.follow('/v1/events', {
        after: this.position,
        onEvents: (batch) => {
          this.apis.channel.postMessage({ ...batch, link: this.link } satisfies TabMessage);
          this.deliver(batch);
        },
        onStateChange: (state) => {
          this.show(state);
          const here = { from: this.position, to: this.position, events: [] };
          this.apis.channel.postMessage({ ...here, link: state } satisfies TabMessage);
        },
      });
      this.resign = () => {
        this.resign = undefined;
        stop();
        done();
      };
    });
  }

  private receive(message: TabMessage) {
    if (message === 'hello') {
      if (!this.resign || this.position === undefined) return;
      const here = { from: this.position, to: this.position, events: [] };
      this.apis.channel.postMessage({ ...here, link: this.link } satisfies TabMessage);
      return;
    }
    if (this.resign) return;
    this.lastMessageAt = Date.now();
    this.show(message.link);
    this.deliver(message);
  }

  private deliver({ from, to, events }: Batch) {
    const isContiguous = from === this.position && from !== undefined;
    this.position = to;
    if (isContiguous && events.length === 0) return;
    const parsed = this.readers.size > 0 ? events.map(eventOf) : [];
    for (const reader of [...this.readers]) {
      if (isContiguous) reader.onEvents(parsed);
      else if (to !== undefined) reader.restart(to);
    }
  }

  private show(state: ConnectionState) {
    this.link = state;
    link.set(state);
  }
}

let current: SharedFeed | undefined;
const subscribers = new Set<FeedSubscriber>();

/** The latest position that this browser has seen. Pass it as `atLeast` to avoid stale responses. */
export const feedPosition = () => current?.feedPosition ?? null;

/** Keeps the feed of one user open until the returned function is called. */
export function openFeed(who: string): () => void {
  const name = `control-plane ${who}`;
  const feed = new SharedFeed(name, { channel: new BroadcastChannel(name), locks: navigator.locks, follow });
  for (const reader of subscribers) feed.readers.add(reader);
  current = feed;
  let hideTimer: ReturnType<typeof setTimeout>;
  const watch = () => {
    clearTimeout(hideTimer);
    if (document.visibilityState === 'visible') feed.wake();
    else hideTimer = setTimeout(() => feed.sleep(), HIDDEN_MS);
  };
  const leaderCheck = setInterval(() => document.visibilityState === 'visible' && feed.checkLeader(), 5000);
  document.addEventListener('visibilitychange', watch);
  return () => {
    clearTimeout(hideTimer);
    clearInterval(leaderCheck);
    document.removeEventListener('visibilitychange', watch);
    feed.close();
    current = undefined;
    link.set({ state: 'none', since: 0, behind: 0 });
  };
}

/** Subscribes to the shared feed while the component is mounted. */
export function useFeed(reader: FeedSubscriber) {
  const latest = useRef(reader);
  latest.current = reader;
  useEffect(() => {
    const own: FeedSubscriber = {
      onEvents: (events) => latest.current.onEvents(events),
      restart: (position) => latest.current.restart(position),
    };
    // Pages mount before the shell opens the feed.
    subscribers.add(own);
    current?.readers.add(own);
    return () => {
      subscribers.delete(own);
      current?.readers.delete(own);
    };
  }, []);
}
