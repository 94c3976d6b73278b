import * as fc from "fast-check";
import { expect, onTestFinished, test } from "vitest";
import { Bell } from "../../../../node/clients/io/bell.ts";
import { Channel, createChannelEnds } from "../../../../node/clients/io/channel.ts";
import { waitFor } from "../../../support/wait-for.ts";

const item = fc.oneof(fc.string({ maxLength: 100, size: "max" }), fc.nat());

test("a channel between threads keeps its items in order in both directions, even with a tiny ring buffer", async () => {
  const items = fc.array(item, { minLength: 1, maxLength: 60, size: "max" });
  await fc.assert(
    fc.property(items, async (sent) => {
      const ends = createChannelEnds(256, new Bell()).map((end) => {
        const got: (string | number)[] = [];
        const [all, room] = [Promise.withResolvers<unknown>(), Promise.withResolvers<void>()];
        const take = (one: string | number) => {
          if (got.push(one) === sent.length) all.resolve(got);
        };
        const channel = new Channel<number, number>(end, {
          bell: new Bell(end.ownBell),
          onRecord: ({ buf, start, end }) => take(buf.toString("utf8", start, end)),
          onMessage: take,
          defer: setImmediate,
        });
        channel.open();
        for (const one of sent) {
          if (typeof one === "number") channel.post(one);
          else channel.send(1, 0, Buffer.from(one));
        }
        if (channel.isFull) channel.whenRoom(room.resolve);
        else room.resolve();
        return { channel, done: room.promise.then(() => all.promise) };
      });
      expect(await Promise.all(ends.map(({ done }) => done))).toEqual([sent, sent]);
      for (const { channel } of ends) channel.close();
    }),
  );
});

test("channels that share a wake-up signal all receive their records, even if one opens late or another closes", async () => {
  const bell = new Bell();
  const got: number[] = [];
  const createPair = (id: number) => {
    const [near, far] = createChannelEnds(256, bell);
    const deps = { onMessage: () => {}, defer: setImmediate };
    const receiver = new Channel(near, { ...deps, bell, onRecord: (record) => got.push(record.id) });
    const sender = new Channel(far, { ...deps, bell: new Bell(far.ownBell), onRecord: () => {} });
    onTestFinished(() => {
      for (const channel of [receiver, sender]) channel.close();
    });
    return { receiver, send: () => sender.send(1, id) };
  };
  const [first, second] = [createPair(1), createPair(2)];
  first.receiver.open();
  second.send();
  first.send();
  await waitFor(() => got.length === 1);
  second.receiver.open();
  await waitFor(() => got.length === 2);
  first.receiver.close();
  first.send();
  second.send();
  await waitFor(() => got.length === 3);
  expect(got).toEqual([1, 2, 2]);
});
