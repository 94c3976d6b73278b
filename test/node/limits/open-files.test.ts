import { expect, test } from "vitest";
import { openFileBudget } from "../../../node/limits/open-files.ts";

test("shares out what may be open, the database and peers before clients", () => {
  expect(openFileBudget(1024)).toEqual({ clients: 540, database: 220, log: 16, peers: 128, http: 32 });
  expect(openFileBudget(20_000)).toEqual({ clients: 13_320, database: 4016, log: 16, peers: 2304, http: 256 });
});

test("the shares together are never more than the limit, from the least one on that leaves room for clients", () => {
  for (let limit = 200; limit < 5000; limit += 7) {
    const { clients, database, log, peers, http } = openFileBudget(limit);
    expect(clients + database + log + peers + http).toBeLessThan(limit - 64);
  }
});

test("no limit, and one that is too small", () => {
  expect(openFileBudget(Number.POSITIVE_INFINITY).clients).toBeGreaterThan(1_000_000);
  expect(openFileBudget(64).clients).toBe(16);
});
