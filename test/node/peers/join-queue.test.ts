import { expect, it } from "vitest";
import { JoinQueue } from "../../../node/peers/join-queue.ts";
import { MESSAGES } from "../../../node/wire/messages.ts";

const cut = (type: number, pieces: Buffer[]) => ({ type, id: 1, buf: Buffer.alloc(0), start: 0, end: 0, pieces });

it("a JoinQueue reassembles a message at one fragment per step, including empty fragments", () => {
  const queue = new JoinQueue();
  queue.push(
    cut(
      MESSAGES.forward.type,
      ["ab", "", "c", ""].map((text) => Buffer.from(text)),
    ),
  );
  expect([1, 2, 3, 4].map(() => queue.step()?.buf.toString())).toEqual([undefined, undefined, undefined, "abc"]);
  expect(queue.isEmpty).toBe(true);
});

it("a JoinQueue still has room after one 20 MiB replication message, but not after two", () => {
  const queue = new JoinQueue();
  const message = cut(MESSAGES.binlogSync.type, new Array(20).fill(Buffer.alloc(1024 * 1024)));
  queue.push(message);
  expect(queue.hasRoom).toBe(true);
  queue.push(message);
  expect(queue.hasRoom).toBe(false);
});
