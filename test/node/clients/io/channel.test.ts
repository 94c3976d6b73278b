import fc from "fast-check";
import { expect, test } from "vitest";
import { Channel, createChannelEnds } from "../../../../node/clients/io/channel.ts";

const item = fc.oneof(fc.string({ maxLength: 100, size: "max" }), fc.nat());

test("records and messages keep their order through a ring that is far too small, in both directions at once", async () => {
  const items = fc.array(item, { minLength: 1, maxLength: 60, size: "max" });
  await fc.assert(
    fc.asyncProperty(items, async (sent) => {
      const ends = createChannelEnds(256).map((end) => {
        const got: (string | number)[] = [];
        const [all, room] = [Promise.withResolvers<unknown>(), Promise.withResolvers<void>()];
        const take = (one: string | number) => {
          if (got.push(one) === sent.length) all.resolve(got);
        };
        const channel = new Channel<number, number>(end, {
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
