/** Code that the JavaScript applications share: the runner's protocol, and waiting with a deadline. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as pause } from "node:timers/promises";

export const url = process.env.REDIS_URL;

/**
 * Reports that the first half is done, makes a write while the leader is killed, and checks its effect.
 * @param write sends a request that contains `in-flight`.
 * @param count how often the write has taken effect. Absent if the write stores nothing.
 */
export async function writeThroughKill(write, count) {
  console.log("half done");
  await once(process.stdin, "data");
  const outcome = await write().then(
    () => "ok",
    (error) => `failed: ${error.message}`,
  );
  console.log(`write ${outcome}`);
  await once(process.stdin, "data");
  if (count === undefined) return;
  await until("a connection", () => count().then(Number.isInteger, () => false));
  if (outcome !== "ok") {
    assert.equal(await count(), 0);
    await write();
  }
  assert.equal(await count(), 1);
}

export async function until(what, isTrue) {
  const deadline = Date.now() + 30_000;
  while (!(await isTrue())) {
    if (Date.now() > deadline) throw new Error(`waited in vain for ${what}`);
    await pause(50);
  }
}

/** Libraries report a broken connection as an event, and connect again by themselves. */
export function logErrors(emitter) {
  return emitter.on("error", (error) => console.log(`error event: ${error.message}`));
}
