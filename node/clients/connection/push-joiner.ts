/**
 * Concatenates the push messages that a connection gets in one turn into a single buffer.
 * The last result is cached, because subscribers of the same channels get the same messages.
 */

import type { Reply } from "../../calls/replies/replies.ts";

export class PushJoiner {
  #pushes: Reply = [];
  #joined: Buffer = Buffer.alloc(0);

  join(pushes: Reply): Buffer {
    if (pushes.length === 1) return pushes[0] as Buffer;
    const last = this.#pushes;
    let isSame = last.length === pushes.length;
    for (let i = 0; isSame && i < last.length; i++) isSame = last[i] === pushes[i];
    if (!isSame) {
      this.#pushes = pushes;
      this.#joined = Buffer.concat(pushes);
    }
    return this.#joined;
  }
}
