import { expect, it } from "vitest";
import type { LogFields } from "../../../../node/base/log.ts";
import { silentLogger } from "../../../../node/base/log.ts";
import { AclLog, MAX_DENIALS } from "../../../../node/clients/auth/acl-log.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

const ORDERS = tableId(2);
const SESSIONS = tableId(3);

function watched() {
  const clock = new VirtualClock();
  const lines: LogFields[] = [];
  const log = { ...silentLogger, warn: (fields: LogFields) => lines.push(fields) };
  const logins = new AclLog(clock, log);
  const refuse = (target: Parameters<AclLog["noteLogin"]>[0]["target"], userName: string, address = "10.0.0.1:5") =>
    logins.noteLogin({ target, userName, command: "auth", client: `addr=${address}`, address });
  return { clock, lines, logins, refuse };
}

it("ACL LOG limits failed logins separately for each table, with one shared limit for unknown users", () => {
  const { clock, logins, refuse } = watched();
  refuse(SESSIONS, "sessions");
  clock.advance(1);
  refuse("admin", "admin");
  for (let i = 0; i < 1000; i++) {
    clock.advance(61_000);
    refuse(ORDERS, "orders");
    refuse("unknown", `guess-${i}`);
  }
  const all = logins.list(() => true, 1000);
  expect(all.filter(({ userName }) => userName === "orders")).toHaveLength(32);
  expect(all.filter(({ userName }) => userName.startsWith("guess"))).toHaveLength(32);
  expect(all.slice(-2).map(({ userName }) => userName)).toEqual(["admin", "sessions"]);
  expect(logins.list((target) => target === ORDERS, 3)).toHaveLength(3);
  logins.forget((target) => target === ORDERS);
  expect(logins.list((target) => target === ORDERS, 3)).toEqual([]);
  expect(logins.counts.auth).toBe(2002);
});

it("failed logins that repeat within a minute share one ACL LOG entry, which describes the latest attempt", () => {
  const { clock, logins, refuse } = watched();
  refuse(ORDERS, "orders", "10.0.0.1:5");
  clock.advance(59_000);
  refuse(ORDERS, "orders", "10.0.0.2:6");
  clock.advance(500);
  expect(logins.list(() => true, 10)).toMatchObject([
    { id: 0, count: 2, userName: "orders", object: "auth", client: "addr=10.0.0.2:6", ageMs: 500 },
  ]);
  clock.advance(61_000);
  refuse(ORDERS, "orders");
  expect(logins.list(() => true, 10).map(({ count }) => count)).toEqual([1, 2]);
});

it("the node logs at most ten failed logins per user and minute, and reports how many it omitted", () => {
  const { clock, lines, refuse } = watched();
  for (let i = 0; i < 25; i++) refuse(ORDERS, "orders");
  refuse(SESSIONS, "sessions", "10.0.0.9:1");
  expect(lines).toHaveLength(11);
  expect(lines.at(-1)).toEqual({ address: "10.0.0.9:1", user: "sessions" });
  clock.advance(60_000);
  refuse(ORDERS, "orders");
  expect(lines.at(-1)).toEqual({ address: "10.0.0.1:5", user: "orders", refusedBefore: 15 });
  refuse("unknown", "x".repeat(100));
  expect(lines.at(-1)).toEqual({ address: "10.0.0.1:5", user: "x".repeat(64) });
});

it("denied commands evict no failed login from ACL LOG, and resetting the statistics does not reset the metric", () => {
  const { logins, refuse } = watched();
  refuse(ORDERS, "orders");
  for (let i = 0; i < 2 * MAX_DENIALS; i++) {
    logins.noteDenial(ORDERS, {
      reason: "key",
      context: "toplevel",
      object: `k${i}`,
      userName: "orders_a",
      client: "",
    });
  }
  const all = logins.list(() => true, 1000);
  expect(all).toHaveLength(MAX_DENIALS + 1);
  expect(all.at(-1)).toMatchObject({ reason: "auth" });
  expect(logins.describe()).toMatchObject({ acl_access_denied_auth: 1, acl_access_denied_key: 2 * MAX_DENIALS });
  logins.resetStatistics();
  expect(logins.describe()).toMatchObject({ acl_access_denied_auth: 0, acl_access_denied_key: 0 });
  expect(logins.counts.auth).toBe(1);
});
