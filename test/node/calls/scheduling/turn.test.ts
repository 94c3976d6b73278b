import { expect, it } from "vitest";
import { Turn } from "../../../../node/calls/scheduling/turn.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { waitFor } from "../../../support/wait-for.ts";

it("an event-loop iteration writes the binlog once, then notifies its participants, then runs its atEnd callbacks", async () => {
  const events: string[] = [];
  const turn = new Turn(
    () => {
      events.push("append");
      return undefined;
    },
    (error) => {
      throw error;
    },
    { memory: testMemory },
  );
  const participant = (name: string) => ({
    onTurnEnd: () => {
      events.push(name);
      turn.atEnd(() => events.push(`after ${name}`));
    },
  });
  turn.reply.ok();
  turn.join(participant("a"));
  turn.join(participant("b"));
  turn.atEnd(() => events.push("end"));
  expect(await turn.ended()).toBeUndefined();
  expect(events).toEqual(["append", "a", "b", "end", "after a", "after b"]);
  expect(turn.reply.length).toBe(0);
});

it("the error of a failed binlog write reaches both the participants and the callers of ended()", async () => {
  const turn = new Turn(
    () => "MISCONF full",
    () => {},
    { memory: testMemory },
  );
  const errors: (string | undefined)[] = [];
  turn.join({ onTurnEnd: (_reply, error) => errors.push(error) });
  expect(await turn.ended()).toBe("MISCONF full");
  expect(errors).toEqual(["MISCONF full"]);
});

it("an exception from a participant is reported, and later event-loop iterations still end normally", async () => {
  const thrown: unknown[] = [];
  const turn = new Turn(
    () => undefined,
    (error) => thrown.push(error),
    { memory: testMemory },
  );
  turn.join({
    onTurnEnd: () => {
      throw new Error("broken");
    },
  });
  void turn.ended();
  await waitFor(() => thrown.length > 0);
  expect(await turn.ended()).toBeUndefined();
});

it("whenIdle defers its callback while a participant is writing its replies", async () => {
  const turn = new Turn(
    () => undefined,
    () => {},
    { memory: testMemory },
  );
  const events: string[] = [];
  turn.isWriting = true;
  turn.whenIdle(() => events.push("later"));
  events.push("now");
  turn.isWriting = false;
  turn.whenIdle(() => events.push("at once"));
  await Promise.resolve();
  expect(events).toEqual(["now", "at once", "later"]);
});

it("place reuses the bytes that copyAhead has copied into the reply buffer, and appends any other reply", () => {
  const turn = new Turn(
    () => undefined,
    () => {},
    { memory: testMemory },
  );
  const [run, other] = [Buffer.from("..:1\r\n:2\r\n.."), Buffer.from("..:3\r\n")];
  const placed = (buf: Buffer, start: number) => {
    const at = turn.place(buf, start, start + 4);
    return turn.reply.buf.toString("latin1", at, at + 4);
  };
  turn.reply.ok();
  turn.copyAhead({ buf: run, start: 2, end: 10 }, () => {
    expect([placed(run, 6), placed(other, 2), placed(run, 2)]).toEqual([":2\r\n", ":3\r\n", ":1\r\n"]);
  });
  expect(turn.reply.length).toBe(5 + 8 + 4);
  // The link reuses its buffer after `copyAhead` has returned, so `place` must not return the earlier copy.
  run.write(":9", 2);
  expect(placed(run, 2)).toBe(":9\r\n");
  turn.isWriting = true;
  turn.copyAhead({ buf: run, start: 2, end: 10 }, () => expect(turn.reply.length).toBe(5 + 8 + 4 + 4));
});

it("an event-loop iteration accepts fewer writes after a peer link has fallen behind", async () => {
  const turn = new Turn(
    () => undefined,
    (error) => expect.unreachable(String(error)),
    { memory: testMemory },
  );
  const fill = async (): Promise<number> => {
    let count = 0;
    for (; count < 1000 && !turn.isFull; count++) turn.noteWrite(1024);
    await turn.ended();
    return count;
  };
  expect([await fill(), await fill()]).toEqual([1000, 1000]);
  turn.isLinkBehind = () => true;
  expect([await fill(), await fill()]).toEqual([1000, 160]);
  turn.isLinkBehind = () => false;
  while (turn.number < 300) await turn.ended();
  expect(await fill()).toBe(1000);
});
