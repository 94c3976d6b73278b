import { expect, onTestFinished, test } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../../../node/base/errors.ts";
import { readAddress } from "../../../../operator/redis/address.ts";
import { toError } from "../../../../operator/redis/link.ts";
import { ErrorReply } from "../../../../operator/redis/reply-parser.ts";
import { RoomWatch } from "../../../../operator/redis/writer/target-room.ts";
import { startRedis } from "../../../support/backup/import-bench.ts";

test("the target is reported as full only for an OOM reply, not for a message that merely contains OOM", async () => {
  const address = readAddress("target", await startRedis("--maxmemory", "1"));
  const room = new RoomWatch(address, new SystemClock());
  onTestFinished(() => room.close(new Error("the test has ended")));
  const explain = async (reply: string) => {
    const cause = toError(address, new ErrorReply(reply));
    return messageOf(await room.explain(new OperatingError("GaveUp", cause.message, { cause })));
  };
  expect(await explain("OOM command not allowed")).toMatch(/^the target is full/);
  expect(await explain("CLUSTERDOWN table ROOMS has no leader")).toMatch(/^the target answers: CLUSTERDOWN/);
});
