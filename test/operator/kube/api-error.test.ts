import { expect, test } from "vitest";
import { ApiError, isOtherUid, readApiError, statusOf } from "../../../operator/kube/api-error.ts";

test("readApiError takes the reason and message from the Status, and the delay from Retry-After", () => {
  const body = JSON.stringify({ kind: "Status", code: 409, reason: "AlreadyExists", message: "x exists" });
  const error = readApiError({ what: "create things", status: 409, body, retryAfter: "3" });
  expect(error).toMatchObject({ code: "ApiRefused", status: 409, reason: "AlreadyExists", retryAfterMs: 3000 });
  expect(error.message).toBe("create things: 409 AlreadyExists: x exists");
});

test("readApiError takes an ERROR event's code from its body, and the retry delay from its details", () => {
  const body = JSON.stringify({ code: 410, reason: "Expired", message: "old", details: { retryAfterSeconds: 1 } });
  expect(readApiError({ what: "watch", status: 0, body })).toMatchObject({ status: 410, retryAfterMs: 1000 });
  expect(readApiError({ what: "watch", status: 0, body: "{}" }).status).toBe(500);
});

test("readApiError truncates a body that is not a Status, and caps the retry delay", () => {
  const error = readApiError({ what: "get", status: 502, body: `<html>${"x".repeat(5000)}`, retryAfter: "86400" });
  expect(error.message.length).toBeLessThan(300);
  expect(error).toMatchObject({ status: 502, reason: "", retryAfterMs: 60_000 });
  expect(readApiError({ what: "get", status: 503, body: "", retryAfter: "Wed, 21 Oct" }).retryAfterMs).toBeUndefined();
});

test("statusOf returns an HTTP status only for an ApiError", () => {
  expect(statusOf(new ApiError("", { status: 404, reason: "" }))).toBe(404);
  expect(statusOf(new Error("x"))).toBeUndefined();
});

test("isOtherUid recognises a 409 Conflict, and a 422 about metadata.uid", () => {
  const details = { causes: [{ field: "metadata.uid", message: "field is immutable" }] };
  const error = readApiError({ what: "apply", status: 422, body: JSON.stringify({ reason: "Invalid", details }) });
  expect(error.fields).toEqual(["metadata.uid"]);
  expect(isOtherUid(error)).toBe(true);
  expect(isOtherUid(new ApiError("", { status: 409, reason: "Conflict" }))).toBe(true);
  expect(isOtherUid(new ApiError("", { status: 422, reason: "Invalid", fields: ["spec"] }))).toBe(false);
  expect(isOtherUid(new Error("x"))).toBe(false);
});

test('the API server\'s HTTP 500 for "field not declared in schema" is treated as a 422', () => {
  const message =
    "failed to create typed patch object (ns/a; apps/v1, Kind=StatefulSet): .spec.x: field not declared in schema";
  const read = (text: string) => readApiError({ what: "apply", status: 500, body: JSON.stringify({ message: text }) });
  expect(read(message)).toMatchObject({ status: 422, message: expect.stringContaining("field not declared") });
  expect(read("etcdserver: request timed out").status).toBe(500);
});
