import { expect, test } from "vitest";
import { openFileBudget } from "../../../node/limits/open-files.ts";

test("the open-file budget serves the database and peers first, and gives the rest to clients", () => {
  expect(openFileBudget(1024)).toEqual({ clients: 540, database: 220, log: 16, peers: 128, http: 32 });
  expect(openFileBudget(20_000)).toEqual({ clients: 13_320, database: 4016, log: 16, peers: 2304, http: 256 });
});

test("the open-file budgets together stay below any limit of 200 or more", () => {
  for (let limit = 200; limit < 5000; limit += 7) {
    const { clients, database, log, peers, http } = openFileBudget(limit);
    expect(clients + database + log + peers + http).toBeLessThan(limit - 64);
  }
});

test("clients get over a million files without an open-file limit, and still 16 under a tiny limit", () => {
  expect(openFileBudget(Number.POSITIVE_INFINITY).clients).toBeGreaterThan(1_000_000);
  expect(openFileBudget(64).clients).toBe(16);
});
