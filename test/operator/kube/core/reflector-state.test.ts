import { describe, expect, test } from "vitest";
import {
  HEALTHY_WATCH_MS,
  MAX_STALE_LISTS,
  RELIST_MS,
  ReflectorState,
} from "../../../../operator/kube/core/reflector-state.ts";

const failure = (status: number, retryAfterMs?: number) => ({ status, retryAfterMs });

/** Returns a `ReflectorState` that finished its list at time 0, and has been watching since. */
function watching(): ReflectorState {
  const state = new ReflectorState();
  state.next(0, 0);
  state.listed("100", 0);
  state.next(0, 0);
  state.watchOpened(0);
  return state;
}

function fail(
  state: ReflectorState,
  status: number,
  { nowMs = 0, retryAfterMs = undefined as number | undefined } = {},
) {
  const step = state.next(nowMs, 0);
  state.failed(failure(status, retryAfterMs), step);
  return step;
}

test("the reflector starts with a streamed list, and then watches from the list's version", () => {
  const state = new ReflectorState();
  expect(state.next(0, 0)).toEqual({ kind: "streamList", delayMs: 0 });
  state.listed("100", 0);
  expect(state.next(0, 0)).toEqual({ kind: "watch", resourceVersion: "100", delayMs: 0 });
});

test.each([400, 422, 500])(
  "if a streamed list fails with HTTP %d, the reflector falls back to a paged list at once",
  (status) => {
    const state = new ReflectorState();
    state.failed(failure(status), state.next(0, 0));
    expect(state.next(0, 0)).toEqual({ kind: "list", isPaged: true, delayMs: 0 });
  },
);

test.each([401, 403, 404, 429, 503, 0])(
  "an error that is unrelated to streaming does not disable streamed lists: status %d",
  (status) => {
    const state = new ReflectorState();
    state.failed(failure(status), state.next(0, 0));
    expect(state.next(0, 0).kind).toBe("streamList");
  },
);

test("a failure after a streamed list has completed does not disable streamed lists", () => {
  const state = new ReflectorState();
  const step = state.next(0, 0);
  state.listed("100", 0);
  state.failed(failure(500), step);
  state.failed(failure(410), state.next(0, 0));
  expect(state.next(0, 0).kind).toBe("streamList");
});

test("a watch that ended is opened again at once from the newest version seen", () => {
  const state = watching();
  state.progressed("120", 1000);
  state.progressed("110", 1001);
  state.watchEnded(300_000);
  expect(state.next(300_000, 0)).toEqual({ kind: "watch", resourceVersion: "120", delayMs: 0 });
});

test("a broken connection causes no relist, and the backoff grows to at most 30 seconds", () => {
  const state = watching();
  const waits = Array.from({ length: 12 }, () => {
    const step = fail(state, 0, { nowMs: 1000 });
    expect(step).toMatchObject({ kind: "watch", resourceVersion: "100" });
    return step.delayMs;
  });
  expect(waits.slice(0, 4)).toEqual([0, 250, 500, 1000]);
  expect(waits.at(-1)).toBe(15_000);
});

test("watches that end immediately are reopened with backoff", () => {
  const state = watching();
  const waits = Array.from({ length: 4 }, (_, at) => {
    state.watchOpened(at);
    state.watchEnded(at);
    return state.next(at, 0).delayMs;
  });
  expect(waits).toEqual([250, 500, 1000, 2000]);
});

test("a 410 Gone causes a relist, with a growing backoff if it repeats", () => {
  const state = watching();
  let nowMs = 0;
  const waits: number[] = [];
  for (let i = 0; i < 10; i++) {
    state.failed(failure(410), { kind: "watch", resourceVersion: "100", delayMs: 0 });
    const step = state.next(nowMs, 0);
    expect(step.kind).toBe("streamList");
    waits.push(step.delayMs);
    nowMs += step.delayMs;
    state.listed(String(100 + i), nowMs);
    expect(state.next(nowMs, 0).kind).toBe("watch");
    state.watchOpened(nowMs);
  }
  expect(waits).toEqual([500, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000, 30_000, 30_000]);
});

test("a relist after a healthy watch has no backoff", () => {
  const state = watching();
  state.progressed("200", HEALTHY_WATCH_MS);
  state.failed(failure(410), { kind: "watch", resourceVersion: "200", delayMs: 0 });
  expect(state.next(HEALTHY_WATCH_MS, 0)).toEqual({ kind: "streamList", delayMs: 0 });
});

test("a paged list that expires halfway is retried without paging", () => {
  const state = new ReflectorState();
  state.streamRefused();
  state.failed(failure(410), state.next(0, 0));
  expect(state.next(0, 0)).toMatchObject({ kind: "list", isPaged: false });
  state.listed("100", 0);
  state.failed(failure(410), { kind: "watch", resourceVersion: "100", delayMs: 0 });
  expect(state.next(0, 0)).toMatchObject({ kind: "list", isPaged: true });
});

test("the server's Retry-After delay applies only to the next retry", () => {
  const state = watching();
  fail(state, 429, { retryAfterMs: 7000 });
  expect(fail(state, 500).delayMs).toBe(7000);
  expect(state.next(0, 0).delayMs).toBeLessThan(7000);
});

describe("the resourceVersion of a list", () => {
  test("is refused if it is older than the cache, until MAX_STALE_LISTS refusals show that the server was rolled back", () => {
    const state = watching();
    for (let i = 0; i < MAX_STALE_LISTS; i++) expect(state.judgeList("99")).toBe("refuse");
    expect(state.judgeList("99")).toBe("rollback");
    state.listed("99", 0);
    expect(state.next(0, 0)).toMatchObject({ kind: "watch", resourceVersion: "99" });
    expect(state.judgeList("98")).toBe("refuse");
  });

  test("is accepted if it is at least as new as the cache", () => {
    expect(watching().judgeList("100")).toBe("take");
    expect(watching().judgeList("1000")).toBe("take");
  });
});

test("the reflector relists after its watch has failed with HTTP 504 four times in a row", () => {
  const state = watching();
  const kinds = Array.from({ length: 4 }, () => fail(state, 504).kind);
  expect(kinds).toEqual(["watch", "watch", "watch", "streamList"]);
});

test("the periodic relist happens only after a watch has ended cleanly", () => {
  const state = watching();
  state.watchEnded(RELIST_MS / 2);
  expect(state.next(RELIST_MS / 2, 0).kind).toBe("watch");
  state.failed(failure(0), { kind: "watch", resourceVersion: "100", delayMs: 0 });
  expect(state.next(RELIST_MS + 1, 0).kind).toBe("watch");
  state.watchEnded(RELIST_MS + 1);
  expect(state.next(RELIST_MS + 1, 0).kind).toBe("streamList");
});
