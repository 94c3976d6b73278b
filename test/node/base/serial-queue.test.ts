import { expect, test } from "vitest";
import { nextTurn } from "../../../node/base/clock.ts";
import { SerialQueue } from "../../../node/base/serial-queue.ts";

test("a job starts asynchronously, and only after the previous job has finished", async () => {
  const queue = new SerialQueue();
  const first = Promise.withResolvers<string>();
  const started: number[] = [];
  const results = [first.promise, "b"].map((result, index) =>
    queue.run(() => {
      started.push(index);
      return result;
    }),
  );
  expect(started).toEqual([]);
  await nextTurn();
  expect(started).toEqual([0]);
  first.resolve("a");
  await queue.settled();
  expect(started).toEqual([0, 1]);
  expect(await Promise.all(results)).toEqual(["a", "b"]);
});

test("a failed job rejects only its own promise, and later jobs still run", async () => {
  const queue = new SerialQueue();
  const failed = queue.run(() => Promise.reject(new Error("refused")));
  await expect(queue.settled()).resolves.toBeUndefined();
  await expect(failed).rejects.toThrow("refused");
  expect(await queue.run(() => 1)).toBe(1);
});
