/**
 * One live feed for all tabs of a browser. Over HTTP/1.1 a browser keeps six connections to a server, and each
 * feed would hold one of them.
 *
 * The tab that holds a lock reads the feed, and tells the others what came. When it closes or sleeps, the next
 * one gets the lock, and goes on after the last event that all of them have seen.
 */
import { useEffect, useRef } from 'preact/hooks';
import { Store } from '../store';
import { type Batch, eventOf, follow, type Link, SILENCE_MS } from './feed';
import type { FeedEvent } from './types';

export const link = new Store<Link>({ state: 'none', since: 0, behind: 0 });

/** A tab that nobody looks at lets another one read after this time. */
const HIDDEN_MS = 60_000;

export interface Reader {
  take: (events: FeedEvent[]) => void;
  /** Events may have been missed before this position, so what is shown has to be asked for again. */
  restart: (position: string | undefined) => void;
}

type Shout = (Batch & { link: Link }) | 'hello';

/** The parts of the browser that a tab uses. Tests bring their own. */
export interface Means {
  channel: Pick<BroadcastChannel, 'postMessage' | 'close' | 'onmessage'>;
  /** Absent on pages that are neither encrypted nor local. Each tab then reads for itself. */
  locks: Pick<LockManager, 'request'> | undefined;
  follow: typeof follow;
}

export class SharedFeed {
  readonly readers = new Set<Reader>();
  private position: string | undefined;
  private link: Link = { state: 'opening', since: Date.now(), behind: 0 };
  private heardAt = Date.now();
  /** Set while this tab waits for the lock or holds it. */
  private wish: AbortController | undefined;
  /** Set while this tab reads the feed. */
  private resign: (() => void) | undefined;

  constructor(
    private readonly name: string,
    private readonly means: Means,
  ) {
    means.channel.onmessage = ({ data }) => this.hear(data as Shout);
    means.channel.postMessage('hello');
    this.wake();
  }

  get reached(): string | undefined {
    return this.position;
  }

  get isLeading(): boolean {
    return this.resign !== undefined;
  }

  /** Reads the feed as soon as no other tab does. */
  wake() {
    if (this.wish) return;
    this.apply(new AbortController());
  }

  /** Lets another tab read. */
  sleep() {
    this.wish?.abort();
    this.wish = undefined;
    this.resign?.();
  }

  /** Takes the feed from a tab that has stopped to tell of it. */
  look() {
    if (this.resign || !this.wish || Date.now() - this.heardAt < SILENCE_MS + 5000) return;
    this.heardAt = Date.now();
    this.wish.abort();
    this.apply(new AbortController(), true);
  }

  close() {
    this.sleep();
    this.means.channel.close();
  }

  private apply(wish: AbortController, isSteal = false) {
    this.wish = wish;
    const { locks } = this.means;
    if (!locks) {
      this.lead();
      return;
    }
    const options: LockOptions = isSteal ? { steal: true } : { signal: wish.signal };
    locks
      .request(this.name, options, () => (this.wish === wish ? this.lead() : undefined))
      .catch(() => {
        // Another tab has taken the lock, or this one no longer wants it.
        if (this.wish !== wish) return;
        this.resign?.();
        this.apply(new AbortController());
      });
  }

  private lead(): Promise<void> {
    return new Promise((done) => {
      const stop = this.means.follow('/v1/events', {
        after: this.position,
        take: (batch) => {
          this.means.channel.postMessage({ ...batch, link: this.link } satisfies Shout);
          this.deliver(batch);
        },
        tell: (state) => {
          this.show(state);
          const here = { from: this.position, to: this.position, events: [] };
          this.means.channel.postMessage({ ...here, link: state } satisfies Shout);
        },
      });
      this.resign = () => {
        this.resign = undefined;
        stop();
        done();
      };
    });
  }

  private hear(shout: Shout) {
    if (shout === 'hello') {
      if (!this.resign || this.position === undefined) return;
      const here = { from: this.position, to: this.position, events: [] };
      this.means.channel.postMessage({ ...here, link: this.link } satisfies Shout);
      return;
    }
    if (this.resign) return;
    this.heardAt = Date.now();
    this.show(shout.link);
    this.deliver(shout);
  }

  private deliver({ from, to, events }: Batch) {
    const isWhole = from === this.position && from !== undefined;
    this.position = to;
    if (isWhole && events.length === 0) return;
    const parsed = this.readers.size > 0 ? events.map(eventOf) : [];
    for (const reader of [...this.readers]) {
      if (isWhole) reader.take(parsed);
      else if (to !== undefined) reader.restart(to);
    }
  }

  private show(state: Link) {
    this.link = state;
    link.set(state);
  }
}

let current: SharedFeed | undefined;
const early = new Set<Reader>();

/** The position that this browser has seen. Who asks for at least that gets no older answer. */
export const reached = () => current?.reached ?? null;

/** Keeps the feed of one person open until the returned function is called. */
export function openFeed(who: string): () => void {
  const name = `control-plane ${who}`;
  const feed = new SharedFeed(name, { channel: new BroadcastChannel(name), locks: navigator.locks, follow });
  for (const reader of early) feed.readers.add(reader);
  current = feed;
  let hiding: ReturnType<typeof setTimeout>;
  const watch = () => {
    clearTimeout(hiding);
    if (document.visibilityState === 'visible') feed.wake();
    else hiding = setTimeout(() => feed.sleep(), HIDDEN_MS);
  };
  const looking = setInterval(() => document.visibilityState === 'visible' && feed.look(), 5000);
  document.addEventListener('visibilitychange', watch);
  return () => {
    clearTimeout(hiding);
    clearInterval(looking);
    document.removeEventListener('visibilitychange', watch);
    feed.close();
    current = undefined;
    link.set({ state: 'none', since: 0, behind: 0 });
  };
}

/** Reads the shared feed for as long as a component is shown. */
export function useFeed(reader: Reader) {
  const latest = useRef(reader);
  latest.current = reader;
  useEffect(() => {
    const own: Reader = {
      take: (events) => latest.current.take(events),
      restart: (position) => latest.current.restart(position),
    };
    // Pages are drawn before the frame around them has opened the feed.
    early.add(own);
    current?.readers.add(own);
    return () => {
      early.delete(own);
      current?.readers.delete(own);
    };
  }, []);
}
