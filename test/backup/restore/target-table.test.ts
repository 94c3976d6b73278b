import { expect, onTestFinished, test } from "vitest";
import { ENDED, readTarget } from "../../../backup/restore/target-table.ts";
import { present } from "../../../node/base/assert.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import type { RestoreRequest } from "../../../operator/cli/backup/restore-verb.ts";
import { RoutedServer } from "../../../operator/redis/routed-server.ts";
import { startThreeNodes } from "../../support/nodes/server-harness.ts";

test("with --target-table, the administrator's writes stay in that table across databases and reconnections", async () => {
  const { port } = await startThreeNodes();
  const open = (login: string, targetTable?: string) => {
    const request = { targetUrl: `redis://${login}@127.0.0.1:${port}`, targetTable } as RestoreRequest;
    const target = new RoutedServer(present(readTarget(request), "the target"), new SystemClock());
    onTestFinished(() => target.close(ENDED));
    const lane = target.openLane();
    return { lane, send: (database: number, ...command: string[]) => lane.send(target.entry, [command], database) };
  };
  const admin = open("admin:root", "orders");
  await admin.send(0, "SET", "a", "1");
  await admin.send(1, "SET", "other", "1");
  await admin.send(0, "SET", "b", "1");
  admin.lane.disconnect();
  await admin.send(0, "SET", "c", "1");
  expect(await open("orders:pw").send(0, "EXISTS", "a", "b", "c")).toEqual([3]);
  expect(await open("admin:root").send(0, "EXISTS", "a", "b", "c")).toEqual([0]);
});
