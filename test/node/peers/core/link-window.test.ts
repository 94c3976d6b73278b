import { expect, it } from "vitest";
import {
  BASE_WINDOW_BYTES,
  LinkWindow,
  MAX_WINDOW_BYTES,
  MIN_WINDOW_BYTES,
  SharedWindows,
} from "../../../../node/peers/core/link-window.ts";

const MB = 1_000_000;
const NARROW = 1250;
const FAST = 125_000;

/**
 * Simulates links that always have data to send, and share one unbounded FIFO queue in the network. Rates are in bytes per ms.
 */
class Path {
  nowMs = 0;
  deliveredBytes = 0;
  /** The longest time that a Mark message has waited for its answer. */
  longestMs = 0;
  bytesPerMs: number;
  tripMs: number;
  readonly windows: LinkWindow[];
  readonly #answers: { window: LinkWindow; sentMs: number; atMs: number }[] = [];
  #freeMs = 0;

  constructor(bytesPerMs: number, tripMs: number, { linkCount = 1, budget = new SharedWindows() } = {}) {
    this.bytesPerMs = bytesPerMs;
    this.tripMs = tripMs;
    this.windows = Array.from({ length: linkCount }, () => new LinkWindow(budget));
    for (const window of this.windows) window.noteHandshake(tripMs);
  }

  run(isOver: () => boolean): void {
    while (!isOver()) {
      for (const window of this.windows) {
        while (window.admitsPart(this.nowMs)) {
          const { partBytes } = window;
          if (window.startProbe(this.nowMs)) this.#carry(window, 0);
          window.noteWritten(partBytes, partBytes);
          this.#carry(window, window.noteMark(this.nowMs));
        }
      }
      const answer = this.#answers.shift();
      if (answer === undefined) throw new Error("a full window waits for no answer");
      this.nowMs = Math.max(this.nowMs, answer.atMs);
      this.longestMs = Math.max(this.longestMs, this.nowMs - answer.sentMs);
      this.deliveredBytes += answer.window.noteAnswer(this.nowMs);
    }
  }

  /** Runs for `ms`, and returns the share of the bandwidth that was used. */
  runFor(ms: number): number {
    const { nowMs, deliveredBytes } = this;
    this.longestMs = 0;
    this.run(() => this.nowMs >= nowMs + ms);
    return (this.deliveredBytes - deliveredBytes) / (this.bytesPerMs * (this.nowMs - nowMs));
  }

  #carry(window: LinkWindow, sizeBytes: number): void {
    this.#freeMs = Math.max(this.#freeMs, this.nowMs) + sizeBytes / this.bytesPerMs;
    this.#answers.push({ window, sentMs: this.nowMs, atMs: this.#freeMs + this.tripMs });
  }
}

it.each([10, 60, 300])("a fast link with a round trip of %i ms carries 20 MB in few round trips", (tripMs) => {
  const path = new Path(10 * FAST, tripMs);
  path.run(() => path.deliveredBytes >= 20 * MB);
  expect(path.nowMs / tripMs).toBeLessThan(12);
  expect(path.windows[0]?.sizeBytes).toBe(MAX_WINDOW_BYTES);
});

it("a fast link with a short round trip keeps the base window", () => {
  const path = new Path(10 * FAST, 0.2);
  path.runFor(500);
  expect(path.windows[0]?.sizeBytes).toBe(BASE_WINDOW_BYTES);
});

it.each([
  { linkCount: 1, tripMs: 2, longestMs: 120 },
  { linkCount: 2, tripMs: 2, longestMs: 250 },
  { linkCount: 2, tripMs: 60, longestMs: 350 },
  { linkCount: 8, tripMs: 2, longestMs: 450 },
])(
  "$linkCount links at $tripMs ms fill 10 Mbit/s for minutes with a short queue",
  ({ linkCount, tripMs, longestMs }) => {
    const path = new Path(NARROW, tripMs, { linkCount });
    path.runFor(8000);
    expect(path.runFor(300_000)).toBeGreaterThan(0.9);
    expect(path.longestMs).toBeLessThan(longestMs);
  },
);

it("the window follows a long link that becomes narrow, and then fast again", () => {
  const path = new Path(FAST, 60, { linkCount: 2 });
  path.runFor(3000);
  path.bytesPerMs = NARROW;
  path.runFor((2 * MAX_WINDOW_BYTES) / NARROW + 3000);
  path.runFor(10_000);
  expect(path.longestMs).toBeLessThan(350);
  path.bytesPerMs = FAST;
  path.runFor(1000);
  expect(path.runFor(3000)).toBeGreaterThan(0.7);
});

it("the window recovers when the round trip of a busy link grows", () => {
  const path = new Path(FAST, 1);
  path.runFor(500);
  path.tripMs = 200;
  path.runFor(4000);
  expect(path.windows[0]?.sizeBytes).toBe(MAX_WINDOW_BYTES);
});

it("all links of a node notice a round trip that has grown since their handshakes", () => {
  const path = new Path(10 * FAST, 0.2, { linkCount: 3 });
  path.tripMs = 60;
  path.runFor(400);
  expect(path.windows.map(({ sizeBytes }) => sizeBytes / MAX_WINDOW_BYTES)).toEqual([1, 1, 1]);
});

it("links stay within their shared budget, and return their parts when they close", () => {
  const budget = new SharedWindows(() => MB);
  const path = new Path(10 * FAST, 60, { linkCount: 4, budget });
  let mostBytes = 0;
  path.run(() => {
    mostBytes = Math.max(mostBytes, budget.borrowedBytes);
    return path.nowMs > 1500;
  });
  expect(mostBytes).toBeGreaterThan(MB / 2);
  expect(mostBytes).toBeLessThanOrEqual(MB + 4 * BASE_WINDOW_BYTES);
  for (const window of path.windows) window.close();
  expect(budget.borrowedBytes).toBe(0);
});

it("one pause of the peer halves the window, and its next prompt answer restores it", () => {
  const window = new LinkWindow(new SharedWindows());
  const exchange = (atMs: number, tripMs: number) => {
    window.noteWritten(MIN_WINDOW_BYTES, MIN_WINDOW_BYTES);
    window.noteMark(atMs);
    window.noteAnswer(atMs + tripMs);
    return window.sizeBytes / BASE_WINDOW_BYTES;
  };
  expect([exchange(0, 1), exchange(10, 900), exchange(1000, 1)]).toEqual([1, 0.5, 1]);
});

it("a long link that was idle starts again from the base window", () => {
  const path = new Path(FAST, 60);
  path.runFor(1000);
  const [window] = path.windows as [LinkWindow];
  while (window.noteAnswer(path.nowMs) > 0);
  expect(window.sizeBytes).toBe(MAX_WINDOW_BYTES);
  expect([window.startProbe(60_000), window.sizeBytes]).toEqual([true, BASE_WINDOW_BYTES]);
});

it("small messages do not fill the window, and a peer that answers no Mark gets a limited number of them", () => {
  const window = new LinkWindow(new SharedWindows());
  let markCount = 0;
  for (let i = 0; i < 5000; i++) {
    window.noteWritten(BASE_WINDOW_BYTES, 0);
    if (window.isMarkDue() && window.noteMark(0) > 0) markCount++;
  }
  expect([markCount, window.admitsPart(0), window.admitsPrompt]).toEqual([1024, true, true]);
});
