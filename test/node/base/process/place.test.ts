import { describe, expect, test } from "vitest";
import { measurePlace } from "../../../../node/base/process/place.ts";

const reading = (files: Readonly<Record<string, string>>) => (path: string) => files[path];

describe("the limit on open files", () => {
  const limits = (soft: string) =>
    `Limit                     Soft Limit           Hard Limit           Units\nMax open files            ${soft}                 524288               files\n`;

  test("is read from /proc, or from Node.js if /proc is missing", () => {
    expect(measurePlace(reading({ "/proc/self/limits": limits("1024") })).openFiles).toBe(1024);
    expect(measurePlace(reading({ "/proc/self/limits": limits("unlimited") })).openFiles).toBe(Infinity);
    expect(measurePlace(reading({})).openFiles).toBe(measurePlace().openFiles);
  });
});

describe("the usable memory", () => {
  const GIB = 2 ** 30;
  const measure = (files: Readonly<Record<string, string>>) => measurePlace(reading(files), 64 * GIB).memoryBytes;
  const v2 = (root: string) => `30 23 0:26 ${root} /sys/fs/cgroup rw,nosuid - cgroup2 cgroup rw\n`;
  const v1 = (root: string) =>
    `31 30 0:30 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n32 30 0:31 ${root} /sys/fs/cgroup/memory ro shared:9 - cgroup cgroup rw,memory\n`;

  test("is three quarters of the machine's memory if no cgroup limits it", () => {
    expect(measure({})).toBe(48 * GIB);
    const files = {
      "/proc/self/mountinfo": v2("/"),
      "/proc/self/cgroup": "0::/user\n",
      "/sys/fs/cgroup/user/memory.max": "max\n",
    };
    expect(measure(files)).toBe(48 * GIB);
  });

  test("is the lowest limit of the process's cgroup and its ancestors under cgroup v2", () => {
    const files = {
      "/proc/self/mountinfo": v2("/"),
      "/proc/self/cgroup": "0::/pods/pod1/node\n",
      "/sys/fs/cgroup/pods/pod1/node/memory.max": "max\n",
      "/sys/fs/cgroup/pods/pod1/memory.max": `${GIB}\n`,
      "/sys/fs/cgroup/pods/memory.max": `${8 * GIB}\n`,
    };
    expect(measure(files)).toBe(GIB);
    expect(measure({ ...files, "/sys/fs/cgroup/pods/pod1/node/memory.high": `${GIB / 2}\n` })).toBe(GIB / 2);
  });

  test.each([
    ["the container's limit of 60 GiB", "pods/node", 60, 60],
    ["a limit of 60 GiB for all pods", "pods", 60, 48],
    ["a limit above the machine's 64 GiB", "pods/node", 100, 48],
  ])(
    "exceeds three quarters of the machine's memory only if the container's own limit allows it: %s",
    (_, group, limitGib, usableGib) => {
      const second = {
        "/proc/self/mountinfo": v2("/"),
        "/proc/self/cgroup": "0::/pods/node\n",
        [`/sys/fs/cgroup/${group}/memory.max`]: `${limitGib * GIB}\n`,
      };
      const hybrid = {
        "/proc/self/mountinfo": v1("/") + v2("/").replace("/cgroup ", "/cgroup/unified "),
        "/proc/self/cgroup": "4:memory:/pods/node\n0::/\n",
        [`/sys/fs/cgroup/memory/${group}/memory.limit_in_bytes`]: `${limitGib * GIB}\n`,
      };
      expect([measure(second), measure(hybrid)]).toEqual([usableGib * GIB, usableGib * GIB]);
    },
  );

  test("is the container's limit if only the container's cgroup is mounted, under cgroup v1 and v2", () => {
    const own = { "/proc/self/cgroup": "4:memory:/docker/abc\n0::/\n" };
    const first = {
      ...own,
      "/proc/self/mountinfo": v1("/docker/abc"),
      "/sys/fs/cgroup/memory/memory.limit_in_bytes": "209715200\n",
    };
    expect(measure(first)).toBe(200 * 2 ** 20);
    expect(measure({ ...first, "/sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n" })).toBe(
      48 * GIB,
    );
    const second = {
      "/proc/self/cgroup": "0::/\n",
      "/proc/self/mountinfo": v2("/docker/abc"),
      "/sys/fs/cgroup/memory.max": "209715200\n",
    };
    expect(measure(second)).toBe(200 * 2 ** 20);
  });
});

describe("the CPU limit", () => {
  const measure = (files: Readonly<Record<string, string>>) => measurePlace(reading(files), 2 ** 30, 16).cores;

  test("is the lowest cgroup v2 quota in the hierarchy, capped at the machine's core count", () => {
    const files = {
      "/proc/self/mountinfo": "30 25 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n",
      "/proc/self/cgroup": "0::/pod/node\n",
      "/sys/fs/cgroup/pod/node/cpu.max": "max 100000\n",
    };
    expect(measure(files)).toBe(16);
    expect(measure({ ...files, "/sys/fs/cgroup/pod/cpu.max": "250000 100000\n" })).toBe(2.5);
    expect(measure({ ...files, "/sys/fs/cgroup/pod/cpu.max": "6400000 100000\n" })).toBe(16);
  });

  test("is the CFS quota under cgroup v1", () => {
    const files = {
      "/proc/self/mountinfo": "30 25 0:26 /docker/abc /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu,cpuacct\n",
      "/proc/self/cgroup": "5:cpuset:/\n4:cpu,cpuacct:/docker/abc\n",
      "/sys/fs/cgroup/cpu/cpu.cfs_period_us": "50000\n",
    };
    expect(measure({ ...files, "/sys/fs/cgroup/cpu/cpu.cfs_quota_us": "150000\n" })).toBe(3);
    expect(measure({ ...files, "/sys/fs/cgroup/cpu/cpu.cfs_quota_us": "-1\n" })).toBe(16);
  });
});
