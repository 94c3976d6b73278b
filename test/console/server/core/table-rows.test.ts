/** Tests how the console shows a table's password, users, quota and traffic. */

import { expect, test } from "vitest";
import { describeTableRow, indexRates } from "../../../../console/server/core/table-rows.ts";
import { viewUsers } from "../../../../console/server/core/user-views.ts";
import type { LiveReply, MissingNode } from "../../../../node/meta/api/insight-api.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { nodeReply, tableReply } from "./snapshots.ts";

const HASH = "ab".repeat(32);

test.each([
  ["allkeys-lru", 101, false, "info"],
  ["volatile-ttl", 100, true, "error"],
  ["noeviction", 79, false, "info"],
  ["noeviction", 80, false, "warning"],
  [undefined, 96, false, "error"],
] as const)(
  "with policy %s, %i of 100 bytes and isFull %s, the quota's level is %s",
  (policy, bytes, isFull, level) => {
    const spec = tableSpec({ quota: { maxBytes: 100, evictionPolicy: policy } });
    const quota = { isFull, isThrottled: false, opsPerSecond: 0, evictedKeys: 0 };
    expect(describeTableRow(tableReply(1, { spec, bytes, quota }), undefined).quotaLevel).toBe(level);
  },
);

test.each([
  ["down", 0],
  ["silent", null],
] as const)(
  "while a node is missing as '%s', the client count of a table that no other node reports is %s",
  (reason, figure) => {
    const rates = { commandsPerSecond: 9, errorsPerSecond: 0, hitsPerSecond: 3, missesPerSecond: 1 };
    const traffic = { ...rates, clients: 2, latencyMs: null };
    const sizes = { memoryBytes: 1, diskBytes: 1, volumeBytes: null, availableBytes: null };
    const live: LiveReply = {
      atMs: 0,
      total: traffic,
      nodes: [{ id: nodeReply(0).id, name: "n0", state: "up", traffic, ...sizes }],
      tables: [{ name: "busy", ...traffic }],
      missing: [{ node: "n1", reason } satisfies MissingNode],
    };
    const ratesOf = indexRates(live);
    expect(ratesOf("busy")).toMatchObject({ clients: 2, lookupsPerSecond: 4, errorsPerSecond: 0 });
    expect(ratesOf("other")).toMatchObject({ clients: figure, lookupsPerSecond: figure, commandsPerSecond: figure });
  },
);

test("viewUsers escapes ACL rules, and shows no rules for ACL SETUSER users if the request for them failed", () => {
  const reader = { name: "reader", rules: "on ~a\u202e* +get", isDeclared: true } as const;
  const spec = tableSpec({ passwordHashes: [HASH], users: [{ ...reader, passwordHashes: [HASH] }] });
  const table = tableReply(1, { spec, dynamicUsers: ["guest"] });
  const declared = { login: "t1_reader", isDeclared: true, rules: "on ~a\\xe2\\x80\\xae* +get", isOpen: false };
  const guest = { login: "t1_guest", isDeclared: false };
  expect(viewUsers(table, undefined)).toEqual([{ ...guest, rules: null, isOpen: false }, declared]);
  const users = [reader, { name: "guest", rules: "on nopass +ping", isDeclared: false }];
  expect(viewUsers(table, { users })).toEqual([{ ...guest, rules: "on nopass +ping", isOpen: true }, declared]);
  expect([table, tableReply(2)].map((one) => describeTableRow(one, undefined).hasPassword)).toEqual([true, false]);
});

test("the counts of an approximate table are marked", () => {
  const exact = tableReply(1);
  const approximate = { ...exact, spec: { ...exact.spec, keyCount: "Approximate" as const } };
  expect([exact, approximate].map((one) => describeTableRow(one, undefined).countMark)).toEqual(["", "~"]);
});
