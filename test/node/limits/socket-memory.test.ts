import { expect, onTestFinished, test } from "vitest";
import { memoryBudget } from "../../../node/limits/memory.ts";
import { MemoryGuard } from "../../../node/limits/memory-guard.ts";
import { SocketMemory } from "../../../node/limits/socket-memory.ts";
import { lackOfMemory, MemoryShortage } from "../../../node/resp/memory-shortage.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { leadSlots } from "../../support/storage/test-data-plane.ts";

const LIMIT_BYTES = 2 ** 36;
const STAT = "/cg/pod/node/memory.stat";
const statOf = (sizeBytes: number) => `anon 8192\nsock ${sizeBytes}\nsock_throttled 3\n`;
const VERSION_1 = {
  "/proc/self/mountinfo": "32 30 0:31 / /v1 ro - cgroup cgroup rw,memory\n",
  "/proc/self/cgroup": "4:memory:/\n",
  "/v1/memory.limit_in_bytes": `${LIMIT_BYTES}\n`,
  "/v1/memory.stat": "cache 4096\nrss 8192\n",
};

function setUp(changes: Readonly<Record<string, string | undefined>> = {}) {
  const files: Record<string, string | undefined> = {
    "/proc/self/mountinfo": "30 23 0:26 / /cg rw,nosuid - cgroup2 cgroup rw\n",
    "/proc/self/cgroup": "0::/pod/node\n",
    "/cg/pod/memory.max": `${LIMIT_BYTES}\n`,
    "/cg/pod/memory.stat": statOf(9000),
    [STAT]: statOf(4000),
    ...changes,
  };
  const clock = new VirtualClock();
  return { files, clock, sockets: new SocketMemory(LIMIT_BYTES, clock, (path) => files[path]) };
}

test.each([
  ["its own cgroup", 4000, {}],
  ["a cgroup without the memory controller", 9000, { [STAT]: undefined }],
  ["a cgroup sized for four nodes", 1000, { "/cg/pod/memory.max": `${4 * LIMIT_BYTES}\n` }],
  ["a cgroup without a limit", 0, { "/cg/pod/memory.max": "max\n" }],
  ["cgroup v1", 0, VERSION_1],
  ["a system without cgroups", 0, { "/proc/self/mountinfo": undefined }],
])("a node in %s counts %i bytes of kernel socket memory", (_, sizeBytes, changes) => {
  expect(setUp(changes).sockets.measureBytes()).toBe(sizeBytes);
});

test("full kernel socket buffers cause a memory shortage until a new measurement shows them empty", async () => {
  const { files, clock, sockets } = setUp();
  const { plane } = await leadSlots();
  const sweeper = { onLargeReads: undefined };
  const guard = new MemoryGuard(memoryBudget(LIMIT_BYTES, 0), {
    clock,
    cache: () => plane.engine.elasticCache,
    sockets,
    sweeper,
  });
  await guard.start();
  onTestFinished(() => guard.stop());
  const hasRoomWith = (stat: string | undefined): boolean => {
    files[STAT] = stat;
    clock.advance(20);
    return guard.tryMakeRoom(1000);
  };
  expect(hasRoomWith(statOf(LIMIT_BYTES))).toBe(false);
  expect(lackOfMemory(guard, "a command", 1000)).toBeInstanceOf(MemoryShortage);
  expect([hasRoomWith(undefined), hasRoomWith(statOf(0))]).toEqual([false, true]);
});
