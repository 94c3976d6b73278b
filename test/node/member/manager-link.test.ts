import { expect, test } from "vitest";
import type { ProvenCall } from "../../../node/base/auth/proven-caller.ts";
import type { HttpReply } from "../../../node/base/network/http-client.ts";
import { ManagerLink } from "../../../node/member/manager-link.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";

function setUp() {
  const clock = new VirtualClock();
  const open = new Map<PromiseWithResolvers<HttpReply>, string>();
  const send = ({ baseUrl, signal }: ProvenCall) => {
    const reply = Promise.withResolvers<HttpReply>();
    open.set(reply, baseUrl);
    signal?.addEventListener("abort", () => reply.reject(new Error("given up")));
    return reply.promise.finally(() => open.delete(reply));
  };
  const link = new ManagerLink({ managers: ["a", "b", "c"] }, { call: send, close: () => {} }, clock);
  link.learn([], "a");
  const stopping = new AbortController();
  const request = { method: "GET", path: "/", cluster: undefined, timeoutMs: 3000, signal: stopping.signal };
  return {
    link,
    stopping,
    call: async (isHedged = false) => `${(await link.call({ ...request, isHedged })).body}`,
    answer: (url: string, status = 200) => {
      for (const [reply, to] of open) if (to === url) reply.resolve({ status, headers: {}, body: Buffer.from(url) });
    },
    openAfter: async (ms: number) => {
      await clock.advanceAsync(ms);
      return [...open.values()].join("");
    },
  };
}

test("a hedged call tries one more manager every 0.3 s, and the first success cancels the other requests", async () => {
  const { call, answer, openAfter } = setUp();
  const reply = call(true);
  expect([await openAfter(299), await openAfter(1), await openAfter(2000)]).toEqual(["a", "ab", "abc"]);
  answer("c");
  expect([await reply, await openAfter(1000)]).toEqual(["c", ""]);
});

test("a hedged call keeps waiting for a slow leader while it retries the managers that refused", async () => {
  const { call, answer, openAfter } = setUp();
  const reply = call(true);
  await openAfter(600);
  answer("b", 503);
  expect([await openAfter(0), await openAfter(300)]).toEqual(["ac", "acb"]);
  answer("a");
  expect(await reply).toBe("a");
});

test("a pending call switches to a new leading manager as soon as the node learns of it", async () => {
  const { link, call, answer, openAfter } = setUp();
  const reply = call();
  expect(await openAfter(2000)).toBe("a");
  link.learn([], "c");
  expect(await openAfter(0)).toBe("c");
  answer("c");
  expect(await reply).toBe("c");
});

test("concurrent failures at one manager advance to the next manager only once", async () => {
  const { call, answer, openAfter, stopping } = setUp();
  const refused = Promise.all([call(), call(), call()]);
  answer("a", 503);
  await refused;
  const reply = call();
  expect(await openAfter(0)).toBe("b");
  stopping.abort(new Error("stopping"));
  await expect(reply).rejects.toThrow("stopping");
});
