import { expect, test } from "vitest";
import { readRefusal } from "../../../../node/base/auth/proven-caller.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import type { HttpReply } from "../../../../node/base/network/http-client.ts";
import { putOrDefer } from "../../../../operator/cli/local/deferred-fields.ts";
import { faultOf } from "../../../../operator/manager/api/api-reply.ts";
import { describeLevelRefusal } from "../../../../operator/manager/core/field-levels.ts";

/** A spec with made-up fields. They prove that the code relies only on the manager's refusal, and not on known field names. */
interface Spec {
  readonly password: string;
  readonly colour?: string;
  readonly shape?: string;
}

function managerAt(currentLevel: number) {
  const accepted: Spec[] = [];
  const put = async (spec: Spec) => {
    const later = [
      { field: "colour", level: 7, isUsed: spec.colour === "red" },
      { field: "shape", level: 8, isUsed: spec.shape !== undefined },
    ].find(({ level, isUsed }) => isUsed && level > currentLevel);
    if (later) {
      // Pass the refusal through the wire format, and change its message so that the code cannot depend on the wording.
      const { status, body } = faultOf({ code: "NotSupported", ...describeLevelRefusal(later), message: "later" });
      throw readRefusal({ status, body: Buffer.from(JSON.stringify(body)) } as HttpReply);
    }
    if (spec.password === "") throw new OperatingError("NotSupported", "it needs a password");
    accepted.push(spec);
  };
  return { accepted, put };
}

const WANTED: Spec = { password: "new", colour: "red", shape: "round" };
const STORED: Spec = { password: "old", colour: "grey" };

test.each([
  [6, ["colour 7", "shape 8"], { password: "new", colour: "grey" }],
  [7, ["shape 8"], { password: "new", colour: "red" }],
  [8, [], WANTED],
])(
  "fields that need a higher feature level are deferred and keep their stored values: level %i, deferred %j",
  async (level, waiting, spec) => {
    const { accepted, put } = managerAt(level);
    const deferred = await putOrDefer(WANTED, STORED, put);
    expect(deferred.map((one) => `${one.field} ${one.level}`)).toEqual(waiting);
    expect(accepted).toStrictEqual([spec]);
  },
);

test.each([
  ["a new table", WANTED, undefined, "notCreated"],
  ["a table whose stored value is refused too", WANTED, WANTED, "unchanged"],
  ["a table whose spec is also refused without that field", { password: "", colour: "red" }, STORED, "unchanged"],
])(
  "putOrDefer stores nothing if one field needs a higher feature level and the rest cannot be applied alone: %s",
  async (_what, wanted, stored, rest) => {
    const { accepted, put } = managerAt(6);
    expect(await putOrDefer<Spec>(wanted, stored, put)).toEqual([{ field: "colour", level: 7, rest }]);
    expect(accepted).toEqual([]);
  },
);

test("putOrDefer throws the manager's error if the refusal is not about the feature level", async () => {
  await expect(putOrDefer({ password: "" }, STORED, managerAt(8).put)).rejects.toThrow("it needs a password");
});
