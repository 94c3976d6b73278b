import type { LookupAddress } from "node:dns";
import { join } from "node:path";
import { expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { NameResolver, type Query } from "../../../../node/base/network/name-resolver.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { canRun } from "../../../support/not-run.ts";
import { findSealLack, runSealed } from "../../../support/processes/sealed.ts";

const FOUND = [{ address: "127.0.0.1", family: 4 }];

function createResolver() {
  type Asked = PromiseWithResolvers<LookupAddress[]> & { name: string };
  const [system, direct] = [[] as Asked[], [] as Asked[]];
  const askInto = (asked: Asked[]) => (query: Query) => {
    const answer = Promise.withResolvers<LookupAddress[]>();
    asked.push({ ...answer, name: query.name });
    return answer.promise;
  };
  const clock = new VirtualClock();
  const resolver = new NameResolver({ clock, askSystem: askInto(system), askDirectly: askInto(direct) });
  const lookUp = (name: string) => resolver.lookUp({ name, family: 0, hints: 0, order: "verbatim" });
  return { clock, system, direct, lookUp };
}

test("while getaddrinfo is fast, it resolves all names one at a time, and identical queries share one call", async () => {
  const { clock, system, direct, lookUp } = createResolver();
  const answers = Promise.allSettled(["a", "a", "b"].map(lookUp));
  expect(system.map(({ name }) => name)).toEqual(["a"]);
  system[0]?.resolve(FOUND);
  await nextTurn();
  system[1]?.reject("unknown");
  expect(await answers).toMatchObject([{ value: FOUND }, { value: FOUND }, { reason: "unknown" }]);
  clock.advance(1000);
  expect([system.length, direct.length]).toEqual([2, 0]);
});

test("names that are queued behind a slow getaddrinfo call are resolved by direct DNS queries", async () => {
  const { clock, system, direct, lookUp } = createResolver();
  const slow = lookUp("slow");
  const others = Promise.allSettled(["good", "good", "bad"].map(lookUp));
  clock.advance(100);
  expect(direct.map(({ name }) => name)).toEqual(["slow", "good", "bad"]);
  for (const asked of direct) asked.name === "good" ? asked.resolve(FOUND) : asked.reject("unknown");
  expect(await others).toMatchObject([{ value: FOUND }, { value: FOUND }, { reason: "unknown" }]);
  system[0]?.resolve(FOUND);
  expect([await slow, system.length]).toEqual([FOUND, 1]);
});

test.runIf(canRun("look-ups against a DNS server of their own", findSealLack()))(
  "while three DNS look-ups hang, other names still resolve, and TCP, HTTP and gRPC clients connect",
  async () => {
    const expected = {
      peer: ["127.0.0.1"],
      far: ["127.0.0.3"],
      "one.dot": ["127.0.0.5"],
      "one.dot.": ["127.0.0.4"],
      "has.two.dots": ["127.0.0.6"],
      listed: ["127.0.0.9"],
      both: ["2001:db8::1", "10.0.0.1"],
      nobody: "ENOTFOUND",
    };
    const script = join(import.meta.dirname, "../../../support/network/hanging-names.ts");
    const { output } = await runSealed(script, { names: Object.keys(expected) });
    const answers = Object.values(expected);
    expect(JSON.parse(output)).toEqual({ bySystem: answers, meanwhile: answers, hasFirstFailed: false });
  },
);
