/** What the applications of this folder share: the runner's protocol, and waiting with a deadline. */

import { once } from "node:events";
import { setTimeout as pause } from "node:timers/promises";

export const url = process.env.REDIS_URL;

/** Says that the first half is done, and resolves when the leader has been killed. */
export async function awaitKill() {
  console.log("half done");
  await once(process.stdin, "data");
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
