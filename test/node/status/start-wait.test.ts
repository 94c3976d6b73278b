import { expect, test } from "vitest";
import { StartWait } from "../../../node/status/start-wait.ts";

test("waitingFor names the current startup step until startup is finished", async () => {
  const wait = new StartWait(undefined);
  expect(wait.waitingFor).toBe("its start");
  let left = 2;
  const work = Promise.withResolvers<number>();
  const waited = wait.until(() => `${left} replicas`, work.promise);
  expect(wait.waitingFor).toBe("2 replicas");
  left = 1;
  expect(wait.waitingFor).toBe("1 replicas");
  work.resolve(7);
  expect(await waited).toBe(7);
  expect(wait.isDone).toBe(false);
  wait.finish();
  expect([wait.isDone, wait.waitingFor]).toEqual([true, undefined]);
  wait.reopen();
  expect([wait.isDone, wait.waitingFor]).toEqual([false, "its stop"]);
});

test("a stop signal makes current and later startup waits fail with Stopping", async () => {
  const stopping = new AbortController();
  const wait = new StartWait(stopping.signal);
  await expect(wait.until("a failure", Promise.reject(new Error("no")))).rejects.toThrow("no");
  const waited = wait.until("something", new Promise(() => {}));
  stopping.abort();
  await expect(waited).rejects.toMatchObject({ code: "Stopping" });
  await expect(wait.until("something", new Promise(() => {}))).rejects.toMatchObject({ code: "Stopping" });
});

test("during startup, waitingFor includes the number of log entries left to replay", async () => {
  const wait = new StartWait(undefined);
  let count = 900;
  wait.showReplay(() => count);
  await wait.until("its replicas", Promise.resolve());
  expect(wait.waitingFor).toBe("its replicas (log entries left to replay: 900)");
  count = 0;
  expect(wait.waitingFor).toBe("its replicas");
  count = 1;
  wait.finish();
  expect(wait.waitingFor).toBeUndefined();
  wait.reopen();
  expect(wait.waitingFor).toBe("its stop");
});
